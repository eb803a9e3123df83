//! Checks that the output of a key verifies only with the same key. `tests/clients` verifies it with other programs.

use crate::{Curve, Hash, KeyError, Kind, Mac, Pair, Scheme};

const CURVES: [(Curve, Hash); 4] = [
    (Curve::P256, Hash::Sha256),
    (Curve::P384, Hash::Sha384),
    (Curve::P521, Hash::Sha512),
    (Curve::K256, Hash::Sha256),
];

#[test]
fn curve_keys_sign_and_derive_shared_secrets() {
    for (curve, hash) in CURVES {
        let kind = Kind::Curve(curve);
        let (mine, yours) = (Pair::generate(kind).unwrap(), Pair::generate(kind).unwrap());
        let (mine, yours) = (Pair::new(kind, &mine), Pair::new(kind, &yours));
        let digest = hash.digest(b"hello");
        let signature = mine.sign(Scheme::Ecdsa, hash, &digest).unwrap();
        let check = |pair: &Pair<'_>, digest: &[u8], signature: &[u8]| {
            pair.verify(Scheme::Ecdsa, hash, digest, signature)
        };
        assert_eq!(check(&mine, &digest, &signature), Ok(()));
        assert_eq!(check(&yours, &digest, &signature), Err(KeyError));
        assert_eq!(
            check(&mine, &hash.digest(b"hallo"), &signature),
            Err(KeyError)
        );
        assert_eq!(check(&mine, &digest, &signature[1..]), Err(KeyError));
        assert_eq!(check(&mine, &digest, b""), Err(KeyError));
        assert_eq!(mine.sign(Scheme::Pss, hash, &digest), Err(KeyError));
        let agreed = mine.agree(&yours.public().unwrap());
        assert_eq!(agreed.is_ok(), curve != Curve::K256);
        assert_eq!(agreed, yours.agree(&mine.public().unwrap()));
        assert_eq!(mine.agree(b"no key"), Err(KeyError));
    }
}

#[test]
fn rsa_signs_and_encrypts() {
    let kind = Kind::Rsa(2_048);
    let private = Pair::generate(kind).unwrap();
    let pair = Pair::new(kind, &private);
    for scheme in [Scheme::Pkcs1, Scheme::Pss] {
        for hash in [Hash::Sha256, Hash::Sha384, Hash::Sha512] {
            let digest = hash.digest(b"hello");
            let signature = pair.sign(scheme, hash, &digest).unwrap();
            assert_eq!(pair.verify(scheme, hash, &digest, &signature), Ok(()));
            let other = hash.digest(b"hallo");
            assert!(pair.verify(scheme, hash, &other, &signature).is_err());
            assert!(pair.sign(scheme, hash, &digest[1..]).is_err());
        }
    }
    for (with_sha1, longest) in [(true, 214), (false, 190)] {
        let ciphertext = pair.encrypt(with_sha1, &vec![7; longest]).unwrap();
        assert_eq!(pair.decrypt(with_sha1, &ciphertext), Ok(vec![7; longest]));
        assert_eq!(pair.decrypt(!with_sha1, &ciphertext), Err(KeyError));
        assert_eq!(
            pair.encrypt(with_sha1, &vec![7; longest + 1]),
            Err(KeyError)
        );
    }
}

#[test]
fn hmac_verifies_only_the_original_message() {
    for hash in [Hash::Sha224, Hash::Sha256, Hash::Sha384, Hash::Sha512] {
        let secret = Mac::new_secret(hash);
        let mac = Mac::new(hash, &secret);
        let code = mac.compute(b"hello").unwrap();
        assert_eq!(code.len(), hash.len());
        assert_eq!(mac.check(b"hello", &code), Ok(()));
        assert_eq!(mac.check(b"hallo", &code), Err(KeyError));
        assert_eq!(mac.check(b"hello", &code[1..]), Err(KeyError));
    }
}
