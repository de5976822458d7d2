# One job for GitLab CI: it runs the tests that use the fixtures `race` and `sweep`.
# splitbrain starts its own PostgreSQL, so the job needs the server's programs and no service.
#
# Copy it to .gitlab-ci.yml, or include it from there. Set the CI/CD variables SPLITBRAIN_URL and
# SPLITBRAIN_COMMIT to splitbrain's git URL and a release.
pytest:
  image: rust:latest
  cache:
    key: splitbrain-wheel-$SPLITBRAIN_COMMIT
    paths: [.wheels]
    when: always
  script:
    - apt-get update && apt-get install --yes postgresql python3-venv
    - python3 -m venv .venv
    - ls .wheels/splitbrain-*.whl || .venv/bin/pip wheel --wheel-dir .wheels "git+${SPLITBRAIN_URL:?}@${SPLITBRAIN_COMMIT:?}#subdirectory=sdk/python"
    - .venv/bin/pip install .wheels/splitbrain-*.whl pytest --requirement requirements.txt
    - .venv/bin/python -m pytest --junitxml reports/pytest.xml
  artifacts:
    when: always
    paths: [reports]
    reports:
      junit: reports/pytest.xml
