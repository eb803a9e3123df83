"""KMS by boto3: keys, aliases, rotation, policies, and what was encrypted under them. Words of refusals are those recorded of AWS."""

import json
import uuid

import pytest
from support import boto
from support.aws import refused
from support.nodes import Cluster

ROOT = ("AKIAROOTROOTROOTROOT", "s" * 40)
ACCOUNT = "000000000000"


@pytest.fixture(scope="module")
def nodes():
    """Two of three nodes are asked in turn: what one has made the others use."""
    cluster = Cluster(3, partitions=6)
    for node in cluster.nodes:
        node.environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    with cluster:
        yield cluster.nodes


def client(node, service="kms", key=ROOT, region="us-east-1"):
    """A boto3 client of one node that tries once."""
    return boto.client(service, node.endpoint, *key, region=region)


@pytest.fixture(scope="module")
def kms(nodes):
    return client(nodes[0])


@pytest.fixture
def key(kms):
    """A new key's metadata."""
    return kms.create_key(Description="of a test", Tags=[{"TagKey": "team", "TagValue": "sales"}])["KeyMetadata"]


def test_a_key_says_what_aws_says_of_one(nodes, kms, key):
    arn = f"arn:aws:kms:us-east-1:{ACCOUNT}:key/{key['KeyId']}"
    assert key["Arn"] == arn and len(key["CurrentKeyMaterialId"]) == 64
    told = {name: key[name] for name in ("AWSAccountId", "Description", "Enabled", "KeyManager", "KeySpec", "KeyState", "KeyUsage", "MultiRegion", "Origin")}
    assert told == {
        "AWSAccountId": ACCOUNT, "Description": "of a test", "Enabled": True, "KeyManager": "CUSTOMER", "KeySpec": "SYMMETRIC_DEFAULT",
        "KeyState": "Enabled", "KeyUsage": "ENCRYPT_DECRYPT", "MultiRegion": False, "Origin": "AWS_KMS",
    }
    assert kms.describe_key(KeyId=arn)["KeyMetadata"] == key
    assert kms.list_resource_tags(KeyId=key["KeyId"])["Tags"] == [{"TagKey": "team", "TagValue": "sales"}]
    assert key["KeyId"] in {listed["KeyId"] for page in kms.get_paginator("list_keys").paginate(PaginationConfig={"PageSize": 2}) for listed in page["Keys"]}
    nobody = str(uuid.uuid4())
    with refused("NotFoundException", f"Key 'arn:aws:kms:us-east-1:{ACCOUNT}:key/{nobody}' does not exist"):
        kms.describe_key(KeyId=nobody)
    with refused("NotFoundException", "does not exist"):
        client(nodes[0], region="eu-west-1").describe_key(KeyId=key["KeyId"])


def test_what_one_node_encrypts_another_decrypts(nodes, kms, key):
    context = {"tenant": "a", "über": "b.c"}
    sealed = kms.encrypt(KeyId=key["KeyId"], Plaintext=b"hello", EncryptionContext=context)
    assert sealed["KeyId"] == key["Arn"] and b"hello" not in sealed["CiphertextBlob"]
    other = client(nodes[1])
    opened = other.decrypt(CiphertextBlob=sealed["CiphertextBlob"], EncryptionContext=context)
    assert (opened["Plaintext"], opened["KeyId"]) == (b"hello", key["Arn"])
    for blob, more in ((sealed["CiphertextBlob"], {}), (b"\x01" + b"x" * 80, context), (b"short", context)):
        with refused("InvalidCiphertextException"):
            other.decrypt(CiphertextBlob=blob, EncryptionContext=more)
    second = kms.create_key()["KeyMetadata"]["KeyId"]
    with refused("IncorrectKeyException", "The key ID in the request does not identify a CMK that can perform this operation."):
        kms.decrypt(CiphertextBlob=sealed["CiphertextBlob"], EncryptionContext=context, KeyId=second)
    moved = kms.re_encrypt(CiphertextBlob=sealed["CiphertextBlob"], SourceEncryptionContext=context, DestinationKeyId=second)
    assert moved["SourceKeyId"] == key["Arn"]
    assert kms.decrypt(CiphertextBlob=moved["CiphertextBlob"])["Plaintext"] == b"hello"
    with refused("ValidationException", "Value at 'plaintext' failed to satisfy constraint: Member must have length less than or equal to 4096"):
        kms.encrypt(KeyId=key["KeyId"], Plaintext=b"x" * 4097)


def test_data_keys_and_random_bytes(kms, key):
    made = kms.generate_data_key(KeyId=key["KeyId"], KeySpec="AES_256")
    assert len(made["Plaintext"]) == 32
    assert kms.decrypt(CiphertextBlob=made["CiphertextBlob"])["Plaintext"] == made["Plaintext"]
    hidden = kms.generate_data_key_without_plaintext(KeyId=key["KeyId"], NumberOfBytes=64)
    assert "Plaintext" not in hidden and len(kms.decrypt(CiphertextBlob=hidden["CiphertextBlob"])["Plaintext"]) == 64
    assert len(kms.generate_random(NumberOfBytes=1024)["Plaintext"]) == 1024
    with refused("ValidationException", "NumberOfBytes is required."):
        kms.generate_random()
    with refused("DryRunOperationException", "The request would have succeeded, but the DryRun option is set."):
        kms.generate_data_key(KeyId=key["KeyId"], KeySpec="AES_256", DryRun=True)


