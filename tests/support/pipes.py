"""Creates pipes, schedules, API destinations and tables with streams."""

import json
import time
from typing import Any

from support.aws import receive_all
from support.guarded import ROLE, fresh, table
from support.tracing import Queue

PASSWORD = "password-4711"
API_KEY = {"ApiKeyAuthParameters": {"ApiKeyName": "X-Key", "ApiKeyValue": PASSWORD}}


def create_pipe(pipes: Any, source: str, target: str, stream: dict[str, Any] | None = None, **members: Any) -> str:
    """Returns its name. `stream` has the parameters of a stream source."""
    defaults: dict[str, Any] = {"Name": fresh(), "RoleArn": ROLE, "Source": source, "Target": target}
    if kind := {"kinesis": "Kinesis", "dynamodb": "DynamoDB"}.get(source.split(":")[2]):
        defaults["SourceParameters"] = {f"{kind}StreamParameters": {"StartingPosition": "TRIM_HORIZON"} | (stream or {})}
    return str(pipes.create_pipe(**defaults | members)["Name"])


def at(seconds_from_now: float) -> str:
    return time.strftime("at(%Y-%m-%dT%H:%M:%S)", time.gmtime(time.time() + seconds_from_now))


def schedule(target: str, expression: str | None = None, **target_members: Any) -> dict[str, Any]:
    """The input of CreateSchedule. By default, the schedule is due."""
    return {
        "Name": fresh(),
        "ScheduleExpression": expression or at(0),
        "FlexibleTimeWindow": {"Mode": "OFF"},
        "Target": {"Arn": target, "RoleArn": ROLE} | target_members,
    }


def api_destination(events: Any, url: str, kind: str = "API_KEY", auth: Any = None, name: str | None = None, **members: Any) -> str:
    """Creates it and a connection with the same name. Returns its ARN."""
    name = name or fresh()
    connection = events.create_connection(Name=name, AuthorizationType=kind, AuthParameters=auth or API_KEY)["ConnectionArn"]
    response = events.create_api_destination(Name=name, ConnectionArn=connection, InvocationEndpoint=url, HttpMethod="POST", **members)
    return str(response["ApiDestinationArn"])


def streamed_table(dynamodb: Any, view: str = "NEW_AND_OLD_IMAGES", **members: Any) -> tuple[str, str]:
    """The name of a new table, and the ARN of its stream."""
    created = dynamodb.create_table(**table(StreamSpecification={"StreamEnabled": True, "StreamViewType": view}, **members))["TableDescription"]
    return created["TableName"], created["LatestStreamArn"]


def item(key: str, **attributes: object) -> dict[str, Any]:
    return {name: {"S": str(value)} for name, value in ({"id": key} | attributes).items()}


def messages(queue: Queue, count: int = 1) -> list[Any]:
    return list(receive_all(queue.account.aws("sqs"), queue.url, count, 120, AttributeNames=["All"], MessageAttributeNames=["All"]))


def bodies(queue: Queue, count: int = 1) -> list[str]:
    return [message["Body"] for message in messages(queue, count)]


def documents(queue: Queue, count: int = 1) -> list[Any]:
    return list(map(json.loads, bodies(queue, count)))


def size(queue: Queue) -> int:
    """The messages that are waiting or in flight."""
    names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]
    return sum(map(int, queue.call("get_queue_attributes", AttributeNames=names)["Attributes"].values()))
