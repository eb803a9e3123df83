"""Stores the result of each job under a hash of its inputs, so that a long run can resume."""

import hashlib
import json
import os
import random
import shutil
from dataclasses import asdict
from pathlib import Path

from runner.git import list_files
from runner.impact import Impact, impact
from runner.jobs import Job, Kind
from runner.paths import ROOT, TARGET
from runner.report import Result

DIRECTORY = TARGET / "test-results"
SEED_FILE = DIRECTORY / "seed"


def hash_file(path: Path) -> str:
    try:
        return hashlib.sha256(path.read_bytes()).hexdigest() + str(os.access(path, os.X_OK))
    except OSError:
        return "unreadable"


def clear() -> None:
    shutil.rmtree(DIRECTORY, ignore_errors=True)


def retained_seed() -> int:
    """Returns a random seed, which is retained until a run passes, so that its failures repeat."""
    if not SEED_FILE.exists():
        DIRECTORY.mkdir(parents=True, exist_ok=True)
        SEED_FILE.write_text(str(random.randrange(1, 1 << 30)))
    return int(SEED_FILE.read_text())


class Records:
    """The checks are not recorded, because every file is their input."""

    def __init__(self, jobs: list[Job], is_full: bool) -> None:
        paths = sorted(set(list_files("--cached", "--others")))
        self.modified_at = {path: modified_at(path) for path in paths}
        hashes = {path: hash_file(ROOT / path) for path in paths}
        binaries = [hash_file(Path(os.environ.get(name, os.devnull))) for name in ("LEVADA_BIN", "LEVADA_BIN_OLD")]
        variables = sorted(item for item in os.environ.items() if item[0].startswith(("LEVADA_TEST_", "PROPTEST_")))
        settings = (is_full, os.geteuid(), binaries, variables)
        self.inputs = {job: [path for path in paths if impact(job, path) < Impact.NONE] for job in jobs if job.kind is not Kind.CHECK}
        self.files = {}
        for job, inputs in self.inputs.items():
            key = json.dumps([job.name, job.command, settings, [(path, hashes[path]) for path in inputs]])
            self.files[job] = DIRECTORY / f"{hashlib.sha256(key.encode()).hexdigest()}.json"

    def load(self, job: Job) -> Result | None:
        """Returns the result, if the job passed on the same inputs."""
        file = self.files.get(job)
        return Result(**json.loads(file.read_text())) if file and file.exists() else None

    def store(self, job: Job, result: Result) -> None:
        """Stores a passed result. A failure replaces an earlier success."""
        if job not in self.files:
            return
        if result.failed:
            self.files[job].unlink(missing_ok=True)
        # A result does not describe inputs that were edited during the run.
        elif all(modified_at(path) == self.modified_at[path] for path in self.inputs[job]):
            DIRECTORY.mkdir(parents=True, exist_ok=True)
            temporary = self.files[job].with_suffix(".tmp")
            temporary.write_text(json.dumps(asdict(result)))
            temporary.replace(self.files[job])


def modified_at(path: str) -> int | None:
    try:
        return os.stat(f"{ROOT}/{path}").st_mtime_ns
    except OSError:
        return None
