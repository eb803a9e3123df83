"""Each main.tf is applied, found unchanged, changed and destroyed."""

import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.nodes import Cluster, Node
from support.remotes import remote_config
from support.terraform import Terraform

HERE = Path(__file__).parent


@pytest.fixture
def node() -> Iterator[Node]:
    with Cluster(1, partitions=2) as central, Cluster(1, extra_config=remote_config("central", central.endpoints[0])) as edge:
        yield edge.nodes[0]


def test_what_an_application_needs(node: Node, tmp_path: Path) -> None:
    configuration = (HERE / "main.tf").read_text().replace("http://127.0.0.1:4566", node.endpoint)
    (tmp_path / "main.tf").write_text(configuration)
    with zipfile.ZipFile(tmp_path / "app.zip", "w") as code:
        code.writestr("app.py", "def handler(event, context): return event")
    terraform = Terraform(tmp_path)
    terraform.does("init")
    terraform.does("apply", "-auto-approve")
    # 2 would say that something differs from what was asked for.
    terraform.does("plan", "-detailed-exitcode")
    # A function that has changed is published anew, and the alias moves to it.
    (tmp_path / "main.tf").write_text(configuration.replace('STAGE = "test"', 'STAGE = "live"'))
    terraform.does("apply", "-auto-approve")
    terraform.does("plan", "-detailed-exitcode")
    assert 'function_version = "2"' in " ".join(terraform.run("state", "show", "aws_lambda_alias.live")[1].split())
    terraform.does("destroy", "-auto-approve")


@pytest.mark.parametrize("module", ["buckets", "identities", "pipes"])
def test_a_module_is_applied_changed_and_destroyed(node: Node, tmp_path: Path, module: str) -> None:
    configuration = (HERE / module / "main.tf").read_text().replace("http://127.0.0.1:4566", node.endpoint)
    (tmp_path / "main.tf").write_text(configuration)
    terraform = Terraform(tmp_path)
    terraform.does("init")
    for stage in ("test", "live"):
        terraform.does("apply", "-auto-approve", f"-var=stage={stage}")
        terraform.does("plan", "-detailed-exitcode", f"-var=stage={stage}")
    terraform.does("destroy", "-auto-approve")
