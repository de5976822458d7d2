# Runs the short checks and the check of the Rust API on every push and pull request. actionlint accepts
# this file, but it has never run on GitHub.
name: checks

on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: checks-${{ github.ref }}
  cancel-in-progress: true

jobs:
  short:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: .ci/run

  compatibility:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          # cargo-semver-checks compares the API with that of an earlier commit.
          fetch-depth: 0
      - run: .ci/run script compatibility
