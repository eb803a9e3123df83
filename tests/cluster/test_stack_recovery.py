"""Stacks under enforced authentication, crashes and restores."""

import json

import pytest
from support.aws import eventually, refused
from support.backups import back_up, restored, small_cluster
from support.guarded import KEYS, User, denied, may
from support.hosted import execution_role
from support.keys import ROOT, client
from support.stacks import delete, deploy, physical_ids, queue, reasons, template, wait

ENFORCE = {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
CHAIN_LENGTH = 30


def queues(node):
    return set(client(node, "sqs").list_queues().get("QueueUrls", []))


def test_a_stack_acts_as_its_caller_or_role(tmp_path):
    audit = tmp_path / "audit.log"
    with small_cluster(1, ENFORCE | {"LEVADA_AUDIT_FILE": str(audit)}) as cluster:
        (node,) = cluster.nodes
        user = User(node, may("cloudformation:*", on="arn:aws:cloudformation:*:*:stack/own-*/*"))
        cfn, iam, body = user("cloudformation"), client(node, "iam"), template(Queue=queue())
        with denied("cloudformation:CreateStack"):
            deploy(cfn, "other", body)
        deploy(cfn, "own-denied", body, "ROLLBACK_COMPLETE")
        assert "sqs:createqueue" in reasons(cfn, "own-denied").lower()

        role = execution_role(iam, "AmazonSQSFullAccess", service="cloudformation.amazonaws.com")
        with denied("iam:PassRole"):
            deploy(cfn, "own-role", body, RoleARN=role)
        user.grant(may("iam:PassRole"))
        with refused("ValidationError", "is invalid or cannot be assumed"):
            deploy(cfn, "own-role", body, RoleARN=execution_role(iam))
        deploy(cfn, "own-role", body, RoleARN=role)
        delete(cfn, "own-role")

        user.grant(may("sqs:CreateQueue"))
        deploy(cfn, "own-user", body)
        deploy(cfn, "own-user", template(Queue=queue(DelaySeconds=1)), "UPDATE_ROLLBACK_COMPLETE")
        delete(cfn, "own-user", "DELETE_FAILED")
        assert len(queues(node)) == 1

    records = [record for record in map(json.loads, audit.read_text().splitlines()) if record["eventName"] == "CreateQueue"]
    assert [(record["userIdentity"]["type"], "errorCode" in record) for record in records] == [("IAMUser", True), ("AssumedRole", False), ("IAMUser", False)]
    assert {record["userAgent"] for record in records} == {"cloudformation.amazonaws.com"}


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_a_deployment_survives_a_crash_and_a_restore(size, tmp_path):
    """One node resumes after its restart. Of three nodes, another one takes over."""
    chain = {f"Q{n}": queue() | {"DependsOn": [f"Q{n - 1}"] if n else []} for n in range(CHAIN_LENGTH)}
    with small_cluster(size, ENFORCE) as cluster:
        owner, survivor = cluster.nodes[0], cluster.nodes[-1]
        user, sqs = User(owner, may("cloudformation:*"), may("sqs:*")), client(owner, "sqs")
        user("cloudformation").create_stack(StackName="chain", TemplateBody=json.dumps(template(**chain)))
        eventually(lambda: sqs.list_queues().get("QueueUrls"), 60, 0.002)
        owner.kill()
        if size == 1:
            owner.start()
        cfn = client(survivor, "cloudformation")
        assert wait(cfn, "chain")["StackStatus"] == "CREATE_COMPLETE"
        assert len(queues(survivor)) == len(set(physical_ids(cfn, "chain").values())) == CHAIN_LENGTH
        back_up(survivor, tmp_path / "backup", environment=KEYS)
    with restored(tmp_path / "backup", environment=ENFORCE) as node:
        delete(client(node, "cloudformation"), "chain")
        assert not queues(node)
