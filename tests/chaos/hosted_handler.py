"""The uploaded function of `hosted.py`. It appends the id of each record to the file `$HANDLED`."""

import os
import time
from pathlib import Path
from typing import Any

from handler import payloads

GENERATION = int(Path(__file__).with_name("generation").read_text())
HANDLED = Path(os.environ["HANDLED"])
# Lets a fault interrupt the invocation before its records are handled.
WORK_S = 0.03


def handle(event: dict[str, Any], _context: object) -> None:
    HANDLED.with_suffix(".started").touch()
    time.sleep(WORK_S)
    if event.get("fail"):
        raise RuntimeError("this event must return through the dead-letter queue")
    for payload in payloads(event):
        if payload["generation"] > GENERATION:
            with HANDLED.with_suffix(".stale").open("a") as stale:
                stale.write(f"{payload['id']} ran on code {GENERATION} after update {payload['generation']}\n")
        with HANDLED.open("a") as handled:
            handled.write(f"{payload['id']}\n")
