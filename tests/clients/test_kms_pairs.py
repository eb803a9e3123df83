"""KMS's keys that are pairs, and those that make codes: what they sign and encrypt, Python's cryptography checks. Words of refusals are
those recorded of AWS."""

import hashlib

import pytest
from botocore.client import BaseClient
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa, utils
from support.aws import client, refused

MESSAGE = b"card 4711"
CURVES = {
    "ECC_NIST_P256": ("ECDSA_SHA_256", hashes.SHA256()),
    "ECC_NIST_P384": ("ECDSA_SHA_384", hashes.SHA384()),
    "ECC_NIST_P521": ("ECDSA_SHA_512", hashes.SHA512()),
    "ECC_SECG_P256K1": ("ECDSA_SHA_256", hashes.SHA256()),
}
RSA_HASHES = {"256": hashes.SHA256(), "384": hashes.SHA384(), "512": hashes.SHA512()}


@pytest.fixture
def kms(endpoint: str) -> BaseClient:
    return client("kms", endpoint)


def new_key(kms: BaseClient, spec: str, usage: str) -> str:
    return kms.create_key(KeySpec=spec, KeyUsage=usage)["KeyMetadata"]["KeyId"]


@pytest.mark.parametrize("spec", CURVES)
def test_a_curve_signs(kms: BaseClient, spec: str) -> None:
    algorithm, function = CURVES[spec]
    made = kms.create_key(KeySpec=spec, KeyUsage="SIGN_VERIFY")["KeyMetadata"]
    assert (made["KeySpec"], made["KeyUsage"], made["SigningAlgorithms"]) == (spec, "SIGN_VERIFY", [algorithm])
    assert "EncryptionAlgorithms" not in made and "CurrentKeyMaterialId" not in made
    signed = kms.sign(KeyId=made["KeyId"], Message=MESSAGE, SigningAlgorithm=algorithm)
    told = kms.get_public_key(KeyId=made["KeyId"])
    assert (told["KeyId"], told["KeySpec"], told["SigningAlgorithms"]) == (made["Arn"], spec, [algorithm])
    public = serialization.load_der_public_key(told["PublicKey"])
    assert isinstance(public, ec.EllipticCurvePublicKey)
    public.verify(signed["Signature"], MESSAGE, ec.ECDSA(function))
    with pytest.raises(InvalidSignature):
        public.verify(signed["Signature"], b"another", ec.ECDSA(function))
    # The same by a digest that the caller has made.
    digest = {"Message": hashlib.new(function.name, MESSAGE).digest(), "MessageType": "DIGEST"}
    by_digest = kms.sign(KeyId=made["KeyId"], SigningAlgorithm=algorithm, **digest)["Signature"]
    public.verify(by_digest, digest["Message"], ec.ECDSA(utils.Prehashed(function)))
    sent = {"KeyId": made["KeyId"], "SigningAlgorithm": algorithm, "Message": MESSAGE}
    assert kms.verify(**sent, Signature=by_digest)["SignatureValid"] is True
    with refused("KMSInvalidSignatureException", ""):
        kms.verify(**(sent | {"Message": b"another"}), Signature=by_digest)
    with refused("ValidationException", f"Digest is invalid length for algorithm {algorithm}."):
        kms.sign(**(sent | {"MessageType": "DIGEST"}))


def test_rsa_signs(kms: BaseClient) -> None:
    key = new_key(kms, "RSA_2048", "SIGN_VERIFY")
    public = serialization.load_der_public_key(kms.get_public_key(KeyId=key)["PublicKey"])
    assert isinstance(public, rsa.RSAPublicKey) and public.key_size == 2048
    for bits, function in RSA_HASHES.items():
        pss = padding.PSS(padding.MGF1(function), padding.PSS.DIGEST_LENGTH)
        for algorithm, way in (("RSASSA_PKCS1_V1_5_SHA_", padding.PKCS1v15()), ("RSASSA_PSS_SHA_", pss)):
            sent = {"KeyId": key, "Message": MESSAGE, "SigningAlgorithm": algorithm + bits}
            signature = kms.sign(**sent)["Signature"]
            public.verify(signature, MESSAGE, way, function)
            assert kms.verify(**sent, Signature=signature)["SignatureValid"] is True
    with refused("KMSInvalidSignatureException", ""):
        kms.verify(**sent, Signature=signature[:-1] + bytes([signature[-1] ^ 1]))


def test_rsa_decrypts_what_others_have_encrypted(kms: BaseClient) -> None:
    key = new_key(kms, "RSA_2048", "ENCRYPT_DECRYPT")
    public = serialization.load_der_public_key(kms.get_public_key(KeyId=key)["PublicKey"])
    assert isinstance(public, rsa.RSAPublicKey)
    for algorithm, function, longest in (("RSAES_OAEP_SHA_256", hashes.SHA256(), 190), ("RSAES_OAEP_SHA_1", hashes.SHA1(), 214)):
        sealed = public.encrypt(MESSAGE, padding.OAEP(padding.MGF1(function), function, None))
        assert kms.decrypt(KeyId=key, CiphertextBlob=sealed, EncryptionAlgorithm=algorithm)["Plaintext"] == MESSAGE
        own = kms.encrypt(KeyId=key, Plaintext=b"x" * longest, EncryptionAlgorithm=algorithm)["CiphertextBlob"]
        assert kms.decrypt(KeyId=key, CiphertextBlob=own, EncryptionAlgorithm=algorithm)["Plaintext"] == b"x" * longest
        with refused("ValidationException", f"Algorithm {algorithm} and key spec RSA_2048 cannot encrypt data larger than {longest} bytes."):
            kms.encrypt(KeyId=key, Plaintext=b"x" * (longest + 1), EncryptionAlgorithm=algorithm)
    with refused("InvalidCiphertextException"):
        kms.decrypt(KeyId=key, CiphertextBlob=own[:-1] + bytes([own[-1] ^ 1]), EncryptionAlgorithm="RSAES_OAEP_SHA_1")
    with refused("InvalidKeyUsageException", "Algorithm SYMMETRIC_DEFAULT is incompatible with key spec RSA_2048."):
        kms.encrypt(KeyId=key, Plaintext=MESSAGE)
    # From one kind of key to the other.
    symmetric = kms.create_key()["KeyMetadata"]["KeyId"]
    moved = kms.re_encrypt(
        CiphertextBlob=own, SourceKeyId=key, SourceEncryptionAlgorithm="RSAES_OAEP_SHA_1", DestinationKeyId=symmetric
    )
    assert kms.decrypt(CiphertextBlob=moved["CiphertextBlob"])["Plaintext"] == b"x" * 214


