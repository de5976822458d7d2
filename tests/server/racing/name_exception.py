"""A plugin that names the class of a failure, which the summary of an older pytest leaves out."""

import pytest

raised = {}


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    yield
    if call.excinfo is not None:
        raised[item.nodeid] = call.excinfo.typename


def pytest_terminal_summary(terminalreporter):
    for report in terminalreporter.getreports("failed"):
        terminalreporter.write_line(f"the test has raised {raised[report.nodeid]}")
