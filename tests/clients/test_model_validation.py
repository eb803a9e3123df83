"""Every request member of every service is validated as its model and its model.toml say.

An invalid request differs from a control request in one member. It must fail with a client error that the control does
not get. The valid requests are in tests/fixtures/requests; docs/internals/codegen.md describes their format.
"""

import contextlib
import re
import socket
from fnmatch import fnmatchcase

import pytest
from botocore.exceptions import ClientError
from support.models.mutations import Site, containers, invalid_values
from support.models.service import SERVICES, Resources, load_service
from support.models.transport import Transport
from support.nodes import Cluster

READS = ("Describe", "Get", "List", "Lookup")
# Errors that say nothing about the validity of a member.
UNRELATED = re.compile("NotFound|NoSuch|NotExist|Exists|InUse|Conflict|Concurrent|Denied|Throttl|UnknownOperation|InvalidAction")


@pytest.fixture(scope="module")
def closed_address():
    """A reserved loopback address that refuses connections. Every destination points to it."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


@pytest.fixture
def own_node(name, closed_address):
    """A node whose log is checked for panics when the test ends."""
    cluster = Cluster(1)
    store = {"AWS_ENDPOINT_URL": f"http://{closed_address}", "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
    cluster.nodes[0].environment |= store | load_service(name).examples.get("environment", {})
    with cluster:
        yield cluster.nodes[0]


class Checker:
    """Collects all failures of a service, so that one run reports them together."""

    def __init__(self, service, new_resources):
        self.service, self.new_resources = service, new_resources
        self.resources = new_resources()
        self.modified_resources = []
        self.failures = []
        self.unused_leniencies = set(service.examples.get("lenient", {}))

    def resolve(self, value):
        return self.resources.resolve(self.service, value)

    def send(self, transport, operation, request):
        outcome = transport.send(operation, self.resolve(request))
        outcome = outcome._replace(message=outcome.message.replace(self.resources.name, "NAME"))
        # A write may have deleted a resource or taken a name, so later requests get new resources.
        if outcome.succeeded and not operation.name.startswith(READS):
            self.modified_resources.append(self.resources)
            self.resources = self.new_resources()
        return outcome

    def check_operation(self, transport, operation):
        if not operation.name.startswith(READS):
            self.resources = self.new_resources()
        location = "form" if transport.protocol == "query" else "json"
        root = Site(operation.name, operation.input, self.service.request(operation.name), lambda new: new, location)
        for parent, children in containers(self.service, root):
            cases = [
                (child, kind, self.send(transport, operation, child.build(value)))
                for child in children
                for kind, value in invalid_values(self.service, child, self.resolve)
            ]
            control = self.send(transport, operation, parent.build(parent.value))
            # A generated nested value may break a rule that the model does not express.
            may_fail = parent is not root or self.is_expected(operation, control.code)
            if not (control.succeeded or (may_fail and control.is_client_error)):
                self.failures.append(f"{parent.path}: the control request failed: {control}")
            for child, kind, outcome in cases:
                self.check_case(child, kind, outcome, control)

    def check_case(self, site, kind, outcome, control):
        case = f"{site.path} {kind}"
        if not outcome.is_client_error or UNRELATED.search(outcome.code):
            problem = "expected a validation error"
        elif site.rejected and site.path.rpartition(".")[2] not in outcome.message:
            problem = "the error does not name the member"
        elif not site.rejected and outcome == control:
            problem = "the control request gets the same error"
        else:
            return
        leniencies = {pattern for pattern in self.service.examples.get("lenient", {}) if fnmatchcase(case, pattern)}
        self.unused_leniencies -= leniencies
        if not (leniencies and (outcome.succeeded or outcome.is_client_error)):
            self.failures.append(f"{case}: {problem}: {outcome}")

    def check_read(self, operation):
        """Reads new resources with boto3, and those that a control request modified or deleted."""
        modified = [each for each in self.modified_resources if each.covers(self.service, operation.name)]
        for resources in [self.resources, *modified]:
            try:
                resources.call(self.service, operation.name)
            except ClientError as error:
                may_fail = resources in modified or self.is_expected(operation, error.response["Error"]["Code"])
                if not may_fail or error.response["ResponseMetadata"]["HTTPStatusCode"] >= 500:
                    self.failures.append(f"{operation.name}: {error}")
            except (AttributeError, TypeError, ValueError) as error:
                self.failures.append(f"{operation.name}: boto3 cannot parse the response: {error!r}")

    def is_expected(self, operation, code):
        return operation.name in self.service.examples.get("errors", {}).get(code, [])


@pytest.mark.parametrize("name", SERVICES)
def test_invalid_members_are_rejected(name, own_node, closed_address):
    service = load_service(name)
    checker = Checker(service, lambda: Resources(own_node.endpoint, closed_address))
    protocols = sorted({"json", "query", "rest-json"} & set(service.model.metadata["protocols"]))
    assert protocols and service.operations
    for protocol in protocols:
        with contextlib.closing(Transport(own_node, service.model, protocol)) as transport:
            for operation in filter(lambda operation: operation.input, service.operations):
                try:
                    checker.check_operation(transport, operation)
                except ClientError as error:
                    checker.failures.append(f"{operation.name}: failed to create a resource: {error}")
    checker.resources = checker.new_resources()
    for operation in service.operations:
        if operation.name.startswith(READS):
            checker.check_read(operation)

    failures = [*dict.fromkeys(checker.failures), *(f"unused leniency: {each}" for each in checker.unused_leniencies)]
    if failures:
        pytest.fail("\n".join([f"{len(failures)} failures", *failures]), pytrace=False)
