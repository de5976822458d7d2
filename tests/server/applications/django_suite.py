"""Runs Django's own tests, which must be on the path. As a program, it prints their results."""

import json
import os
import unittest
from importlib import import_module

import django
from django.conf import settings
from django.core.management import call_command
from django.db import connection, connections


def load():
    """Returns a suite for each class of tests."""
    assert connection.Database.__name__ == os.environ["DJANGO_DRIVER"]
    modules = [import_module(f"{name}.tests") for name in settings.INSTALLED_APPS]
    suites = [unittest.defaultTestLoader.loadTestsFromModule(module) for module in modules]
    return [one for suite in suites for one in suite if one.countTestCases()]


def create_tables():
    call_command("migrate", run_syncdb=True, verbosity=0)


class Reporter(unittest.TestResult):
    """Calls `report` with each outcome. The failure of a subtest or a fixture has its own name."""

    def __init__(self, report):
        super().__init__()
        self._report = report

    def _add(self, test, outcome, detail=""):
        self._report(test=test.id(), outcome=outcome, detail=detail)

    def addSuccess(self, test):
        self._add(test, "pass")

    def addFailure(self, test, err):
        self._add(test, "fail", self._exc_info_to_string(err, test))

    def addError(self, test, err):
        self._add(test, "error", self._exc_info_to_string(err, test))

    def addSkip(self, test, reason):
        self._add(test, "skip", reason)

    def addSubTest(self, test, subtest, err):
        if err is not None:
            add = self.addFailure if issubclass(err[0], test.failureException) else self.addError
            add(subtest, err)


def main():
    os.environ["DJANGO_SETTINGS_MODULE"] = "django_suite_settings"
    django.setup()
    create_tables()
    for suite in load():
        # Inside the simulation, too, each class starts without a connection.
        connections.close_all()
        suite.run(Reporter(lambda **result: print(json.dumps(result))))


if __name__ == "__main__":
    main()
