"""Measures a node from outside, and summarizes and charts the samples."""

import csv
import os
import statistics
from contextlib import suppress
from dataclasses import astuple, dataclass, fields
from pathlib import Path

MIB = 1 << 20
PERIODS = 4
# The fields of a sample that the summary and the chart show. Resident memory alone can hide growth, because the kernel evicts code.
MEASURES = {"memory_mib": "resident memory, MiB", "anonymous_mib": "without code, MiB", "open_files": "open files", "disk_mib": "disk use, MiB"}


@dataclass(frozen=True)
class Sample:
    minutes: float
    node: int
    memory_mib: float
    # The rest of the resident memory is the program's code.
    anonymous_mib: float
    open_files: int
    threads: int
    disk_mib: float
    log_mib: float
    blocks_mib: float


def disk_use_mib(directory):
    """Counts a file with several links once."""
    sizes = {}
    for parent, _, names in os.walk(directory):
        for name in names:
            with suppress(FileNotFoundError):
                status = os.stat(Path(parent, name))
                sizes[status.st_ino] = status.st_blocks * 512
    return round(sum(sizes.values()) / MIB, 1)


def measure(node, minutes):
    process = Path(f"/proc/{node.pid}")
    status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
    memory = (round(int(status[name].split()[0]) / 1024, 1) for name in ("VmRSS", "RssAnon"))
    disk = (disk_use_mib(node.data_dir / name) for name in ("", "log", "blocks"))
    return Sample(round(minutes, 2), node.number, *memory, len(os.listdir(process / "fd")), int(status["Threads"]), *disk)


def write_csv(samples, path):
    with path.open("w", newline="") as file:
        csv.writer(file).writerows([[field.name for field in fields(Sample)], *map(astuple, samples)])


def summarize(samples):
    """A Markdown table of one node's samples, with the median of each quarter of the run."""
    periods = [samples[len(samples) * index // PERIODS : len(samples) * (index + 1) // PERIODS] for index in range(PERIODS)]
    periods = [period for period in periods if period]
    rows = [["median until minute", *(f"{period[-1].minutes:.0f}" for period in periods)], ["---", *["--:"] * len(periods)]]
    for name, label in MEASURES.items():
        rows.append([label, *(f"{statistics.median(getattr(sample, name) for sample in period):.0f}" for period in periods)])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def draw(samples, restart_minutes, path):
    """Charts one node's samples. Requires Matplotlib."""
    from matplotlib.figure import Figure

    figure = Figure(figsize=(8, 7), layout="constrained")
    plots = figure.subplots(len(MEASURES), sharex=True)
    for axes, (name, label) in zip(plots, MEASURES.items(), strict=True):
        values = [getattr(sample, name) for sample in samples]
        axes.plot([sample.minutes for sample in samples], values, color="#0072b2", linewidth=1)
        axes.set(ylabel=label, ylim=(0, 1.1 * max(values)))
        axes.grid(axis="y", alpha=0.3)
        for minutes in restart_minutes:
            axes.axvline(minutes, color="#999999", linestyle=":", linewidth=0.8)
    plots[0].set_title("The node that is never restarted. Dotted lines mark restarts of the others.", fontsize=10)
    plots[-1].set_xlabel("minutes")
    figure.savefig(path, dpi=90)
