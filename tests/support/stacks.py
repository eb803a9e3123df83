"""Deploys CloudFormation stacks and waits for the results."""

import hashlib
import json
import time
from typing import Any

from botocore.exceptions import ClientError

Stack = dict[str, Any]

CAPABILITIES = ["CAPABILITY_AUTO_EXPAND", "CAPABILITY_IAM", "CAPABILITY_NAMED_IAM"]
TIMEOUT_SECS = 180


def template(**resources: dict[str, Any]) -> dict[str, Any]:
    return {"Resources": resources}


def resource(type_name: str, **properties: Any) -> dict[str, Any]:
    return {"Type": type_name, "Properties": properties}


def queue(**properties: Any) -> dict[str, Any]:
    return resource("AWS::SQS::Queue", **properties)


def wait(client: Any, name: str) -> Stack:
    """Returns the stack once its operation has finished."""
    deadline = time.monotonic() + TIMEOUT_SECS
    while True:
        stack: Stack = client.describe_stacks(StackName=name)["Stacks"][0]
        if not stack["StackStatus"].endswith("_IN_PROGRESS"):
            return stack
        assert time.monotonic() < deadline, events(client, name)[-5:]
        time.sleep(0.05)


def events(client: Any, name: str) -> list[dict[str, Any]]:
    """Returns a stack's events, oldest first."""
    pages = client.get_paginator("describe_stack_events").paginate(StackName=name)
    return list(pages.search("StackEvents"))[::-1]


def reasons(client: Any, name: str) -> str:
    """Returns the reasons of a stack's failures and rollbacks."""
    return "\n".join(
        f"{event['LogicalResourceId']}: {event['ResourceStatusReason']}"
        for event in events(client, name)
        if "ResourceStatusReason" in event and any(word in event["ResourceStatus"] for word in ("FAILED", "ROLLBACK"))
    )


def deploy(client: Any, name: str, template: dict[str, Any] | str, expect: str = "", **arguments: Any) -> Stack:
    """Creates or updates a stack. The operation must succeed, or end in the status `expect`."""
    body = template if isinstance(template, str) else json.dumps(template)
    request = {"StackName": name, "TemplateBody": body, "Capabilities": CAPABILITIES, **arguments}
    try:
        stack_id, success = client.create_stack(**request)["StackId"], "CREATE_COMPLETE"
    except ClientError as error:
        if error.response["Error"]["Code"] != "AlreadyExistsException":
            raise
        stack_id, success = client.update_stack(**request)["StackId"], "UPDATE_COMPLETE"
    stack = wait(client, stack_id)
    assert stack["StackStatus"] == (expect or success), f"{stack['StackStatus']}\n{reasons(client, stack_id)}"
    return stack


def delete(client: Any, name: str, expect: str = "DELETE_COMPLETE", **arguments: Any) -> Stack:
    stack_id = client.describe_stacks(StackName=name)["Stacks"][0]["StackId"]
    client.delete_stack(StackName=stack_id, **arguments)
    stack = wait(client, stack_id)
    assert stack["StackStatus"] == expect, f"{stack['StackStatus']}\n{reasons(client, stack_id)}"
    return stack


def outputs(stack: Stack) -> dict[str, str]:
    return {output["OutputKey"]: output["OutputValue"] for output in stack.get("Outputs", [])}


def physical_ids(client: Any, name: str) -> dict[str, str]:
    resources = client.list_stack_resources(StackName=name)["StackResourceSummaries"]
    return {resource["LogicalResourceId"]: resource.get("PhysicalResourceId", "") for resource in resources}


def nested(s3: Any, bucket: str, body: dict[str, Any], key: str = "", **properties: Any) -> dict[str, Any]:
    """Uploads a template, and returns the resource that deploys it."""
    text = json.dumps(body).encode()
    key = key or hashlib.sha256(text).hexdigest()
    s3.put_object(Bucket=bucket, Key=key, Body=text)
    return resource("AWS::CloudFormation::Stack", TemplateURL=f"https://{bucket}.s3.amazonaws.com/{key}", **properties)
