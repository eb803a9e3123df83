"""The last release and this build read each other's keys, aliases, grants, ciphertexts and import tokens."""

import os

from support.aws import client
from support.guarded import ROLE, fresh
from support.kms import FOR_EVER, wrapped

CONTEXT = {"a.b": "é", "empty": "", "1": "one", "Case": "A", "case": "a", "member": "m"}
SIGNED = {"Message": b"x", "SigningAlgorithm": "ECDSA_SHA_256"}


def snapshot(kms):
    responses = [kms.list_keys(), kms.list_aliases()]
    reads = [kms.describe_key, kms.get_key_policy, kms.get_key_rotation_status, kms.list_grants, kms.list_resource_tags]
    responses += [read(KeyId=key["KeyId"]) for key in responses[0]["Keys"] for read in reads]
    return [response | {"ResponseMetadata": None} for response in responses]


def check_rows_survive(kms, restart):
    requests = [{"MultiRegion": True}, {"KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"}, {"Origin": "EXTERNAL"}, {}]
    key, signer, external, deleted = (kms.create_key(**request)["KeyMetadata"]["KeyId"] for request in requests)
    blob = kms.encrypt(KeyId=key, Plaintext=b"x", EncryptionContext=CONTEXT)["CiphertextBlob"]
    kms.replicate_key(KeyId=key, ReplicaRegion="eu-west-1")
    kms.enable_key_rotation(KeyId=key)
    kms.rotate_key_on_demand(KeyId=key)
    kms.create_alias(AliasName=f"alias/{fresh()}", TargetKeyId=key)
    constraints = {"EncryptionContextEquals": CONTEXT}
    kms.create_grant(KeyId=key, GranteePrincipal=ROLE, RetiringPrincipal=ROLE, Operations=["Decrypt"], Constraints=constraints)
    kms.schedule_key_deletion(KeyId=deleted)
    signature = kms.sign(KeyId=signer, **SIGNED)["Signature"]
    material, before = wrapped(kms, external, os.urandom(32)), snapshot(kms)
    restart()
    assert snapshot(kms) == before
    assert kms.decrypt(CiphertextBlob=blob, EncryptionContext=CONTEXT)["Plaintext"] == b"x"
    assert kms.verify(KeyId=signer, Signature=signature, **SIGNED)["SignatureValid"]
    assert [entry["RotationType"] for entry in kms.list_key_rotations(KeyId=key)["Rotations"]] == ["ON_DEMAND"]
    kms.import_key_material(**material, ExpirationModel=FOR_EVER)


def test_rows_survive_an_upgrade_and_a_rollback(released_node, last_binary):
    kms = client("kms", released_node.endpoint)
    kms.create_key(Tags=[{"TagKey": "k" * 200, "TagValue": "v" * 300}])  # beyond the model's bounds
    kms.describe_key(KeyId="alias/aws/sqs")
    check_rows_survive(kms, released_node.upgrade)
    check_rows_survive(kms, lambda: released_node.upgrade(last_binary))
