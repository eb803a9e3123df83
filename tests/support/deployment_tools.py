"""Runs the commands of the SAM and CDK guide against a node."""

import json
import os
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from support.backups import small_cluster
from support.guarded import User, may
from support.hosted import FunctionHost
from support.keys import ROOT
from support.nodes import Cluster, Node

GUIDE = Path(__file__).resolve().parents[2] / "docs/guides/sam-and-cdk.md"
TIMEOUT_S = 900
OFFLINE = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "CDK_DISABLE_CLI_TELEMETRY": "true",
    "CDK_DISABLE_VERSION_CHECK": "true",
    "SAM_CLI_TELEMETRY": "0",
}


@contextmanager
def hosting_node(auth: str) -> Iterator[Node]:
    """A node that runs uploaded functions."""
    if auth == "open":
        with small_cluster(1, {"LEVADA_RUN_FUNCTIONS": "true", "LEVADA_DOWNLOAD_SDKS": "false"}) as cluster:
            yield cluster.nodes[0]
        return
    cluster = Cluster(1, tls=True, partitions=4)
    (node,) = cluster.nodes
    node.environment |= {"LEVADA_AUTH": auth, "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    with cluster, FunctionHost(node.directory, [node.https_endpoint], key=ROOT, AWS_CA_BUNDLE=str(node.certificate)):
        yield node


def run_documented(prefix: str, node: Node, directory: Path) -> None:
    """Runs the guide's command that starts with `prefix`, with an empty home directory."""
    setup, https_setup, *commands = re.findall(r"^```sh\n(.*?)^```$", GUIDE.read_text(), re.MULTILINE | re.DOTALL)
    (command,) = (command for command in commands if command.startswith(prefix))
    home = node.directory / "home"
    (home / ".aws-sam").mkdir(parents=True, exist_ok=True)
    # SAM has no setting that disables its check for a newer version.
    (home / ".aws-sam/metadata.json").write_text(json.dumps({"lastVersionCheck": time.time()}))
    environment = OFFLINE | {
        "HOME": str(home),
        "PATH": f"{directory}/node_modules/.bin:{os.environ['PATH']}",
        "SAM_CLI_POLL_DELAY": "1",
    }
    # A request for any other host fails at the node instead of leaving the machine.
    environment |= {"https_proxy": node.endpoint, "http_proxy": node.endpoint, "no_proxy": "127.0.0.1"}
    if node.environment.get("LEVADA_AUTH") == "enforce":
        # Once the account is bootstrapped, the CDK needs only the roles of the bootstrap stack.
        uses_roles = prefix in ("cdk deploy", "cdk destroy")
        key = User(node, may("sts:AssumeRole", on="arn:aws:iam::*:role/cdk-*") if uses_roles else may("*")).key
        https_setup = https_setup.replace("$PWD/levada-data", str(node.data_dir))
        setup += https_setup.replace("https://127.0.0.1:4443", node.https_endpoint)
        setup += f"export AWS_ACCESS_KEY_ID={key[0]} AWS_SECRET_ACCESS_KEY={key[1]}\n"
    script = setup.replace("http://127.0.0.1:4566", node.endpoint) + command
    done = subprocess.run(
        ["bash", "-euc", script], cwd=directory, env=environment, capture_output=True, text=True, timeout=TIMEOUT_S
    )
    print(done.stdout, done.stderr)
    assert done.returncode == 0, node.log_tail()
