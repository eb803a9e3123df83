"""Taskiq with Levada as its broker: `taskiq worker tasks:broker` works, `python tasks.py NUMBER...` orders.

The queue is made before: `aws sqs create-queue --queue-name invoices`.
"""

import asyncio
import logging
import os
import sys
from pathlib import Path

from taskiq import SimpleRetryMiddleware
from taskiq_aio_sqs import SQSBroker

# Taskiq does not configure logging in workers that a fork server starts, which is the default since Python 3.14.
logging.basicConfig(level=logging.INFO)

broker = SQSBroker(
    "invoices",
    endpoint_url=os.environ.get("AWS_ENDPOINT_URL", "http://127.0.0.1:4566"),
    aws_access_key_id="any",
    aws_secret_access_key="any",
    # What a killed worker had begun is done by another one after so many seconds.
    visibility_timeout=int(os.environ.get("VISIBILITY_TIMEOUT", "30")),
    # A task that takes longer keeps its message by this.
    enable_heartbeat=True,
).with_middlewares(SimpleRetryMiddleware(default_retry_count=5))

INVOICES = Path(os.environ.get("INVOICES", "."))


@broker.task(retry_on_error=True)
def write_invoice(order: str) -> None:
    """Writes an invoice, and is tried again if that fails."""
    print(f"invoice {order}")
    (INVOICES / f"{order}.txt").write_text(f"Order {order}: thank you.\n")


async def ask(orders: list[str]) -> None:
    """Asks for invoices."""
    await broker.startup()
    for order in orders:
        await write_invoice.kiq(order)
    await broker.shutdown()


if __name__ == "__main__":
    asyncio.run(ask(sys.argv[1:]))
