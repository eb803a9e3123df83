"""The commands of docs/services/cloudwatch.md: a queue fills, workers come; it is empty, and they go."""

import os
import re
import subprocess
from pathlib import Path

from support.nodes import free_ports
from support.programs import eventually

# As the page defines it at its beginning, for another port.
AWS = 'aws() { command aws --endpoint-url "$ENDPOINT" "$@"; }\n'
PAGE = Path(__file__).resolve().parents[3] / "docs/services/cloudwatch.md"
# The alarm has the figures of a whole minute, and is looked at within seconds of its end.
MINUTES_S = 180


def test_workers_come_and_go_with_the_queue(node, sqs, start):
    section = PAGE.read_text().split("## Scaling workers")[1].split("\n## ")[0]
    run, commands = re.findall(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)
    (port,) = free_ports(1)
    assert run == "python fleet.py 9000 3 python worker.py\n"
    keys = dict.fromkeys(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), "any") | {"AWS_DEFAULT_REGION": "us-east-1"}
    fleet = start("python", "fleet.py", str(port), "3", "python", "worker.py", **keys)
    commands = AWS + commands.replace("127.0.0.1:9000", f"127.0.0.1:{port}")
    subprocess.run(["bash", "-ec", commands], check=True, env=os.environ | keys | {"ENDPOINT": node.endpoint})
    queue = sqs.get_queue_url(QueueName="parcels")["QueueUrl"]
    for parcel in range(20):
        sqs.send_message(QueueUrl=queue, MessageBody=f"parcel {parcel}")
    eventually(lambda: "3 workers" in fleet.log(), MINUTES_S)
    eventually(lambda: fleet.log().count("packed") == 20)
    eventually(lambda: fleet.log().rfind("0 workers") > fleet.log().find("3 workers"), MINUTES_S)