def test_two_parties_agree(kms: BaseClient) -> None:
    key = new_key(kms, "ECC_NIST_P256", "KEY_AGREEMENT")
    mine = ec.generate_private_key(ec.SECP256R1())
    form = (serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
    agreed = kms.derive_shared_secret(KeyId=key, KeyAgreementAlgorithm="ECDH", PublicKey=mine.public_key().public_bytes(*form))
    theirs = serialization.load_der_public_key(kms.get_public_key(KeyId=key)["PublicKey"])
    assert isinstance(theirs, ec.EllipticCurvePublicKey)
    assert agreed["SharedSecret"] == mine.exchange(ec.ECDH(), theirs)


@pytest.mark.parametrize("bits", [224, 256, 384, 512])
def test_codes(kms: BaseClient, bits: int) -> None:
    key, algorithm = new_key(kms, f"HMAC_{bits}", "GENERATE_VERIFY_MAC"), f"HMAC_SHA_{bits}"
    made = kms.generate_mac(KeyId=key, Message=MESSAGE, MacAlgorithm=algorithm)
    assert len(made["Mac"]) == bits // 8 and made["MacAlgorithm"] == algorithm
    assert kms.verify_mac(KeyId=key, Message=MESSAGE, MacAlgorithm=algorithm, Mac=made["Mac"])["MacValid"] is True
    with refused("KMSInvalidMacException", ""):
        kms.verify_mac(KeyId=key, Message=b"another", MacAlgorithm=algorithm, Mac=made["Mac"])
    other = f"HMAC_SHA_{256 if bits == 224 else 224}"
    with refused("InvalidKeyUsageException", f"Algorithm {other} is incompatible with key spec HMAC_{bits}."):
        kms.generate_mac(KeyId=key, Message=MESSAGE, MacAlgorithm=other)


def test_pairs_that_their_owners_keep(kms: BaseClient) -> None:
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    made = kms.generate_data_key_pair(KeyId=key, KeyPairSpec="ECC_NIST_P384", EncryptionContext={"tenant": "a"})
    private = serialization.load_der_private_key(made["PrivateKeyPlaintext"], None)
    assert isinstance(private, ec.EllipticCurvePrivateKey)
    public = private.public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
    assert public == made["PublicKey"]
    opened = kms.decrypt(CiphertextBlob=made["PrivateKeyCiphertextBlob"], EncryptionContext={"tenant": "a"})
    assert opened["Plaintext"] == made["PrivateKeyPlaintext"]
    with refused("InvalidCiphertextException", ""):
        kms.decrypt(CiphertextBlob=made["PrivateKeyCiphertextBlob"])
    hidden = kms.generate_data_key_pair_without_plaintext(KeyId=key, KeyPairSpec="RSA_2048")
    assert "PrivateKeyPlaintext" not in hidden
    opened = kms.decrypt(CiphertextBlob=hidden["PrivateKeyCiphertextBlob"])
    assert isinstance(serialization.load_der_private_key(opened["Plaintext"], None), rsa.RSAPrivateKey)


def test_a_key_is_for_one_thing(kms: BaseClient) -> None:
    symmetric, signs = kms.create_key()["KeyMetadata"], kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]
    with refused("InvalidKeyUsageException", f"{signs['Arn']} key usage is SIGN_VERIFY which is not valid for Encrypt."):
        kms.encrypt(KeyId=signs["KeyId"], Plaintext=MESSAGE)
    with refused("InvalidKeyUsageException", f"{symmetric['Arn']} key usage is ENCRYPT_DECRYPT which is not valid for GenerateMac."):
        kms.generate_mac(KeyId=symmetric["KeyId"], Message=MESSAGE, MacAlgorithm="HMAC_SHA_256")
    with refused("UnsupportedOperationException"):
        kms.get_public_key(KeyId=symmetric["KeyId"])
    with refused("UnsupportedOperationException", ""):
        kms.rotate_key_on_demand(KeyId=signs["KeyId"])
    assert kms.get_key_rotation_status(KeyId=signs["KeyId"])["KeyRotationEnabled"] is False
    with refused("ValidationException", "You must specify a KeyUsage value for all KMS keys except for symmetric encryption keys."):
        kms.create_key(KeySpec="HMAC_256")
    with refused("ValidationException", "KeyUsage ENCRYPT_DECRYPT is not compatible with KeySpec ECC_NIST_P256"):
        kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="ENCRYPT_DECRYPT")
