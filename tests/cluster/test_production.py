"""`levada doctor --production` fails a cluster that ignores the checklist, and passes one that follows it."""

import json

from support.backups import back_up, continuous
from support.incidents import secure
from support.keys import client
from support.nodes import Cluster
from support.operate import eventually, levada

TEAM = "444455556666"
# These depend on the machine and on the build.
ENVIRONMENT = "machines,release-build,file-system,disk-latency"


def as_operator(node):
    return {"endpoint": node.endpoint, "environment": {"LEVADA_DATA_DIR": str(node.data_dir)}}


def doctor(node, *flags):
    """The exit code, and the texts of the warnings and problems."""
    done = levada("doctor", "--production", "--json", *flags, **as_operator(node), check=False)
    findings = json.loads(done.stdout)["findings"]
    return done.returncode, [f["text"] for f in findings if f["severity"] in ("warning", "problem")]


def failed_checks(node):
    code, texts = doctor(node, "--skip", ENVIRONMENT)
    assert code == 1, texts
    return {text.split(":")[0] for text in texts}


def test_a_default_node_fails():
    with Cluster(1, partitions=1) as cluster:
        [node] = cluster.nodes
        client(node, "sqs", (TEAM, "any")).create_queue(QueueName="orders")
        assert failed_checks(node) >= {
            *("nodes", "public-url", "buckets", "quotas", "auth", "client-tls", "encryption", "audit-log"),
            *("continuous-backup", "daily-backup", "upgrade-hold", "dead-letters"),
        }


def test_a_cluster_passes_only_if_all_members_and_accounts_do(tmp_path):
    cluster = Cluster(3, partitions=1)
    secure(cluster.nodes, tmp_path / "certs")
    for node in cluster.nodes:
        node.environment |= {
            "LEVADA_AUTH": "enforce",
            # TLS ends at a load balancer.
            "LEVADA_PUBLIC_URL": "https://levada.example.com",
            "LEVADA_S3_BUILT_IN": "true",
            "LEVADA_AUDIT_FILE": str(node.directory / "audit"),
            "LEVADA_UPGRADE_HOLD": "true",
        }
    first, _, last = cluster.nodes
    audit = {"LEVADA_AUDIT_FILE": last.environment.pop("LEVADA_AUDIT_FILE")}
    with cluster:
        key = json.loads(levada("auth", "root-key", "--account", TEAM, "--json", **as_operator(first)).stdout)
        sqs = client(first, "sqs", (key["access_key_id"], key["secret_access_key"]))
        orders, dead = (sqs.create_queue(QueueName=name)["QueueUrl"] for name in ("orders", "dead"))
        assert failed_checks(first) >= {"root-key-file", "audit-log", "quotas", "dead-letters", "continuous-backup", "daily-backup"}
        assert any(text.startswith("machines:") for text in doctor(first)[1])

        last.stop()
        assert any("was not checked: it is not responding" in text for text in doctor(first)[1])
        last.environment |= audit
        last.start()
        for node in cluster.nodes:
            (node.data_dir / "root-key").unlink(missing_ok=True)
        levada("quotas", "set", "default", "--stored-bytes", "1GiB", **as_operator(first))
        redrive = {"deadLetterTargetArn": f"arn:aws:sqs:us-east-1:{TEAM}:dead", "maxReceiveCount": 3}
        sqs.set_queue_attributes(QueueUrl=orders, Attributes={"RedrivePolicy": json.dumps(redrive)})
        environment = as_operator(first)["environment"]
        back_up(first, tmp_path / "daily", environment=environment)
        with continuous(first, tmp_path / "continuous", tmp_path / "log", environment=environment):
            eventually(lambda: doctor(first, "--skip", ENVIRONMENT) == (0, []), said=lambda: doctor(first, "--skip", ENVIRONMENT))
            sqs.send_message(QueueUrl=dead, MessageBody="failed")
            code, texts = doctor(first, "--skip", ENVIRONMENT)
            assert code != 0 and any(text.startswith(f"account {TEAM}: 1 dead letter from orders") for text in texts), texts
