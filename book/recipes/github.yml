# One job for GitHub Actions: it sweeps every scenario that expects to hold, and runs the others once.
#
# Copy it to .github/workflows/splitbrain.yml. Set the repository variables SPLITBRAIN_URL and
# SPLITBRAIN_COMMIT to splitbrain's git URL and a release.
name: splitbrain

on: [push, pull_request]

jobs:
  splitbrain:
    runs-on: ubuntu-latest
    env:
      SPLITBRAIN_URL: ${{ vars.SPLITBRAIN_URL }}
      SPLITBRAIN_COMMIT: ${{ vars.SPLITBRAIN_COMMIT }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/cache@v6
        with:
          path: .splitbrain
          key: splitbrain-${{ runner.os }}-${{ vars.SPLITBRAIN_COMMIT }}
      - run: test -x .splitbrain/bin/splitbrain || cargo install splitbrain --locked --git "${SPLITBRAIN_URL:?}" --rev "${SPLITBRAIN_COMMIT:?}" --root .splitbrain
      - run: .splitbrain/bin/splitbrain sweep scenarios --violations-once --artifacts reports/failures --junit reports/splitbrain.xml --format github
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: splitbrain
          path: reports
