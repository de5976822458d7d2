# One job for GitHub Actions: it runs the tests that use the fixtures `race` and `sweep`.
# splitbrain starts its own PostgreSQL, so the job needs the server's programs and no service.
#
# Copy it to .github/workflows/pytest.yml. Set the repository variables SPLITBRAIN_URL and
# SPLITBRAIN_COMMIT to splitbrain's git URL and a release.
name: pytest

on: [push, pull_request]

jobs:
  pytest:
    runs-on: ubuntu-latest
    env:
      SPLITBRAIN_URL: ${{ vars.SPLITBRAIN_URL }}
      SPLITBRAIN_COMMIT: ${{ vars.SPLITBRAIN_COMMIT }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/cache@v6
        with:
          path: .wheels
          key: splitbrain-wheel-${{ runner.os }}-${{ vars.SPLITBRAIN_COMMIT }}
      - run: sudo apt-get update && sudo apt-get install --yes postgresql python3-venv
      - run: python3 -m venv .venv
      - run: ls .wheels/splitbrain-*.whl || .venv/bin/pip wheel --wheel-dir .wheels "git+${SPLITBRAIN_URL:?}@${SPLITBRAIN_COMMIT:?}#subdirectory=sdk/python"
      - run: .venv/bin/pip install .wheels/splitbrain-*.whl pytest --requirement requirements.txt
      - run: .venv/bin/python -m pytest --junitxml reports/pytest.xml
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: pytest
          path: reports
