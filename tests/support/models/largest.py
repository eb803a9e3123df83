"""Finds the actions that create resources, and the largest request that each accepts."""

import contextlib
import re

from botocore.exceptions import ClientError

CREATES = re.compile(r"Create|Register|Subscribe$|Publish\w*Version|Put(Rule|Targets|Parameter|Dashboard|\w+Alarm|ResourcePolicy)")
# For members whose model has no maximum, or one that exceeds the size of a row.
LENGTH_MAX, ITEMS_MAX, DEPTH_MAX = 32_000, 50, 3


def creating_actions(service):
    expected_to_fail = {action for actions in service.examples.get("errors", {}).values() for action in actions}
    return [each.name for each in service.operations if CREATES.match(each.name) and each.name not in expected_to_fail]


def _largest(service, shape_name, number=0, default_length=256):
    """A value at the model's size limits. `number` distinguishes the items of a list."""
    shape = service.model.shape(shape_name)
    items = range(min(int(shape.traits.get("max", ITEMS_MAX)), ITEMS_MAX))
    match shape.type:
        case "string" if "enum" not in shape.traits:
            return f"a{number}".ljust(min(shape.traits.get("max", default_length), LENGTH_MAX), "a")
        case "list":
            return [_largest(service, shape.traits["member"], item) for item in items]
        case "map":
            return {_largest(service, shape.traits["key"], item, 128): _largest(service, shape.traits["value"]) for item in items}
        case "structure":
            members = [member for member in shape.members.values() if member.required or member.name in ("Key", "Value")]
            return {member.name: _largest(service, member.shape, number) for member in members}
    return service.sample(shape_name)


def _enlargements(service, shape_name, value, path=()):
    """Yields the path and the largest value of each member that the example omits."""
    for member in service.model.shape(shape_name).members.values():
        shape = service.model.shape(member.shape)
        if member.status == "rejected" or "Token" in member.name:
            continue
        if shape.type == "structure" and member.name in value and len(path) < DEPTH_MAX:
            yield from _enlargements(service, member.shape, value[member.name], (*path, member.name))
        elif member.name not in value and shape.type in ("string", "list", "map") and "enum" not in shape.traits:
            yield (*path, member.name), _largest(service, member.shape)


def _with(request, path, value):
    return request | {path[0]: _with(request[path[0]], path[1:], value) if path[1:] else value}


def create(resources, service, action, request):
    """Sends a request, after creating the resources that it refers to."""
    resources.send(service, action, resources.resolve(service, request))


def largest_request(service, action, new_resources):
    """The example request, with every enlargement that the node accepts."""
    request = service.request(action)
    for path, value in _enlargements(service, service.model.operations[action].input, request):
        larger = _with(request, path, value)
        with contextlib.suppress(ClientError):
            create(new_resources(), service, action, larger)
            request = larger
    return request
