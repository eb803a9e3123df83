"""What Chalice deploys is run, and has its queue, its topic and its callers; what it deletes is gone."""

import shutil
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from support.aws import client
from support.nodes import Node, binary
from support.programs import Program, eventually

Start = Callable[..., Program]

KEYS = {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any", "AWS_DEFAULT_REGION": "us-east-1"}


@pytest.fixture
def chalice(request: pytest.FixtureRequest, start: Start, tmp_path: Path) -> Callable[..., None]:
    """Runs Chalice in a copy of the project, as it keeps there what it has deployed."""
    project = tmp_path / "shop"
    shutil.copytree(request.path.parent / ".chalice", project / ".chalice")
    shutil.copy(request.path.parent / "app.py", project)

    def chalice(*command: str) -> None:
        start("chalice", "--project-dir", str(project), *command, **KEYS).ends()

    return chalice


def test_a_deployed_application_works(
    node: Node, sqs: Any, start: Start, chalice: Callable[..., None], invoices: Any
) -> None:
    orders = sqs.create_queue(QueueName="orders", Attributes={"VisibilityTimeout": "60"})["QueueUrl"]
    sns, functions = client("sns", node.endpoint), client("lambda", node.endpoint)
    cancelled = sns.create_topic(Name="cancelled")["TopicArn"]
    chalice("deploy")
    for name in ("write_invoice", "withdraw_invoice", "price"):
        command = (sys.executable, "-m", "awslambdaric", f"app.{name}")
        start(binary(), "functions", "run", f"shop-dev-{name}", "--endpoint", node.endpoint, "--concurrency", "1", "--", *command)

    for order in ("1", "2"):
        sqs.send_message(QueueUrl=orders, MessageBody=order)
    invoices.come("1", "2")
    sns.publish(TopicArn=cancelled, Message="1")
    eventually(lambda: len(list(invoices.directory.iterdir())) == 1)
    answer = eventually(lambda: invoked(functions))
    assert answer == b"12"

    chalice("delete")
    assert functions.list_functions()["Functions"] == []
    assert functions.list_event_source_mappings()["EventSourceMappings"] == []


def invoked(functions: Any) -> bytes | None:
    """The price of four, once somebody runs the function."""
    try:
        return functions.invoke(FunctionName="shop-dev-price", Payload=b'{"count": 4}')["Payload"].read()
    except (functions.exceptions.TooManyRequestsException, functions.exceptions.ResourceConflictException):
        return None
