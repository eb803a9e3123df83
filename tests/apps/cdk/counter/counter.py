"""Counts the words of each uploaded file."""

import json
import os
from typing import Any
from urllib.parse import unquote_plus

import boto3

s3, events = boto3.client("s3"), boto3.client("events")


def handler(event: dict[str, Any], context: object) -> None:
    for record in event["Records"]:
        upload = s3.get_object(Bucket=record["s3"]["bucket"]["name"], Key=unquote_plus(record["s3"]["object"]["key"]))
        detail = json.dumps({"count": len(upload["Body"].read().split())})
        entry = {"EventBusName": os.environ["BUS"], "Source": "counter", "DetailType": "Counted", "Detail": detail}
        if events.put_events(Entries=[entry])["FailedEntryCount"]:
            raise RuntimeError("failed to put the event")
