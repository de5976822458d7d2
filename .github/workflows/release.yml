# Builds the archives, the wheels and the site for a tag. actionlint accepts this file, but it has
# never run, and the program has not been tested on macOS or Windows.
#
#   tag v* ──▶ build (each platform) ──▶ publish: a release with the archives and wheels
#          ├─▶ site: the book and the playground ──▶ GitHub Pages
#          └─▶ checks: `.ci/run`, `long` and `release`; nothing is published unless they pass
#
# A manual run builds and checks everything, and publishes nothing. Nothing is uploaded to a package registry.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  short:
    uses: ./.github/workflows/checks.yml

  checks:
    strategy:
      fail-fast: false
      matrix:
        command: [long, release]
    uses: ./.github/workflows/long.yml
    with:
      command: ${{ matrix.command }}

  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu, manylinux: "2_28" }
          - { runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu, manylinux: "2_28" }
          - { runner: ubuntu-24.04, target: x86_64-unknown-linux-musl, manylinux: musllinux_1_2 }
          - { runner: macos-15, target: aarch64-apple-darwin }
          - { runner: macos-15-intel, target: x86_64-apple-darwin }
          - { runner: windows-2025, target: x86_64-pc-windows-msvc }
    runs-on: ${{ matrix.runner }}
    env:
      NAME: splitbrain-${{ matrix.target }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      # The wheel and the archive include every file named LICENSE-* in this folder.
      - name: Collect the notices of the crates and of Rust's standard library
        working-directory: sdk/python
        run: |
          python ../../.ci/notices.py ${{ matrix.target }} > LICENSE-THIRD-PARTY
          cp "$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html" LICENSE-RUST.html
      - uses: PyO3/maturin-action@v1
        with:
          working-directory: sdk/python
          target: ${{ matrix.target }}
          manylinux: ${{ matrix.manylinux || 'off' }}
          # pyproject.toml selects the profile and the allocator.
          args: --out ../../wheels
      - name: Pack the wheel's program as an archive
        run: |
          python -m zipfile --extract wheels/*.whl unpacked
          mkdir dist "$NAME"
          cp unpacked/*.data/scripts/splitbrain* README.md sdk/python/LICENSE-* "$NAME"
          cmp "$NAME/LICENSE-THIRD-PARTY" unpacked/*.dist-info/licenses/LICENSE-THIRD-PARTY
          chmod +x "$NAME"/splitbrain*
          cp wheels/*.whl dist
          if [ "$RUNNER_OS" = Windows ]; then
            python -m zipfile --create "dist/$NAME.zip" "$NAME"
          else
            tar -czf "dist/$NAME.tar.gz" "$NAME"
          fi
      - name: Check the program's trace hashes
        run: python tests/hashes.py "$NAME"/splitbrain*
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ env.NAME }}
          path: dist

  publish:
    if: github.ref_type == 'tag'
    needs: [build, short, checks]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: dist
          pattern: splitbrain-*
          merge-multiple: true
      - working-directory: dist
        run: |
          sums=$(sha256sum -- *)
          echo "$sums" > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes -- *

  site:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - run: |
          rustup target add wasm32-unknown-unknown
          cargo install mdbook wasm-opt --locked
          book/playground/build.sh site
      - uses: actions/upload-pages-artifact@v4
        with:
          path: site

  pages:
    if: github.ref_type == 'tag'
    needs: [build, short, checks, site]
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v4