def test_rotation_keeps_what_was_encrypted_before(kms, key):
    name = key["KeyId"]
    before = kms.encrypt(KeyId=name, Plaintext=b"old")["CiphertextBlob"]
    assert kms.get_key_rotation_status(KeyId=name)["KeyRotationEnabled"] is False
    kms.enable_key_rotation(KeyId=name, RotationPeriodInDays=90)
    assert kms.get_key_rotation_status(KeyId=name)["RotationPeriodInDays"] == 90
    kms.rotate_key_on_demand(KeyId=name)
    assert kms.describe_key(KeyId=name)["KeyMetadata"]["CurrentKeyMaterialId"] != key["CurrentKeyMaterialId"]
    assert [rotation["RotationType"] for rotation in kms.list_key_rotations(KeyId=name)["Rotations"]] == ["ON_DEMAND"]
    assert kms.decrypt(CiphertextBlob=before)["KeyMaterialId"] == key["CurrentKeyMaterialId"]


def test_aliases(kms, key):
    name = f"alias/{uuid.uuid4().hex}"
    with refused("ValidationException", 'Alias must start with the prefix "alias/"'):
        kms.create_alias(AliasName="mine", TargetKeyId=key["KeyId"])
    kms.create_alias(AliasName=name, TargetKeyId=key["KeyId"])
    with refused("AlreadyExistsException", f"An alias with the name arn:aws:kms:us-east-1:{ACCOUNT}:{name} already exists"):
        kms.create_alias(AliasName=name, TargetKeyId=key["KeyId"])
    assert kms.describe_key(KeyId=f"arn:aws:kms:us-east-1:{ACCOUNT}:{name}")["KeyMetadata"]["KeyId"] == key["KeyId"]
    second = kms.create_key()["KeyMetadata"]["KeyId"]
    kms.update_alias(AliasName=name, TargetKeyId=second)
    assert [alias["AliasName"] for alias in kms.list_aliases(KeyId=second)["Aliases"]] == [name]
    kms.delete_alias(AliasName=name)
    with refused("NotFoundException", f"Alias arn:aws:kms:us-east-1:{ACCOUNT}:{name} is not found."):
        kms.encrypt(KeyId=name, Plaintext=b"x")
    assert kms.describe_key(KeyId="alias/aws/sqs")["KeyMetadata"]["KeyManager"] == "AWS"


def test_a_key_that_is_off_or_going_does_nothing(kms, key):
    name, arn = key["KeyId"], key["Arn"]
    sealed = kms.encrypt(KeyId=name, Plaintext=b"x")["CiphertextBlob"]
    kms.disable_key(KeyId=name)
    with refused("DisabledException", f"{arn} is disabled."):
        kms.decrypt(CiphertextBlob=sealed)
    kms.enable_key(KeyId=name)
    going = kms.schedule_key_deletion(KeyId=name, PendingWindowInDays=7)
    assert (going["KeyId"], going["KeyState"]) == (arn, "PendingDeletion")
    with refused("KMSInvalidStateException", f"{arn} is pending deletion."):
        kms.encrypt(KeyId=name, Plaintext=b"x")
    kms.cancel_key_deletion(KeyId=name)
    assert kms.describe_key(KeyId=name)["KeyMetadata"]["KeyState"] == "Disabled"


def test_tags_are_checked(kms, key):
    for tags, message in (([("aws:x", "1")], "Tags beginning with aws: are reserved"), ([("a", "1"), ("a", "2")], "Duplicate tag keys")):
        with refused("TagException", message):
            kms.tag_resource(KeyId=key["KeyId"], Tags=[{"TagKey": name, "TagValue": value} for name, value in tags])
    kms.untag_resource(KeyId=key["KeyId"], TagKeys=["team"])
    assert kms.list_resource_tags(KeyId=key["KeyId"])["Tags"] == []


def test_a_users_policy_counts_if_the_keys_policy_lets_it(nodes, kms, key):
    iam = client(nodes[0], "iam")
    name = f"ada-{uuid.uuid4().hex[:8]}"
    iam.create_user(UserName=name)
    made = iam.create_access_key(UserName=name)["AccessKey"]
    hers = client(nodes[2], key=(made["AccessKeyId"], made["SecretAccessKey"]))
    with refused("AccessDeniedException", f"is not authorized to perform: kms:Encrypt on resource: {key['Arn']}"):
        hers.encrypt(KeyId=key["KeyId"], Plaintext=b"x")
    statement = {"Effect": "Allow", "Action": "kms:Encrypt", "Resource": key["Arn"]}
    iam.put_user_policy(UserName=name, PolicyName="p", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    sealed = hers.encrypt(KeyId=key["KeyId"], Plaintext=b"x")["CiphertextBlob"]
    with refused("AccessDeniedException", "kms:Decrypt"):
        hers.decrypt(CiphertextBlob=sealed)
    # A policy that names only one user keeps the others out, whatever their own say.
    only_root = json.loads(kms.get_key_policy(KeyId=key["KeyId"])["Policy"])
    only_root["Statement"][0] |= {"Action": ["kms:PutKeyPolicy", "kms:GetKeyPolicy", "kms:Decrypt"]}
    kms.put_key_policy(KeyId=key["KeyId"], Policy=json.dumps(only_root))
    with refused("AccessDeniedException", "no resource-based policy allows"):
        hers.encrypt(KeyId=key["KeyId"], Plaintext=b"x")
    with refused("MalformedPolicyDocumentException", "will not allow you to update the key policy in the future"):
        kms.put_key_policy(KeyId=key["KeyId"], Policy='{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "kms:Encrypt", "Resource": "*"}]}')
