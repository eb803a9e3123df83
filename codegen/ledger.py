"""The members that a service does not implement: marks them in the model, and documents them."""

from . import protections
from .config import ConfigError, Table, check_keys
from .markdown import code_list
from .model import Member, Model

SECTIONS = {
    "rejected": "A request that sets one of these members fails with an error that names it.",
    "ignored": "These members are accepted and have no effect.",
    "stored": "These members are stored and returned, and have no other effect.",
    "omitted": "Responses never contain these members.",
}
PROTECTIONS = {
    "applied": "Applied.",
    "plaintext": "Applied. Under `enforce`, rejected without encryption at rest.",
    "readers": "Not applied. Rejected under `enforce`.",
    "loss": "Not applied. Rejected without `--dev`.",
}
# The start of the reason for a member that AWS does not implement either. It does not make an action partial.
RESERVED = "Reserved "


def apply(model: Model) -> None:
    """Sets the status of every listed member. An exact name takes precedence over a wildcard."""
    inputs = model.reachable(model.inputs)
    entries: list[tuple[str, str, Table]] = [
        (key, status, {"reason": entry} if isinstance(entry, str) else entry)
        for status in ("rejected", "ignored", "stored")
        for key, entry in model.config.get(status, {}).items()
    ]
    for key, status, entry in sorted(entries, key=lambda item: "*" in item[0]):
        check_keys(f"{status}.{key}", entry, "reason allow_empty" if status == "rejected" else "reason against off")
        members = [member for _, member in model.select(key, inputs) if member.status == "implemented"]
        if not members:
            raise ConfigError(f"{status}: {key} matches no request member, or is listed twice")
        if not entry.get("reason"):
            raise ConfigError(f"{status}: {key} needs a reason")
        for member in members:
            member.status, member.reason, member.allow_empty = status, entry["reason"], entry.get("allow_empty", False)
            protections.classify(member, key, entry)
    protections.apply(model)

    partial = {action for actions in model.config.get("partial", {}).values() for action in actions}
    if unknown := sorted(partial - {operation.name for operation in model.served}):
        raise ConfigError(f"partial: {', '.join(unknown)} must be served")

    # Omitting a member of a shape that requests contain would drop it silently.
    input_names = {shape.name for shape in model.reachable(model.inputs)}
    others = [shape for shape in model.shapes.values() if shape.name not in input_names]
    for key in model.config.get("omitted", []):
        selected = model.select(key, others)
        if not selected:
            raise ConfigError(f"omitted: {key} matches no member of a response-only shape")
        for _, member in selected:
            member.status = "omitted"


def support(model: Model, action: str, members_page: str) -> tuple[str, str]:
    """Returns an action's status and notes for docs/reference/actions.md."""
    if action not in model.operations or action in model.unsupported:
        return "Unsupported", model.unsupported.get(action, "")
    request = model.operations[action].input
    members = model.select("*.*", model.reachable([request] if request else []))
    members = [(shape, member) for shape, member in members if not member.reason.startswith(RESERVED)]
    notes = [note for note, actions in model.config.get("partial", {}).items() if action in actions]
    for status in ("rejected", "protections", "ignored", "stored"):
        names = [f"{shape.name}.{member.name}" for shape, member in members if _section(member) == status]
        if names:
            listed = code_list(sorted(name.removeprefix(f"{request}.") for name in names))
            label = "Not applied" if status == "protections" else status.capitalize()
            notes.append(f"[{label}]({members_page}#{status}): {listed}")
    return "Partial" if notes else "Supported", "<br>".join(notes)


def _section(member: Member) -> str:
    return "protections" if member.protection in ("readers", "loss") else member.status


def _protections(model: Model) -> list[str]:
    """The rows of the table of protections."""
    table = model.config.get("protections", {})
    rows: list[tuple[str, str, str, list[str]]] = []
    rows += [(name, "plaintext", "", []) for name in table.get("encryption", []) if name in model.operations]
    rows += [
        (f"{shape.name}.{member.name}", member.protection, member.reason, member.off)
        for shape, member in model.select("*.*", model.reachable(model.inputs))
    ]
    rows += [(f"Attributes.{name}", "applied", "", []) for name in table.get("attributes", [])]
    rows += [
        (f"{type_name}.{path}", entry["against"], entry.get("reason", ""), entry.get("off", []))
        for type_name, entries in model.config.get("properties", {}).items()
        for path, entry in entries.items()
    ]
    lines = []
    for name, against, reason, off in rows:
        if against in PROTECTIONS:
            sentences = [PROTECTIONS[against], reason, f"Accepts {code_list(off)}." if off else ""]
            lines.append(f"| `{name}` | {' '.join(filter(None, sentences))} |")
    return lines


def render(model: Model, service: str) -> str:
    """Returns the service's page in docs/reference/members."""
    lines = [
        f"<!-- Generated by scripts/codegen from crates/services/{service}/model.toml. Do not edit. -->",
        f"# {model.metadata.get('serviceFullName', service)}: API members",
        "",
        "Every request member of a [supported action](../actions.md) is implemented unless it is listed here.",
        "Names are `Structure.Member`, as in AWS's service model.",
    ]
    if model.unsupported:
        lines += ["", "## Unsupported actions", "", "| Action | Reason |", "|---|---|"]
        lines += [f"| `{name}` | {reason} |" for name, reason in sorted(model.unsupported.items())]
    if rows := _protections(model):
        summary = (
            "These members, actions and resource properties [protect data](../../operations/security.md#protections). "
            "An empty or false value is always accepted."
        )
        lines += ["", "## Protections", "", summary, "", "| Member | Effect |", "|---|---|", *rows]
    for status, summary in SECTIONS.items():
        shapes = model.reachable(model.outputs if status == "omitted" else model.inputs)
        listed = [(shape, member) for shape, member in model.select("*.*", shapes) if _section(member) == status]
        if not listed:
            continue
        lines += ["", f"## {status.capitalize()}", "", summary, ""]
        if status == "omitted":
            lines += [f"- `{shape.name}.{member.name}`" for shape, member in listed]
            continue
        lines += ["| Member | Reason |", "|---|---|"]
        for shape, member in listed:
            note = " An empty or false value is accepted." if member.allow_empty else ""
            lines.append(f"| `{shape.name}.{member.name}` | {member.reason}{note} |")
    return "\n".join(lines) + "\n"
