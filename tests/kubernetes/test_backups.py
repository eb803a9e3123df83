"""Backups by the chart's CronJob: from a pod that is no node, let in by a secret, the last ones kept."""

import http.client
import json

import pytest
from support.nodes import ROOT
from support.operate import levada
from support.pods import job
from support.pods.api_server import ApiServer
from support.pods.isolated import HERE
from support.pods.stateful_set import StatefulSet, eventually
from support.sqs import Client

MANIFESTS = ROOT / "cluster-configs" / "kubernetes" / "manifests"
CRON_JOB = MANIFESTS / "backup" / "cronjob.yaml"
TOKEN = "a-token-that-nobody-guesses"
SECRETS = {"levada-backup": {"LEVADA_ADMIN_BACKUP_TOKEN": TOKEN}, "levada-auth": {"LEVADA_AUTH": "open"}}
KEPT = 7


@pytest.fixture(scope="module")
def pods(world, tmp_path_factory):
    """Three pods that know the secret, with a queue."""
    api = ApiServer(HERE)
    made = StatefulSet(world, api, MANIFESTS / "statefulset.yaml", tmp_path_factory.mktemp("pods"), secrets=SECRETS)
    try:
        made.scale(3)
        made.wait_whole()
        client = Client(made.endpoint(0))
        url = client.call("CreateQueue", QueueName="orders")["QueueUrl"]
        client.call("SendMessage", QueueUrl=url, MessageBody="hello")
        client.close()
        yield made
    finally:
        made.close()
        api.close()


def test_the_last_backups_are_kept_and_can_be_restored(pods, tmp_path):
    place = tmp_path / "backups"
    place.mkdir()
    # Older than all that is made now: six nights, and one in which it was cut off.
    for night in range(1, KEPT):
        (place / f"2026010{night}T031700Z").mkdir()
        (place / f"2026010{night}T031700Z" / "manifest.json").write_text("{}")
    (place / "20260107T031700Z").mkdir()

    def made():
        """Two within a second would have one name: the second is refused, and tried again as Kubernetes does."""
        done = job.run(CRON_JOB, pods, place, SECRETS)
        assert done.returncode == 0 or "not empty" in done.stderr, done.stderr
        assert TOKEN not in done.stdout + done.stderr
        return done.returncode == 0

    assert made()
    assert len(list(place.iterdir())) == KEPT + 1, "seven whole ones, and the one that was cut off among them"
    eventually(made)
    names = sorted(path.name for path in place.iterdir())
    assert len(names) == KEPT + 1 and names[0] == "20260102T031700Z", names
    restored = levada("restore", place / names[-1], "--data", tmp_path / "restored")
    assert "1 queues" in restored.stdout


def test_without_the_secret_nobody_comes_in_and_with_it_for_backups_alone(pods, tmp_path):
    for secret in ({}, {"LEVADA_ADMIN_BACKUP_TOKEN": TOKEN[::-1]}):
        done = job.run(CRON_JOB, pods, tmp_path / "none", {"levada-backup": secret})
        assert done.returncode == 1 and "admin operations are accepted only from localhost" in done.stderr
    statuses = {}
    for name in ("backup/begin", "cluster/rebalance", "queues/list", "report"):
        connection = http.client.HTTPConnection(pods.pods[0].address, 4566, timeout=30)
        headers = {"content-type": "application/json", "x-levada-backup-token": TOKEN}
        connection.request("POST", f"/_levada/{name}", json.dumps({}), headers)
        statuses[name] = connection.getresponse().status
        connection.close()
    assert statuses == {"backup/begin": 200, "cluster/rebalance": 403, "queues/list": 403, "report": 403}
