"""The commands of the Serverless Framework guide."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from support.deployment_tools import GUIDE, OFFLINE, hosting_node
from support.hosted import log_messages
from support.keys import client
from support.programs import eventually

HERE = Path(__file__).parent
_, SECTION = GUIDE.read_text().split("\n## Serverless Framework\n")
SETUP, DEPLOY, REMOVE = re.findall(r"^```sh\n(.*?)^```$", SECTION, re.M | re.S)


def test_deploy_update_and_remove(tmp_path):
    def run(command):
        environment = OFFLINE | {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "SLS_TELEMETRY_DISABLED": "1"}
        script = SETUP.replace("http://127.0.0.1:4566", node.endpoint) + command
        subprocess.run(["bash", "-euc", script], cwd=app, env=environment, check=True)

    def expect(line):
        client(node, "sqs").send_message(QueueUrl="orders", MessageBody="17")
        eventually(lambda: line in "".join(log_messages(client(node, "logs"), "/aws/lambda/shop-dev-orders")))

    app = shutil.copytree(HERE, tmp_path / "app", ignore=shutil.ignore_patterns("node_modules"))
    (app / "node_modules").symlink_to(HERE / "node_modules")
    with hosting_node("open") as node:
        run(DEPLOY)
        expect("received 17")
        (app / "orders.js").write_text((HERE / "orders.js").read_text().replace("received", "shipped"))
        run(DEPLOY)
        expect("shipped 17")
        run(REMOVE)
        assert client(node, "cloudformation").describe_stacks()["Stacks"] == []
        assert client(node, "s3").list_buckets()["Buckets"] == []
