"""Repeats a test alone if it only timed out. If it then passes, the summary lists it as flaky.

A timeout can hide wrong data:

1. A thread reads a wrong value, keeps its exception for the test's end, and stops.
2. The test waits for that thread's progress, and times out.

The same happens if the test's timeout interrupts an `eventually` that misses data. So a test is repeated only if
none of its failed checks is still in memory, whatever holds it.
"""

import gc
import pathlib
import re
import shutil
from collections.abc import Generator

import pytest
from _pytest.runner import runtestprotocol

from tests.harness.checks import Failed, Fatal, is_timeout
from tests.harness.paths import INSTALLS

EARLIER_FAILURES = pytest.StashKey[list[BaseException]]()
ONLY_TIMED_OUT = pytest.StashKey[bool]()
# The property of a repeated test's reports that has the path of its first output.
FIRST_OUTPUT = "first_output"


def kept_logs(item: pytest.Item) -> pathlib.Path:
    """The directory for the logs of a test that has failed."""
    return INSTALLS / "logs" / re.sub(r"[^\w.-]+", "_", item.nodeid)


def failed_checks() -> list[BaseException]:
    """The exceptions of failed checks that anything in this process still refers to."""
    gc.collect()
    # The last three are how a reader ends if it meets missing or garbled data.
    kinds = (AssertionError, Failed, Fatal, pytest.fail.Exception, LookupError, TypeError, ValueError)
    # `isinstance` would run the code of libraries' lazy proxies.
    failures = [value for value in gc.get_objects() if issubclass(type(value), kinds)]
    return [failure for failure in failures if not is_timeout(failure)]


def only_timed_out(item: pytest.Item, error: BaseException) -> bool:
    if not is_timeout(error) or item.get_closest_marker("never_repeated"):
        return False
    return all(failure in item.stash[EARLIER_FAILURES] for failure in failed_checks())


def keep_first_attempt(item: pytest.Item, report: pytest.TestReport) -> pathlib.Path:
    """Moves the logs out of the second attempt's way, and adds the output. Returns the output's path."""
    logs = kept_logs(item)
    logs.mkdir(parents=True, exist_ok=True)
    kept = logs.with_name(f"{logs.name}.first")
    shutil.rmtree(kept, ignore_errors=True)
    logs.rename(kept)
    output = kept / "output.txt"
    output.write_text("\n".join([report.longreprtext, report.capstdout, report.capstderr, report.caplog]))
    return output


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None],
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    if call.excinfo:
        item.stash[ONLY_TIMED_OUT] &= only_timed_out(item, call.excinfo.value)
    return (yield)


def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> bool:
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    item.stash[EARLIER_FAILURES] = failed_checks()
    item.stash[ONLY_TIMED_OUT] = True
    reports = runtestprotocol(item, log=False, nextitem=nextitem)
    failed = [report for report in reports if report.failed]
    if item.stash[ONLY_TIMED_OUT] and failed:
        output = keep_first_attempt(item, failed[0])
        item.user_properties.append((FIRST_OUTPUT, str(output)))
        item.add_marker(pytest.mark.alone)
        reports = runtestprotocol(item, log=False, nextitem=nextitem)
    del item.stash[EARLIER_FAILURES]
    for report in reports:
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    lines = []
    for outcome, label in {"passed": "FLAKY", "failed": "FAILED AGAIN", "error": "FAILED AGAIN"}.items():
        for report in terminalreporter.getreports(outcome):
            # The report of a failed collection has no properties.
            properties = dict(getattr(report, "user_properties", []))
            if FIRST_OUTPUT in properties:
                lines.append(f"{label} {report.nodeid} - first output: {properties[FIRST_OUTPUT]}")
    if lines:
        terminalreporter.section("timed out, and repeated alone", yellow=True)
        terminalreporter.write_line("\n".join(lines))
