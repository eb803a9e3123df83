"""Encrypted data: nothing of it is readable on the disk or in a backup, and without the master key nothing starts."""

import json
import shutil
import subprocess
import tarfile

import boto3
import pytest
from support import operate
from support.aws import receive_all, receive_one, sqs_client
from support.nodes import ROOT, Cluster

SECRET = "a secret that is nobody else's"


@pytest.fixture
def key(tmp_path):
    """A master key, made as the manual says."""
    path = tmp_path / "master.key"
    path.write_text(subprocess.run(["openssl", "rand", "-base64", "32"], capture_output=True, text=True, check=True).stdout)
    return path


@pytest.fixture
def node(tmp_path):
    """One node that has not started."""
    cluster = Cluster(1, tmp_path / "cluster")
    yield cluster.nodes[0]
    cluster.close()


def shows(directory, text):
    """Files below a directory that have a text in clear."""
    files = [path for path in directory.rglob("*") if path.is_file()]
    assert files
    return [path.name for path in files if text.encode() in path.read_bytes()]


def refusal(node):
    """What a node says that does not start."""
    node.launch()
    assert node.process.wait(30) == 1
    return node.log_text().splitlines()[-1]


def test_what_is_stored_opens_with_its_master_key_alone(node, key, tmp_path):
    node.environment["LEVADA_ENCRYPTION_KEY_FILE"] = str(key)
    node.start()
    sqs = sqs_client(node.endpoint)
    url = sqs.create_queue(QueueName="hidden-name")["QueueUrl"]
    sqs.send_message(QueueUrl=url, MessageBody=SECRET)
    backup = tmp_path / "backup"
    operate.levada("backup", backup, endpoint=node.endpoint)
    assert "the data is not encrypted" not in node.log_text() and "is not encrypted" not in node.log_text()
    node.stop()
    for text in (SECRET, "hidden-name"):
        assert not shows(node.data_dir, text) and not shows(backup, text)
    doctor = operate.levada("doctor", "--data", node.data_dir, check=False, environment={"LEVADA_ENCRYPTION_KEY_FILE": str(key)})
    assert "encrypted with the master key" in doctor.stdout and "have checkpoints" in doctor.stdout, doctor.stdout
    node.environment = {}
    assert "LEVADA_ENCRYPTION_KEY_FILE" in refusal(node)
    other = tmp_path / "other.key"
    other.write_text("ab" * 32)
    node.environment = {"LEVADA_ENCRYPTION_KEY_FILE": str(other)}
    assert "encryption.old_key_file" in refusal(node)
    # The new one takes the place of the old.
    node.environment["LEVADA_ENCRYPTION_OLD_KEY_FILE"] = str(key)
    node.start()
    node.stop()
    del node.environment["LEVADA_ENCRYPTION_OLD_KEY_FILE"]
    node.start()
    assert receive_one(sqs_client(node.endpoint), url)["Body"] == SECRET


def test_a_backup_is_restored_elsewhere_with_its_master_key(node, key, tmp_path):
    node.environment["LEVADA_ENCRYPTION_KEY_FILE"] = str(key)
    node.start()
    sqs = sqs_client(node.endpoint)
    url = sqs.create_queue(QueueName="orders")["QueueUrl"]
    sqs.send_message(QueueUrl=url, MessageBody=SECRET)
    backup, elsewhere = tmp_path / "backup", tmp_path / "elsewhere"
    operate.levada("backup", backup, endpoint=node.endpoint)
    node.stop()
    assert "is encrypted with the master key" in operate.refused("restore", backup, "--data", elsewhere)
    assert not elsewhere.exists()
    operate.levada("restore", backup, "--data", elsewhere, environment={"LEVADA_ENCRYPTION_KEY": key.read_text()})
    assert not shows(elsewhere, SECRET)
    shutil.rmtree(node.data_dir)
    elsewhere.rename(node.data_dir)
    node.start()
    assert receive_one(sqs_client(node.endpoint), url)["Body"] == SECRET


def test_a_directory_of_0_1_0_is_encrypted_in_place(node, key):
    with tarfile.open(ROOT / "tests/fixtures/format-1/data.tar.xz") as archive:
        archive.extractall(node.directory, filter="data")
    expected = json.loads((ROOT / "tests/fixtures/format-1/expected.json").read_text())
    text = expected["plain"][0]
    assert shows(node.data_dir, text)
    node.environment["LEVADA_ENCRYPTION_KEY_FILE"] = str(key)
    node.start()
    node.stop()
    assert not shows(node.data_dir, text)
    node.start()
    sqs = sqs_client(node.endpoint)
    url = sqs.get_queue_url(QueueName="plain")["QueueUrl"]
    assert sorted(m["Body"] for m in receive_all(sqs, url, len(expected["plain"]))) == sorted(expected["plain"])


def test_a_master_key_that_is_missing_stops_the_start(node, tmp_path):
    node.environment["LEVADA_ENCRYPTION_KEY_FILE"] = str(tmp_path / "nowhere.key")
    assert "nowhere.key cannot be read" in refusal(node)
    (tmp_path / "short.key").write_text("secret")
    node.environment["LEVADA_ENCRYPTION_KEY_FILE"] = str(tmp_path / "short.key")
    assert "openssl rand -base64 32" in refusal(node)


def test_the_master_key_can_stay_in_a_kms(node, tmp_path):
    """Another Levada is that KMS. Without it the node does not start."""
    with Cluster(1, tmp_path / "kms") as keeper:
        (kms,) = keeper.nodes
        kms_client = boto3.client("kms", endpoint_url=kms.endpoint, region_name="us-east-1", aws_access_key_id="any", aws_secret_access_key="any")
        made = kms_client.create_key()["KeyMetadata"]["KeyId"]
        kms_client.create_alias(AliasName="alias/levada", TargetKeyId=made)
        node.environment |= {
            "LEVADA_ENCRYPTION_KMS_KEY": "alias/levada",
            "LEVADA_ENCRYPTION_KMS_ENDPOINT": kms.endpoint,
            "AWS_ACCESS_KEY_ID": "any",
            "AWS_SECRET_ACCESS_KEY": "any",
            "AWS_REGION": "us-east-1",
        }
        node.start()
        url = sqs_client(node.endpoint).create_queue(QueueName="q")["QueueUrl"]
        sqs_client(node.endpoint).send_message(QueueUrl=url, MessageBody=SECRET)
        node.stop()
        assert not shows(node.data_dir, SECRET)
        kms_client.rotate_key_on_demand(KeyId=made)
        node.start()
        assert receive_one(sqs_client(node.endpoint), url)["Body"] == SECRET
        node.stop()
        kms_client.disable_key(KeyId=made)
        assert "is disabled" in refusal(node)
    assert "request to " in refusal(node)
