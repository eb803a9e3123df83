"""A pytest plugin that prints a line with each file's result as soon as the file has finished. `execution` reads these lines."""

import json
import os
import sys
from collections import Counter, defaultdict
from dataclasses import asdict

import pytest

from runner.report import RESULT_PREFIX, Result


class Reporter:
    def __init__(self, files: list[str]) -> None:
        self.files = files
        self.pending: Counter[str] = Counter()
        self.results: defaultdict[str, Result] = defaultdict(Result)

    def expect(self, test_ids: list[str]) -> None:
        # Each xdist worker collects all tests.
        self.pending = self.pending or Counter(test_id.partition("::")[0] for test_id in test_ids)
        for file in self.files:
            # All tests of such a file are deselected.
            if file not in self.pending and file not in self.results:
                self.emit(file)

    def emit(self, file: str) -> None:
        sys.stdout.write(f"\n{RESULT_PREFIX}{json.dumps([file, asdict(self.results[file])])}\n")
        sys.stdout.flush()

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        if not session.config.pluginmanager.has_plugin("dsession"):
            self.expect([item.nodeid for item in session.items])

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, ids: list[str]) -> None:
        self.expect(ids)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if not report.passed and report.nodeid not in self.results:
            self.count(report.nodeid, report)
            self.emit(report.nodeid)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        file = report.nodeid.partition("::")[0]
        function = report.nodeid.partition("[")[0].rpartition("::")[2]
        result = self.results[file]
        result.seconds += report.duration
        result.costs[function] = result.costs.get(function, 0) + report.duration
        if report.when == "call" or not report.passed:
            self.count(file, report)
        # xdist reports a crashed worker in a phase of its own.
        if report.when not in ("setup", "call"):
            self.pending[file] -= 1
            if self.pending[file] == 0:
                self.emit(file)

    def count(self, file: str, report: pytest.TestReport | pytest.CollectReport) -> None:
        result = self.results[file]
        if report.passed:
            result.passed += 1
        elif report.skipped:
            result.skipped += 1
            reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else getattr(report, "wasxfail", "")
            result.skips.append(f"{report.nodeid.rpartition('::')[2]}: {reason}")
        else:
            result.failed += 1
            result.failures += [f"FAILED {report.nodeid}", *[line for line in report.longreprtext.splitlines() if line.startswith("E ")][:4]]

    def pytest_report_teststatus(self, report: pytest.TestReport) -> tuple[str, str, str] | None:
        """Suppresses the dot of a passed test."""
        return ("passed", "", "PASSED") if report.passed and report.when == "call" else None


def pytest_configure(config: pytest.Config) -> None:
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(Reporter([os.path.relpath(path, config.rootpath) for path in config.args]))
