"""Runs child processes, logs their output, and stops them when the run is interrupted."""

import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from runner.paths import ROOT, TARGET

LOGS = TARGET / "test-logs"
# Launchers that give a command its own session. Linux divides CPU time among sessions first.
IDLE_PRIORITY = ("scripts/idly",)
OWN_SESSION = ("setsid",)
EXIT_NOT_STARTED = 127


@dataclass(frozen=True)
class Exit:
    status: int
    output: str
    seconds: float
    # Including child processes.
    cpu_seconds: float
    log: Path


@dataclass
class Running:
    name: str
    has_session: bool
    last_line: str = ""

    def describe(self) -> str:
        activity = re.match(r"(?:Compiling|Checking|Downloaded|setup: \[.*?\]) \S+", self.last_line)
        return f"{self.name} ({activity[0]})" if activity else self.name


class Stopped(Exception):
    """The run was interrupted."""


class Processes:
    """Safe to use from several threads."""

    def __init__(self, environment: dict[str, str]) -> None:
        self.environment = environment
        # By process ID.
        self.running: dict[int, Running] = {}
        self.is_stopped = False
        self.lock = threading.Lock()

    def run(
        self,
        name: str,
        command: Sequence[str],
        launcher: Sequence[str] = (),
        on_line: Callable[[str], None] | None = None,
        variables: dict[str, str] | None = None,
    ) -> Exit:
        LOGS.mkdir(parents=True, exist_ok=True)
        log, started = LOGS / (re.sub(r"[^\w.]+", "-", name) + ".log"), time.monotonic()
        with self.lock:
            if self.is_stopped:
                raise Stopped
            try:
                process = subprocess.Popen(
                    [*launcher, *command],
                    cwd=ROOT,
                    env=self.environment | (variables or {}),
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.PIPE,
                    stderr=subprocess.STDOUT,
                    errors="replace",
                )
            except OSError as error:
                return Exit(EXIT_NOT_STARTED, f"error: failed to start {command[0]}: {error}\n", 0, 0, log)
            running = self.running[process.pid] = Running(name, bool(launcher))
        assert process.stdout
        lines = []
        with process.stdout, log.open("w", buffering=1, encoding="utf-8") as file:
            for line in process.stdout:
                lines.append(line)
                file.write(line)
                running.last_line = line.strip()
                if on_line:
                    on_line(line.rstrip("\n"))
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        with self.lock:
            del self.running[process.pid]
            if self.is_stopped:
                raise Stopped
        return Exit(process.returncode, "".join(lines), time.monotonic() - started, usage.ru_utime + usage.ru_stime, log)

    def snapshot(self) -> list[Running]:
        with self.lock:
            return list(self.running.values())

    def stop(self, is_from_terminal: bool) -> None:
        """Interrupts all processes, so that tests can stop their nodes. A terminal has done so for those in its session."""
        with self.lock:
            self.is_stopped = True
            for pid, running in self.running.items():
                if running.has_session:
                    interrupt(-pid)
                elif not is_from_terminal:
                    # A script does not pass the signal to the command that it waits for.
                    for member in with_descendants(pid):
                        interrupt(member)


def interrupt(pid: int) -> None:
    """A negative ID is that of a process group."""
    with suppress(ProcessLookupError, PermissionError):
        os.kill(pid, signal.SIGINT)


def with_descendants(pid: int) -> list[int]:
    found = [pid]
    # A process can exit at any time.
    with suppress(OSError):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            for child in (thread / "children").read_text().split():
                found += with_descendants(int(child))
    return found
