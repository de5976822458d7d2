# Runs `.ci/run long` every night, and `long` and `release` when the release workflow calls it.
# actionlint accepts this file, but it has never run on GitHub.
name: long

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:
    inputs:
      command:
        description: The command of .ci/run.
        type: string
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    env:
      COMMAND: ${{ inputs.command || 'long' }}
      PROGRESS: release-progress-${{ github.run_id }}
    steps:
      - uses: actions/checkout@v7
        with:
          # The released copies of the SDK, and the baseline of the API, come from earlier commits.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      # GitHub ends a job after six hours. If it is run again, `release` skips what has passed.
      - if: env.COMMAND == 'release'
        uses: actions/cache/restore@v4
        with:
          path: target/release-progress
          key: ${{ env.PROGRESS }}-${{ github.run_attempt }}
          restore-keys: ${{ env.PROGRESS }}-
      - run: exec .ci/run "$COMMAND"
        timeout-minutes: 345
      - if: failure() && env.COMMAND == 'release'
        uses: actions/cache/save@v4
        with:
          path: target/release-progress
          key: ${{ env.PROGRESS }}-${{ github.run_attempt }}
