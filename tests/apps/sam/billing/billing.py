"""Sends an invoice for each order."""

import json
import os
from typing import Any

import boto3

sqs = boto3.client("sqs")


def handler(event: dict[str, Any], context: object) -> None:
    for record in event["Records"]:
        order = json.loads(record["body"])
        sqs.send_message(QueueUrl=os.environ["INVOICES_URL"], MessageBody=f"{order['total']} EUR")
