//! Tests keys, certificates and signatures. Each signature is verified against the certificate by an independent
//! implementation.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use base64::prelude::BASE64_STANDARD;
use ring::signature::{
    RSA_PKCS1_1024_8192_SHA1_FOR_LEGACY_USE_ONLY, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey,
};

use super::*;

const TEXT: &str = "Message\nгрüße\nMessageId\n1\nType\nNotification\n";

/// The public key in a certificate: webpki extracts it, and ring takes the content of the bit string.
fn public_key(pem: &str) -> Vec<u8> {
    let der = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    let parsed = webpki::EndEntityCert::try_from(&der).unwrap();
    let info = parsed.subject_public_key_info().as_ref().to_vec();
    // SEQUENCE { SEQUENCE { rsaEncryption, NULL }, BIT STRING { no unused bits, SEQUENCE { ...
    let at = info
        .windows(3)
        .rposition(|window| window == [0x00, 0x30, 0x82])
        .unwrap();
    info[at + 1..].to_vec()
}

#[test]
fn reopened_signer_reuses_its_key_and_certificate_files() {
    let directory = tempfile::tempdir().unwrap();
    let key_directory = directory.path().join("new");
    let first = Signer::open(&key_directory, SystemTime::now()).unwrap();
    let mode = |name: &str| {
        let metadata = std::fs::metadata(key_directory.join(name)).unwrap();
        metadata.permissions().mode() & 0o777
    };
    assert_eq!(mode(KEY_FILE), 0o600);
    assert_eq!(mode(CERTIFICATE_FILE), 0o644);
    assert_eq!(std::fs::read_dir(&key_directory).unwrap().count(), 2);
    let again = Signer::open(&key_directory, SystemTime::now()).unwrap();
    assert_eq!(again.certificate_pem(), first.certificate_pem());
    assert_eq!(again.id(), first.id());
    assert_eq!(first.id().len(), 32);
    assert!(first.certificate_name().ends_with(".pem"));
    assert_eq!(
        again.sign(TEXT, SignatureVersion::V2),
        first.sign(TEXT, SignatureVersion::V2)
    );

    // A missing certificate is recreated for the same key.
    std::fs::remove_file(key_directory.join(CERTIFICATE_FILE)).unwrap();
    let renewed = Signer::open(&key_directory, SystemTime::now()).unwrap();
    assert_eq!(
        public_key(renewed.certificate_pem()),
        public_key(first.certificate_pem())
    );

    for name in [KEY_FILE, CERTIFICATE_FILE] {
        let path = key_directory.join(name);
        let marked = format!("\u{feff}{}", std::fs::read_to_string(&path).unwrap());
        std::fs::write(&path, marked).unwrap();
    }
    let marked = Signer::open(&key_directory, SystemTime::now()).unwrap();
    assert_eq!(marked.certificate_pem(), renewed.certificate_pem());

    // A file that is not a key is not replaced.
    std::fs::write(key_directory.join(KEY_FILE), "no key").unwrap();
    assert!(matches!(
        Signer::open(&key_directory, SystemTime::now()),
        Err(SigningError::NotAKey(_))
    ));
    std::fs::write(key_directory.join(KEY_FILE), [0xff]).unwrap();
    assert!(matches!(
        Signer::open(&key_directory, SystemTime::now()),
        Err(SigningError::File(error)) if error.to_string().contains(KEY_FILE)
    ));

    assert_signatures_match_certificate(&first);
    assert_openssl_verifies(&first);
}

/// Not a separate test, so that it can reuse a key: key generation takes seconds in a debug build.
fn assert_signatures_match_certificate(signer: &Signer) {
    let key = public_key(signer.certificate_pem());
    for (version, algorithm) in [
        (
            SignatureVersion::V1,
            &RSA_PKCS1_1024_8192_SHA1_FOR_LEGACY_USE_ONLY,
        ),
        (SignatureVersion::V2, &RSA_PKCS1_2048_8192_SHA256),
    ] {
        let signed = signer.sign(TEXT, version).unwrap();
        let signed = BASE64_STANDARD.decode(signed).unwrap();
        assert_eq!(signed.len(), SIGNING_KEY_BITS / 8);
        let key = UnparsedPublicKey::new(algorithm, &key);
        assert!(key.verify(TEXT.as_bytes(), &signed).is_ok(), "{version:?}");
        assert!(key.verify(b"another", &signed).is_err(), "{version:?}");
    }
}

/// Verifies the signatures with OpenSSL, which most SNS message validators use.
fn assert_openssl_verifies(signer: &Signer) {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    std::fs::write(path("c.pem"), signer.certificate_pem()).unwrap();
    std::fs::write(path("text"), TEXT).unwrap();
    let openssl = |arguments: &[&str]| {
        let mut command = Command::new("openssl");
        command.current_dir(directory.path()).args(arguments);
        let output = command.output().expect("failed to run openssl");
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{arguments:?}: {stdout}{stderr}");
        stdout
    };
    let key = openssl(&["x509", "-in", "c.pem", "-pubkey", "-noout"]);
    std::fs::write(path("key.pem"), key).unwrap();
    for (version, digest) in [
        (SignatureVersion::V1, "-sha1"),
        (SignatureVersion::V2, "-sha256"),
    ] {
        let signed = signer.sign(TEXT, version).unwrap();
        std::fs::write(path("signed"), BASE64_STANDARD.decode(signed).unwrap()).unwrap();
        openssl(&[
            "dgst",
            digest,
            "-verify",
            "key.pem",
            "-signature",
            "signed",
            "text",
        ]);
    }
    let description = openssl(&["x509", "-in", "c.pem", "-noout", "-subject", "-text"]);
    assert!(
        description.contains("CN = levada") || description.contains("CN=levada"),
        "{description}"
    );
    assert!(description.contains("Version: 3"), "{description}");
    assert!(description.contains("2048 bit"), "{description}");
}

/// The key length selects one of two SHA-1 implementations.
#[test]
fn both_sha1_implementations_produce_the_same_signature() {
    let key = PrivateKey::new(&mut rand::rng(), SIGNING_KEY_BITS).unwrap();
    let usual = Sha1Key::new(key.clone());
    assert!(matches!(usual, Sha1Key::Crt(_)));
    for text in ["", TEXT, &TEXT.repeat(100)] {
        let by_the_other = Sha1Key::Other(Box::new(key.clone())).sign(text.as_bytes());
        assert!(by_the_other.is_some());
        assert_eq!(usual.sign(text.as_bytes()), by_the_other);
    }

    let longer = PrivateKey::new(&mut rand::rng(), SIGNING_KEY_BITS + 8).unwrap();
    let longer = Sha1Key::new(longer);
    assert!(matches!(longer, Sha1Key::Other(_)));
    assert_eq!(longer.sign(b"a").unwrap().len(), 257);
}
