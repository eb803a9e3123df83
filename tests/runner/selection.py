"""Selects the jobs that CI runs after the basic tier. The result depends only on the arguments."""

from dataclasses import dataclass

from runner.costs import FURTHER_SECONDS_MAX, TURNS, Costs
from runner.impact import Impact, strongest
from runner.jobs import Job, Tier


@dataclass(frozen=True)
class Selection:
    # Why each job is selected.
    reasons: dict[Job, str]
    # The affected jobs that do not fit the budget.
    omitted: list[Job]


def affected(jobs: list[Job], changed_paths: list[str]) -> dict[Job, Impact]:
    impacts = {job: strongest(job, changed_paths) for job in jobs}
    return {job: impact for job, impact in impacts.items() if impact < Impact.POSSIBLE}


def select(jobs: list[Job], costs: Costs, changed_paths: list[str], turn: int) -> Selection:
    """Takes the affected jobs that fit the budget, then the rotation's turn, and fills the rest from the other turns.

    The cost of the turn is reserved beforehand, so that a series of large changes cannot starve a test.
    """
    due = costs.in_turn(jobs, turn)
    impacts = affected([job for job in jobs if job.tier is Tier.EVERYDAY], changed_paths)
    remaining = round(FURTHER_SECONDS_MAX - costs.total(*due), 2)
    reasons, omitted = {}, []
    # Among equally affected jobs, the cheapest come first, so that most of them fit.
    for job in sorted(impacts, key=lambda job: (impacts[job], costs.total(job), job.name)):
        if job in due:
            reasons[job] = "affected"
        elif costs.total(job) <= remaining:
            reasons[job] = "affected"
            remaining = round(remaining - costs.total(job), 2)
        else:
            omitted.append(job)
    reasons |= {job: f"turn {turn}" for job in due if job not in reasons}
    # The opposite turn comes first, which halves the longest interval between two runs of its jobs.
    for offset in range(TURNS):
        other = (turn - 1 + TURNS // 2 + offset) % TURNS + 1
        for job in costs.in_turn(jobs, other):
            if job not in reasons and costs.total(job) <= remaining:
                reasons[job] = f"turn {other}, early"
                remaining = round(remaining - costs.total(job), 2)
    return Selection(reasons, omitted)
