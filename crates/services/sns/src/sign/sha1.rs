//! RSA signatures with SHA-1 (PKCS#1 v1.5).
//!
//! No suitable library computes these quickly (ADR 72), so this module composes the private-key operation from
//! `crypto-bigint`'s constant-time, fixed-width arithmetic. Each input is blinded with a new random number, and each
//! signature is verified before it is returned. The slower `rsa` crate handles operator-supplied keys of other sizes.

use crypto_bigint::modular::{FixedMontyForm, FixedMontyParams};
use crypto_bigint::{Odd, U1024, U2048};
use rand::Rng as _;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use rsa::PrivateKey;
use rsa::traits::{PrivateKeyParts as _, PublicKeyParts as _};

/// The size of a prime of a 2,048-bit key.
const PRIME_BYTES: usize = U1024::BYTES;
/// The size of a signature from a 2,048-bit key.
const SIGNATURE_BYTES: usize = U2048::BYTES;
/// The only public exponent that [`CrtKey`] supports.
const PUBLIC_EXPONENT: U1024 = U1024::from_u32(65_537);
/// The DER encoding of what precedes a SHA-1 digest (RFC 8017, section 9.2).
const DIGEST_INFO: [u8; 15] = [
    0x30, 0x21, 0x30, 0x09, 0x06, 0x05, 0x2b, 0x0e, 0x03, 0x02, 0x1a, 0x05, 0x00, 0x04, 0x14,
];

type Residue = FixedMontyForm<{ U1024::LIMBS }>;
type WideResidue = FixedMontyForm<{ U2048::LIMBS }>;

/// A private key.
pub(super) enum Sha1Key {
    /// A 2,048-bit key with two primes and the public exponent 65,537.
    Crt(Box<CrtKey>),
    /// Any other key.
    Other(Box<PrivateKey>),
}

impl Sha1Key {
    pub(super) fn new(key: PrivateKey) -> Self {
        match CrtKey::new(&key) {
            Some(usual) => Self::Crt(Box::new(usual)),
            None => Self::Other(Box::new(key)),
        }
    }

    /// The signature of a text.
    pub(super) fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::Crt(key) => {
                let mut blinding = [0; SIGNATURE_BYTES];
                rand::rng().fill_bytes(&mut blinding);
                key.sign(text, &U2048::from_be_slice(&blinding))
            }
            Self::Other(key) => key.pkcs1v15_sign::<sha1::Sha1>(text).ok(),
        }
    }
}

/// A key in CRT form. Two half-size exponentiations take a quarter of the time of a full one (RFC 8017, section 5.1.2).
pub(super) struct CrtKey {
    p: Prime,
    q: Prime,
    /// The inverse of `q` modulo `p`.
    q_inverse: Residue,
    /// The public modulus.
    modulus: FixedMontyParams<{ U2048::LIMBS }>,
}

/// A prime and its CRT exponent.
struct Prime {
    params: FixedMontyParams<{ U1024::LIMBS }>,
    /// The CRT exponent minus one; see [`CrtKey::sign`].
    exponent: U1024,
    /// 2 to the power of 1,024.
    radix: Residue,
}

impl Prime {
    fn new(prime: &[u8], exponent: &[u8]) -> Option<Self> {
        let params = FixedMontyParams::new(Odd::new(number(prime)?).into_option()?);
        Some(Self {
            exponent: number(exponent)?.wrapping_sub(&U1024::ONE),
            radix: Residue::from_montgomery(*params.r2(), &params),
            params,
        })
    }

    fn residue(&self, number: &U1024) -> Residue {
        Residue::new(number, &self.params)
    }

    /// Raises a number, given in two halves, to the exponent modulo this prime.
    fn power(&self, high: &U1024, low: &U1024) -> U1024 {
        let base = self.residue(high).mul(&self.radix).add(&self.residue(low));
        base.pow(&self.exponent).retrieve()
    }
}

/// Parses a big-endian number of at most 1,024 bits.
fn number(bytes: &[u8]) -> Option<U1024> {
    let significant = bytes.iter().position(|byte| *byte != 0)?;
    let digits = bytes.get(significant..)?;
    let mut padded = [0; PRIME_BYTES];
    let start = PRIME_BYTES.checked_sub(digits.len())?;
    padded.get_mut(start..)?.copy_from_slice(digits);
    Some(U1024::from_be_slice(&padded))
}

