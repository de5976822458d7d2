# Grades each push in GitHub Classroom. Copy it to .github/workflows/classroom.yml in the
# assignment's template repository, beside the files that `exercise init` or `new node --lab` wrote.
#
# A grading step earns all of its points or none. For several exercises, repeat the step with
# another id, and add that id to the reporter's `env` and `runners`.
name: Autograding Tests

on: [push, repository_dispatch]

permissions:
  checks: write
  actions: read
  contents: read

jobs:
  run-autograding-tests:
    runs-on: ubuntu-latest
    if: github.actor != 'github-classroom[bot]'
    steps:
      - uses: actions/checkout@v7
      - name: Install splitbrain
        env:
          # Replace it with the address of your copy of the program for x86-64 Linux.
          PROGRAM_URL: https://example.com/splitbrain
        run: |
          curl --fail --location --create-dirs --output "$RUNNER_TEMP/bin/splitbrain" "$PROGRAM_URL"
          chmod +x "$RUNNER_TEMP/bin/splitbrain"
          echo "$RUNNER_TEMP/bin" >> "$GITHUB_PATH"
      - id: assignment
        uses: classroom-resources/autograding-command-grader@v1
        with:
          test-name: Assignment
          # What to grade. Keep one of these lines.
          command: splitbrain exercise grade 1 --min-score 100%
          # command: splitbrain exercise grade --course handout.json --min-score 100%
          # command: splitbrain exercise grade --lab idempotent-consumer --program 'python3 node.py' --min-score 100%
          timeout: 10
          max-score: 10
      - uses: classroom-resources/autograding-grading-reporter@v1
        env:
          ASSIGNMENT_RESULTS: ${{ steps.assignment.outputs.result }}
        with:
          runners: assignment
