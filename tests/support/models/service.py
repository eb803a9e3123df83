"""A service's model with its overrides, and valid requests for it. docs/internals/codegen.md describes the example files."""

import functools
import re
import time
import tomllib
import uuid
from fnmatch import fnmatchcase

import botocore.session
import jmespath
from botocore import xform_name
from codegen import ledger
from codegen.model import Model

from support.aws import client, eventually
from support.functions import package
from support.nodes import ROOT

# The generic transport cannot send rest-xml. test_s3_access.py calls every S3 action.
SERVICES = sorted(path.parent.name for path in ROOT.glob("crates/services/*/model.toml") if path.parent.name != "s3")
PLACEHOLDER = re.compile(r"\$\{(?:(\w+):)?([\w-]+)\.?([^}]*)\}")
CONSTANTS = {
    "account": "000000000000",
    "role": "arn:aws:iam::000000000000:role/example",
    "zip": package(),
}
cached_client = functools.cache(client)


class Service:
    def __init__(self, name):
        self.name = name
        self.model = Model(tomllib.loads((ROOT / f"crates/services/{name}/model.toml").read_text()))
        ledger.apply(self.model)
        self.examples = tomllib.loads((ROOT / f"tests/fixtures/requests/{name}.toml").read_text())
        session = botocore.session.get_session()
        self.client_names = {
            action: client_name
            for client_name in self.model.config["models"]
            for action in session.get_service_model(client_name).operation_names
        }
        # Levada's own operations have no boto3 client.
        self.operations = [operation for operation in self.model.served if operation.name in self.client_names]

    def request(self, example):
        """A valid request with placeholders. `example` is `Action` or `Action-variant`."""
        shape = self.model.operations[example.partition("-")[0]].input
        return (self.sample(shape) if shape else {}) | self.examples.get("requests", {}).get(example, {})

    def member_sample(self, member, non_empty=False):
        for pattern, value in self.examples.get("members", {}).items():
            if fnmatchcase(member.name, pattern):
                return value
        return self.sample(member.shape, non_empty)

    def sample(self, shape_name, non_empty=False):
        """A small value of a shape. It satisfies every constraint except a pattern."""
        if shape_name in self.examples.get("shapes", {}):
            return self.examples["shapes"][shape_name]
        shape = self.model.shape(shape_name)
        size = max(shape.traits.get("min", 1), 1)
        match shape.type:
            case "structure":
                always = self.examples.get("always", [])
                members = [member for member in shape.members.values() if member.required or member.name in always]
                if non_empty and not members:
                    members = [member for member in shape.members.values() if member.status != "rejected"][:1]
                return {member.name: self.member_sample(member, non_empty) for member in members}
            case "list":
                return [self.sample(shape.traits["member"], True)] * size
            case "map":
                return {self.sample(shape.traits["key"]): self.sample(shape.traits["value"], True)}
            case "string":
                return shape.traits.get("enum", ["a" * size])[0]
            case "blob":
                return b"a" * size
            case "boolean":
                return True
            case "timestamp":
                return "${now}"
            case _:
                return size


load_service = functools.cache(Service)


class Resources:
    """Resolves placeholders. It creates each resource when a request first refers to it."""

    def __init__(self, endpoint, closed_address, key=(), **constants):
        self.endpoint, self.key = endpoint, key
        self.name = f"n{uuid.uuid4().hex[:12]}"
        now = int(time.time())
        self.constants = CONSTANTS | {"name": self.name, "closed": closed_address, "now": now, "earlier": now - 600} | constants
        self.results = {}

    def call(self, service, example):
        """Sends an example request with boto3. Returns the members of the request and the response."""
        return self.send(service, example.partition("-")[0], self.resolve(service, service.request(example)))

    def send(self, service, action, request):
        method = getattr(cached_client(service.client_names[action], self.endpoint, *self.key), xform_name(action))
        return request | method(**request)

    def covers(self, service, example):
        """Whether an example refers to resources, and all of them have been created."""
        references = PLACEHOLDER.findall(str(service.request(example)))
        keys = {(other or service.name, name) for other, name, _ in references if name not in self.constants}
        return bool(keys) and keys <= self.results.keys()

    def resolve(self, service, value):
        if isinstance(value, dict):
            resolved = {self.resolve(service, key): self.resolve(service, item) for key, item in value.items()}
            resolved.pop("after", None)
            return resolved
        if isinstance(value, list):
            return [self.resolve(service, item) for item in value]
        if not isinstance(value, str) or "${" not in value:
            return value
        if match := PLACEHOLDER.fullmatch(value):
            return self._look_up(service, *match.groups())
        return PLACEHOLDER.sub(lambda match: self._look_up(service, *match.groups()), value)

    def _look_up(self, service, other_service, name, path):
        if name in self.constants:
            return self.constants[name]
        service = load_service(other_service or service.name)
        if (service.name, name) not in self.results:
            self.results[service.name, name] = self.call(service, name)
            if status := service.examples.get("status", {}).get(name):
                example, _, member = status.partition(".")
                eventually(lambda: jmespath.search(member, self.call(service, example)) == "ACTIVE", every_s=0.01)
        return jmespath.search(path or "@", self.results[service.name, name])