impl CrtKey {
    /// None if the key has another length, another public exponent or more primes.
    fn new(key: &PrivateKey) -> Option<Self> {
        let [p, q] = key.primes() else { return None };
        let modulus = key.n().as_ref().to_be_bytes();
        if modulus.len() != SIGNATURE_BYTES || key.n().as_ref().bit_width() != U2048::BITS {
            return None;
        }
        if number(&key.e().to_be_bytes())? != PUBLIC_EXPONENT {
            return None;
        }
        let p = Prime::new(&p.to_be_bytes(), &key.dp()?.to_be_bytes())?;
        let q = Prime::new(&q.to_be_bytes(), &key.dq()?.to_be_bytes())?;
        let q_inverse = p.residue(q.params.modulus().as_ref()).invert();
        let modulus = Odd::new(U2048::from_be_slice(&modulus)).into_option()?;
        Some(Self {
            q_inverse: q_inverse.into_option()?,
            modulus: FixedMontyParams::new(modulus),
            p,
            q,
        })
    }

    /// Signs with base blinding: the private key is applied only to m·r^e, where r is random.
    ///
    /// Because (m·r^e)^(d-1) · m·r^(e-1) = m^d, unblinding needs neither a modular inverse nor shared state.
    fn sign(&self, text: &[u8], blinding: &U2048) -> Option<Vec<u8>> {
        let padded = U2048::from_be_slice(&padded(text));
        let blinding = WideResidue::new(blinding, &self.modulus);
        let unblinding = WideResidue::new(&padded, &self.modulus).mul(&pow_65536(&blinding));
        let power = self.private_power(&unblinding.mul(&blinding).retrieve());
        let signature = WideResidue::new(&power, &self.modulus).mul(&unblinding);
        // A signature that is wrong modulo only one prime would reveal the key.
        let is_valid = pow_65536(&signature).mul(&signature).retrieve() == padded;
        is_valid.then(|| signature.retrieve().to_be_bytes().as_ref().to_vec())
    }

    /// Computes base^(d-1) modulo n.
    fn private_power(&self, base: &U2048) -> U2048 {
        let base = base.to_be_bytes();
        let (high, low) = base.as_ref().split_at(PRIME_BYTES);
        let (high, low) = (U1024::from_be_slice(high), U1024::from_be_slice(low));
        let of_p = self.p.residue(&self.p.power(&high, &low));
        let of_q = self.q.power(&high, &low);
        let factor = of_p.sub(&self.p.residue(&of_q)).mul(&self.q_inverse);
        let product: U2048 = factor
            .retrieve()
            .concatenating_mul(self.q.params.modulus().as_ref());
        product.wrapping_add(&of_q.resize())
    }
}

/// Computes base^(e-1).
fn pow_65536(base: &WideResidue) -> WideResidue {
    (0..16).fold(*base, |power, _| power.square())
}

/// Returns the digest of a text, padded to the key's length (RFC 8017, section 9.2).
fn padded(text: &[u8]) -> [u8; SIGNATURE_BYTES] {
    let digest = digest(&SHA1_FOR_LEGACY_USE_ONLY, text);
    let end = [&[0], &DIGEST_INFO[..], digest.as_ref()].concat();
    let mut padded = [0xff; SIGNATURE_BYTES];
    padded[..2].copy_from_slice(&[0, 1]);
    padded[SIGNATURE_BYTES - end.len()..].copy_from_slice(&end);
    padded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blinded_signing_returns_only_valid_signatures() {
        let reference = PrivateKey::new(&mut rand::rng(), 2048).unwrap();
        let expected = reference.pkcs1v15_sign::<sha1::Sha1>(b"text").unwrap();
        let mut key = CrtKey::new(&reference).unwrap();
        for blinding in [U2048::ONE, U2048::from_u32(7), U2048::MAX] {
            assert_eq!(key.sign(b"text", &blinding).unwrap(), expected);
        }
        // A blinding factor of zero makes signing fail, which shows that the factor is applied.
        assert_eq!(key.sign(b"text", &U2048::ZERO), None);

        key.q.exponent = key.q.exponent.wrapping_add(&U1024::ONE);
        assert_eq!(key.sign(b"text", &U2048::MAX), None);
    }
}
