"""Loads botocore's service models and applies the overrides of a model.toml."""

import gzip
import json
from collections.abc import Iterable
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from importlib.metadata import distribution
from pathlib import Path

from .config import ConfigError, Table, check_keys
from .names import variant_name

TOP_KEYS = (
    "models actions rust public unsigned error_namespace unsupported partial rejected ignored stored omitted "
    "shapes operations errors validation conversions serde wire protections properties"
)
TRAIT_KEYS = "type min max pattern regex enum extra_enum listed not_null sensitive unsigned member key value"
MEMBER_KEYS = "shape required location name"
PRIMITIVES = "blob boolean document double integer long string timestamp".split()
ELEMENTS = ("member", "key", "value")


@dataclass
class Member:
    name: str
    shape: str
    required: bool = False
    location: str = "body"
    location_name: str = ""
    # "implemented", or the table of model.toml that lists the member.
    status: str = "implemented"
    reason: str = ""
    allow_empty: bool = False
    # "applied", or what it protects against: "plaintext", "readers", "loss" or "nothing". Empty if it is unclassified.
    protection: str = ""
    # The values that request no protection, besides false and empty ones.
    off: list[str] = field(default_factory=list)
    documentation: str = field(default="", compare=False)


@dataclass
class Shape:
    name: str
    # As in botocore's model, except that `member`, `key` and `value` are shape names.
    traits: Table
    members: dict[str, Member] = field(default_factory=dict)

    @property
    def type(self) -> str:
        return str(self.traits["type"])

    @property
    def elements(self) -> list[str]:
        return [self.traits[key] for key in ELEMENTS if key in self.traits]

    @property
    def fields(self) -> list[Member]:
        """The members that the Rust struct has."""
        return [member for member in self.members.values() if member.status in ("implemented", "stored")]

    def override(self, traits: Table) -> None:
        self.traits = {key: value for key, value in (self.traits | traits).items() if value is not False}
        # For these two, false differs from the default.
        self.traits |= {key: traits[key] for key in ("not_null", "unsigned") if key in traits}
        if extra := self.traits.pop("extra_enum", None):
            self.traits["enum"] = self.traits["enum"] + extra
        if self.type != "structure":
            self.members = {}


@dataclass
class Operation:
    name: str
    method: str = "POST"
    uri: str = "/"
    status: int = 200
    input: str | None = None
    output: str | None = None
    errors: list[str] = field(default_factory=list)


