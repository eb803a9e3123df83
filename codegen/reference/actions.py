"""actions.md, from AWS's service models and each service's model.toml."""

import tomllib
from collections import Counter

from .. import ledger
from ..markdown import page, table
from ..model import Model
from .sources import ROOT

STATUSES = ("Supported", "Partial", "Unsupported")
INTRODUCTION = """\
This page lists every action in AWS's API models ({models}) for the services that Levada provides.

- **Supported**: Levada implements the action and all of its request members (parameters), except those that AWS reserves for future use.
- **Partial**: Levada implements the action, except for the listed members or as noted.
  - *Rejected*: a request that sets the member fails with an error.
  - *Not applied*: the member requests a protection that Levada lacks, so [production nodes reject it](../operations/security.md#protections).
  - *Ignored*: the member is accepted and has no effect.
  - *Stored*: the member is stored and returned, and has no other effect.
- **Unsupported**: the request fails with an error.

A nested member is written as `Structure.Member`. The member lists give the reason for each entry, and the members that
responses omit. The [service pages](../services) describe other differences from AWS, such as unsupported values."""


def render() -> str:
    summary, rows = [], []
    for path in ROOT.glob("crates/services/*/model.toml"):
        model = Model(tomllib.loads(path.read_text("utf-8")))
        ledger.apply(model)
        service, members = model.metadata["serviceId"], f"members/{path.parent.name}.md"
        actions = [(service, f"`{name}`", *ledger.support(model, name, members)) for name in model.aws_actions]
        counts = Counter(status for _, _, status, _ in actions)
        summary.append([service, *(str(counts[status]) for status in STATUSES), f"[Member list]({members})"])
        rows += actions
    blocks = [
        INTRODUCTION.format(models=(ROOT / "codegen/requirements.txt").read_text("utf-8").strip().replace("==", " ")),
        "## Summary",
        table(["Service", *STATUSES, "Details"], sorted(summary, key=lambda row: row[0].lower())),
        "## All actions",
        table(["Service", "Action", "Status", "Notes"], sorted(rows, key=lambda row: row[0].lower())),
    ]
    return page("scripts/reference from crates/services/*/model.toml", "AWS actions", blocks)
