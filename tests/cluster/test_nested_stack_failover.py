"""Nested stacks survive the loss of the node that deploys them, and a restore."""

import json

import pytest
from support.aws import receive_one
from support.backups import back_up, restored, small_cluster
from support.keys import client
from support.programs import eventually
from support.stacks import delete, deploy, nested, queue, template, wait

CHILDREN, QUEUES = 3, 40


def tree(node, prefix, **others):
    def child(number):
        chain = {f"Q{n}": queue(QueueName=f"{prefix}-{number}-{n}") | {"DependsOn": [f"Q{n - 1}"][:n]} for n in range(QUEUES)}
        return nested(client(node, "s3"), "templates", template(**chain))

    children = {f"Child{number}": child(number) for number in range(CHILDREN)}
    return template(**children, **{name: other | {"DependsOn": list(children)} for name, other in others.items()})


def count(node, prefix):
    return len(client(node, "sqs").list_queues(QueueNamePrefix=prefix).get("QueueUrls", []))


@pytest.mark.slow
def test_another_node_rolls_the_tree_back_without_losing_messages(tmp_path):
    with small_cluster(3) as cluster:
        first, second, _ = cluster.nodes
        stacks = client(first, "cloudformation")
        client(first, "s3").create_bucket(Bucket="templates")
        deploy(stacks, "app", tree(first, "old"))
        client(first, "sqs").send_message(QueueUrl="old-0-0", MessageBody="retained")
        stacks.update_stack(StackName="app", TemplateBody=json.dumps(tree(first, "new", Bad=queue(DelaySeconds=99_999))))
        eventually(lambda: count(second, "new"))
        first.kill()
        assert wait(client(second, "cloudformation"), "app")["StackStatus"] == "UPDATE_ROLLBACK_COMPLETE"
        assert (count(second, "old"), count(second, "new")) == (CHILDREN * QUEUES, 0)
        first.start()
        back_up(second, tmp_path / "backup")
    with restored(tmp_path / "backup") as node:
        assert receive_one(client(node, "sqs"), "old-0-0")["Body"] == "retained"
        deploy(client(node, "cloudformation"), "app", tree(node, "next"))
        assert (count(node, "old"), count(node, "next")) == (0, CHILDREN * QUEUES)
        delete(client(node, "cloudformation"), "app")
        assert count(node, "") == 0
