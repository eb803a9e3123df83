"""KMS's keys whose material comes from elsewhere, and those of several regions. Words of refusals are those recorded of AWS."""

import os
import time

import pytest
from botocore.client import BaseClient
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from support.aws import client, refused
from support.kms import FOR_EVER, wrapped


@pytest.fixture
def kms(endpoint: str) -> BaseClient:
    return client("kms", endpoint)


def test_material_from_elsewhere(kms: BaseClient) -> None:
    made = kms.create_key(Origin="EXTERNAL")["KeyMetadata"]
    key = made["KeyId"]
    assert (made["KeyState"], made["Enabled"], made["Origin"]) == ("PendingImport", False, "EXTERNAL")
    pending = f"{made['Arn']} is pending import."
    with refused("KMSInvalidStateException", pending):
        kms.encrypt(KeyId=key, Plaintext=b"x")
    material = os.urandom(32)
    sent = wrapped(kms, key, material)
    with refused("ValidationException", "A validTo date must be set if the ExpirationModel is KEY_MATERIAL_EXPIRES"):
        kms.import_key_material(**sent)
    kms.import_key_material(**sent, ExpirationModel=FOR_EVER)
    told = kms.describe_key(KeyId=key)["KeyMetadata"]
    assert (told["KeyState"], told["ExpirationModel"]) == ("Enabled", FOR_EVER)
    sealed = kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
    kms.delete_imported_key_material(KeyId=key)
    with refused("KMSInvalidStateException", pending):
        kms.decrypt(CiphertextBlob=sealed)
    # Only the same material opens what it has encrypted.
    with refused("IncorrectKeyMaterialException"):
        kms.import_key_material(**wrapped(kms, key, os.urandom(32)), ExpirationModel=FOR_EVER)
    kms.import_key_material(**wrapped(kms, key, material), ValidTo=time.time() + 600)
    assert kms.decrypt(CiphertextBlob=sealed)["Plaintext"] == b"x"
    with refused("InvalidCiphertextException"):
        kms.import_key_material(**(sent | {"EncryptedKeyMaterial": b"x" * 300}), ExpirationModel=FOR_EVER)
    with refused("InvalidImportTokenException"):
        kms.import_key_material(**(sent | {"ImportToken": b"x" * 300}), ExpirationModel=FOR_EVER)


def test_new_material_does_not_extend_older_material(kms: BaseClient) -> None:
    key, valid_to = kms.create_key(Origin="EXTERNAL")["KeyMetadata"]["KeyId"], int(time.time()) + 600
    kms.import_key_material(**wrapped(kms, key, os.urandom(32)), ValidTo=valid_to)
    new = wrapped(kms, key, os.urandom(32))
    kms.import_key_material(**new, ExpirationModel=FOR_EVER, ImportType="NEW_KEY_MATERIAL")
    assert kms.describe_key(KeyId=key)["KeyMetadata"]["ValidTo"].timestamp() == valid_to
    kms.rotate_key_on_demand(KeyId=key)
    assert kms.describe_key(KeyId=key)["KeyMetadata"]["ExpirationModel"] == FOR_EVER
    materials = kms.list_key_rotations(KeyId=key, IncludeKeyMaterial="ALL_KEY_MATERIAL")["Rotations"]
    assert sorted(each["ExpirationModel"] for each in materials) == [FOR_EVER, "KEY_MATERIAL_EXPIRES"]


def test_a_private_key_from_elsewhere(kms: BaseClient) -> None:
    mine = rsa.generate_private_key(65_537, 2048)
    form = (serialization.Encoding.DER, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    key = kms.create_key(Origin="EXTERNAL", KeySpec="RSA_2048", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]
    kms.import_key_material(**wrapped(kms, key, mine.private_bytes(*form)), ExpirationModel=FOR_EVER)
    signature = kms.sign(KeyId=key, Message=b"x", SigningAlgorithm="RSASSA_PKCS1_V1_5_SHA_256")["Signature"]
    mine.public_key().verify(signature, b"x", padding.PKCS1v15(), hashes.SHA256())


def test_a_key_of_two_regions(kms: BaseClient, endpoint: str) -> None:
    made = kms.create_key(MultiRegion=True, Description="shared")["KeyMetadata"]
    key, there = made["KeyId"], client("kms", endpoint, region="eu-west-1")
    assert key.startswith("mrk-") and made["MultiRegionConfiguration"]["MultiRegionKeyType"] == "PRIMARY"
    sealed = kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
    with refused("NotFoundException", f"Key '{made['Arn'].replace('us-east-1', 'eu-west-1')}' does not exist"):
        there.describe_key(KeyId=key)
    kms.replicate_key(KeyId=key, ReplicaRegion="eu-west-1")
    told = there.describe_key(KeyId=key)["KeyMetadata"]["MultiRegionConfiguration"]
    assert told["MultiRegionKeyType"] == "REPLICA" and [replica["Region"] for replica in told["ReplicaKeys"]] == ["eu-west-1"]
    assert there.decrypt(CiphertextBlob=sealed)["Plaintext"] == b"x"
    kms.rotate_key_on_demand(KeyId=key)
    assert there.decrypt(CiphertextBlob=kms.encrypt(KeyId=key, Plaintext=b"y")["CiphertextBlob"])["Plaintext"] == b"y"
    with refused("UnsupportedOperationException", "is not a multi-region primary key."):
        there.replicate_key(KeyId=key, ReplicaRegion="eu-west-2")
    with refused("KMSInvalidStateException", "has a replica in eu-west-1"):
        kms.schedule_key_deletion(KeyId=key)
    there.schedule_key_deletion(KeyId=key)
    kms.schedule_key_deletion(KeyId=key)
