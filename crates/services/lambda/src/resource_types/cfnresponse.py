"""Sends the result of a custom resource request to CloudFormation."""

from __future__ import annotations

import json
import urllib.request
from typing import Any

SUCCESS = "SUCCESS"
FAILED = "FAILED"


# Callers pass these parameters by name, so the names must match AWS's documentation.
def send(
    event: dict[str, Any],
    context: Any,
    responseStatus: str,
    responseData: Any,
    physicalResourceId: str | None = None,
    noEcho: bool = False,
    reason: str | None = None,
) -> None:
    """Uploads the response. As on AWS, a failed upload is logged and not raised."""
    response = {
        name: event[name] for name in ("StackId", "RequestId", "LogicalResourceId")
    }
    response.update(
        Status=responseStatus,
        Reason=reason
        or f"See the details in CloudWatch Log Stream: {context.log_stream_name}",
        PhysicalResourceId=physicalResourceId or context.log_stream_name,
        NoEcho=noEcho,
        Data=responseData,
    )
    body = json.dumps(response).encode()
    request = urllib.request.Request(
        event["ResponseURL"], body, {"Content-Type": ""}, method="PUT"
    )
    try:
        urllib.request.urlopen(request).close()
    except OSError as error:
        print(f"Failed to send the response to CloudFormation: {error}")
