"""managed-policies.md, from the definitions that are compiled into the binary."""

import json

from ..config import Table, check_keys
from ..markdown import code_list, page, table
from .sources import ROOT

DEFINITIONS = "crates/platform/identity/src/builtin.txt"


def render() -> str:
    paragraphs = (paragraph.splitlines() for paragraph in (ROOT / DEFINITIONS).read_text("utf-8").split("\n\n"))
    policies = {path.rpartition("/")[2]: (path, statements) for path, *statements in paragraphs}
    blocks = [
        f"Levada includes {len(policies)} AWS managed policies. You can attach them to users, groups and roles in any\n"
        "account, using the same ARNs as on AWS. [Security](../operations/security.md) explains how to set up IAM.",
        "The permissions follow the *AWS Managed Policy Reference*. Long policies omit most actions of services that\n"
        "Levada does not provide. A policy can allow an action that Levada does not [support](actions.md).",
    ]
    for name in sorted(policies, key=str.lower):
        path, statements = policies[name]
        rows = [_row(name, json.loads(statement)) for statement in statements]
        blocks += [f"## {name}", f"`arn:aws:iam::aws:policy/{path}`", table(["Effect", "Actions", "Resources"], rows)]
    return page(f"scripts/reference from {DEFINITIONS}", "Managed policies", blocks)


def _row(name: str, statement: Table) -> list[str]:
    check_keys(name, statement, "Effect Action NotAction Resource NotResource Condition")
    resources = _element(statement, "Resource")
    if "Condition" in statement:
        resources += f"<br>Condition: `{json.dumps(statement['Condition'])}`"
    return [statement["Effect"], _element(statement, "Action"), resources]


def _element(statement: Table, key: str) -> str:
    value = statement.get(key) or statement[f"Not{key}"]
    names = code_list([value] if isinstance(value, str) else value)
    return names if key in statement else f"All except {names}"
