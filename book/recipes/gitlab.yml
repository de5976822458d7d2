# One job for GitLab CI: it sweeps every scenario that expects to hold, and runs the others once.
#
# Copy it to .gitlab-ci.yml, or include it from there. Set the CI/CD variables SPLITBRAIN_URL and
# SPLITBRAIN_COMMIT to splitbrain's git URL and a release.
splitbrain:
  image: rust:latest
  cache:
    key: splitbrain-$SPLITBRAIN_COMMIT
    paths: [.splitbrain]
    when: always
  script:
    - test -x .splitbrain/bin/splitbrain || cargo install splitbrain --locked --git "${SPLITBRAIN_URL:?}" --rev "${SPLITBRAIN_COMMIT:?}" --root .splitbrain
    - .splitbrain/bin/splitbrain sweep scenarios --violations-once --artifacts reports/failures --junit reports/splitbrain.xml
  artifacts:
    when: always
    paths: [reports]
    reports:
      junit: reports/splitbrain.xml
