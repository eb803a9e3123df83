#!/usr/bin/env python3
"""Plot p99 latency against the offered rate from the results of `scripts/bench --peers peers`. Requires Matplotlib."""

import argparse
import json
from dataclasses import dataclass
from pathlib import Path

import matplotlib.pyplot as plt  # type: ignore[import-not-found, unused-ignore]

# The Okabe-Ito colors, with markers that also distinguish the lines in grayscale.
STYLES = [("#0072b2", "o"), ("#d55e00", "s"), ("#009e73", "^"), ("#cc79a7", "D")]


@dataclass(order=True)
class Point:
    """The median round at one offered rate, and the range of all rounds."""

    rate: int
    p99_ms: float
    lowest_ms: float
    highest_ms: float
    overloaded: bool


@dataclass
class Broker:
    maximum_rate: float
    points: list[Point]


def read(path: Path) -> dict[str, Broker]:
    brokers: dict[str, Broker] = {}
    for point in json.loads(path.read_text())["points"]:
        broker = brokers.setdefault(point["broker"], Broker(0, []))
        median, rate = point["median"], point["offered_per_s"]
        if rate is None:
            broker.maximum_rate = max(broker.maximum_rate, median["messages_per_s"])
        else:
            p99s = [run["latency"]["p99_us"] / 1000 for run in [median, *point["rounds"]]]
            broker.points.append(Point(rate, p99s[0], min(p99s), max(p99s), median["overloaded"]))
    return brokers


def plot(brokers: dict[str, Broker], path: Path) -> None:
    # The fixed salt and the omitted date make the file reproducible.
    plt.rcParams.update({"svg.hashsalt": "levada", "axes.spines.top": False, "axes.spines.right": False})
    figure, axes = plt.subplots(figsize=(8, 4.6), layout="constrained")
    for (name, broker), (color, marker) in zip(brokers.items(), STYLES, strict=False):
        points = sorted(broker.points)
        rates = [point.rate for point in points]
        axes.plot(rates, [point.p99_ms for point in points], color=color, marker=marker, markersize=5, label=name)
        axes.vlines(rates, [point.lowest_ms for point in points], [point.highest_ms for point in points], color=color, alpha=0.4)
        axes.axvline(broker.maximum_rate, color=color, linestyle=":")
    axes.plot([], [], color="gray", linestyle=":", label="maximum rate")
    if overloaded := [point for broker in brokers.values() for point in broker.points if point.overloaded]:
        axes.plot([point.rate for point in overloaded], [point.p99_ms for point in overloaded], "kx", markersize=11, label="overloaded")
    axes.set(xlabel="offered rate (messages/s)", ylabel="p99 from send to receipt (ms, log scale)", yscale="log", xlim=(0, None))
    axes.locator_params(axis="y", subs=(1, 2, 5))
    axes.minorticks_off()
    axes.xaxis.set_major_formatter("{x:,.0f}")
    axes.yaxis.set_major_formatter("{x:,g}")
    axes.grid(color="#e5e5e5")
    figure.legend(loc="outside upper center", ncols=3, frameon=False)
    # An opaque background is legible on both light and dark pages.
    figure.savefig(path, facecolor="white", metadata={"Date": None})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", type=Path, help="the peers.json file of a run")
    parser.add_argument("image", type=Path, help="the SVG or PNG file to write")
    arguments = parser.parse_args()
    try:
        brokers = read(arguments.results)
    except (OSError, ValueError, KeyError, TypeError) as error:
        parser.error(f"failed to read {arguments.results}: {error!r}")
    if not any(broker.points for broker in brokers.values()):
        parser.error(f"{arguments.results} has no results at fixed rates; run the scenario to its end")
    plot(brokers, arguments.image)


if __name__ == "__main__":
    main()