class Model:
    """The shapes and the served operations of one service."""

    def __init__(self, config: Table) -> None:
        check_keys("top level", config, TOP_KEYS)
        self.config = config
        self.metadata: Table = {}
        self.shapes: dict[str, Shape] = {}
        self.operations: dict[str, Operation] = {}
        for name in config.get("models", []):
            self._load(name)
        self.aws_actions = sorted(self.operations)
        for name in PRIMITIVES:
            self.shapes.setdefault(name, Shape(name, {"type": name}))
        for name, table in config.get("operations", {}).items():
            check_keys(f"operations.{name}", table, "method uri status input output")
            vars(self.operations.setdefault(name, Operation(name))).update(table)

        self.unsupported = {name: reason for reason, names in config.get("unsupported", {}).items() for name in names}
        actions = {*config.get("actions", self.operations), *config.get("operations", {}), *self.unsupported}
        if unknown := sorted(actions - self.operations.keys()):
            raise ConfigError(f"unknown actions {', '.join(unknown)}; define them under [operations]")
        self.operations = {name: self.operations[name] for name in sorted(actions)}
        self.served = [operation for name, operation in self.operations.items() if name not in self.unsupported]
        self.inputs = [operation.input for operation in self.served if operation.input]
        self.outputs = [operation.output for operation in self.served if operation.output]

        # Shapes first: a member's override starts from its overridden shape.
        for key, table in sorted(config.get("shapes", {}).items(), key=lambda item: "." in item[0]):
            if "." in key:
                self._override_members(key, table)
            else:
                self._override_shape(key, table)

    def shape(self, name: str) -> Shape:
        if name not in self.shapes:
            raise ConfigError(f"unknown shape {name}")
        return self.shapes[name]

    def reachable(self, roots: Iterable[str]) -> list[Shape]:
        """The roots and the shapes that their fields contain, sorted by name."""
        found: set[str] = set()
        pending = list(roots)
        while pending:
            shape = self.shape(pending.pop())
            if shape.name not in found:
                found.add(shape.name)
                pending += shape.elements + [member.shape for member in shape.fields]
        return [self.shapes[name] for name in sorted(found)]

    def select(self, key: str, shapes: Iterable[Shape]) -> list[tuple[Shape, Member]]:
        """The members of `shapes` that match `Shape.Member`, which may contain wildcards."""
        owner, _, name = key.partition(".")
        owners = [shape for shape in shapes if fnmatchcase(shape.name, owner)]
        return [(shape, each) for shape in owners for each in shape.members.values() if fnmatchcase(each.name, name)]

    def _load(self, service: str) -> None:
        directory = Path(str(distribution("botocore").locate_file(f"botocore/data/{service}")))
        path = max(directory.glob("*/service-2.json.gz"), default=None)
        if path is None:
            raise ConfigError(f"botocore has no model named {service}")
        document = json.loads(gzip.decompress(path.read_bytes()))
        self.metadata = document["metadata"] | self.metadata

        # A shape that differs from an earlier model's shape of the same name gets this model's name as a prefix.
        names = {name: name for name in document["shapes"]}
        for name in sorted(names.keys() & self.shapes.keys()):
            raw = document["shapes"][name]
            if not raw.get("exception") and _parse_shape(name, raw, names) != self.shapes[name]:
                names[name] = variant_name(service) + name
        for name, raw in document["shapes"].items():
            self.shapes.setdefault(names[name], _parse_shape(names[name], raw, names))
        for name, raw in document["operations"].items():
            http = raw["http"]
            request, response = (names[raw[key]["shape"]] if key in raw else None for key in ("input", "output"))
            errors = [error["shape"] for error in raw.get("errors", [])]
            status = http.get("responseCode", 200)
            self.operations[name] = Operation(
                name, http["method"], http["requestUri"], status, request, response, errors
            )

    def _override_shape(self, name: str, table: Table) -> None:
        check_keys(f"shapes.{name}", table, TRAIT_KEYS)
        if "type" in table:
            self.shapes.setdefault(name, Shape(name, {}))
        self.shape(name).override(table)

    def _override_members(self, key: str, table: Table) -> None:
        check_keys(f"shapes.{key}", table, f"{MEMBER_KEYS} {TRAIT_KEYS}")
        if "shape" in table and "*" not in key:
            owner_name, _, name = key.partition(".")
            self.shape(owner_name).members.setdefault(name, Member(name, table["shape"]))
        selected = self.select(key, self.shapes.values())
        if not selected:
            raise ConfigError(f"shapes.{key} matches no member; a new member needs a `shape`")
        traits = {name: value for name, value in table.items() if name in TRAIT_KEYS.split()}
        for owner, member in selected:
            member.shape = table.get("shape", member.shape)
            member.required = table.get("required", member.required)
            member.location = table.get("location", member.location)
            member.location_name = table.get("name", member.location_name)
            if traits:
                original = self.shape(member.shape)
                copy = Shape(owner.name + member.name, original.traits, original.members)
                while copy.name in self.shapes:
                    copy.name += "Member"
                copy.override(traits)
                self.shapes[copy.name] = copy
                member.shape = copy.name


def _parse_shape(name: str, raw: Table, names: dict[str, str]) -> Shape:
    traits = {key: raw[key] for key in "type min max pattern enum sensitive error fault".split() if key in raw}
    traits |= {key: names[raw[key]["shape"]] for key in ELEMENTS if key in raw}
    if raw.get("document"):
        traits["type"] = "document"
    elif raw["type"] == "float":
        traits["type"] = "double"
    shape = Shape(name, traits)
    for key, member in raw.get("members", {}).items():
        location = "payload" if key == raw.get("payload") else member.get("location", "body")
        required = key in raw.get("required", [])
        shape.members[key] = Member(key, names[member["shape"]], required, location, member.get("locationName", ""))
        shape.members[key].documentation = member.get("documentation", "")
    return shape
