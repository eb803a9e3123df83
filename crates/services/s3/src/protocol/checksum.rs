//! The `x-amz-checksum-*` algorithms, and the checksums of multipart objects.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use crc_fast::CrcAlgorithm;
use ring::digest;
use serde::{Deserialize, Serialize};

use crate::error::{Code, Result, unsupported};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Algorithm {
    Crc32,
    Crc32c,
    Crc64Nvme,
    Sha1,
    Sha256,
    Sha512,
}

impl Algorithm {
    pub(crate) const ALL: [Self; 6] = [
        Self::Crc32,
        Self::Crc32c,
        Self::Crc64Nvme,
        Self::Sha1,
        Self::Sha256,
        Self::Sha512,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Crc32 => "CRC32",
            Self::Crc32c => "CRC32C",
            Self::Crc64Nvme => "CRC64NVME",
            Self::Sha1 => "SHA1",
            Self::Sha256 => "SHA256",
            Self::Sha512 => "SHA512",
        }
    }

    pub(crate) fn parse(name: &str) -> Result<Self> {
        let found = Self::ALL
            .into_iter()
            .find(|algorithm| algorithm.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| unsupported(&format!("the checksum algorithm {name}")).into())
    }

    pub(crate) fn header(self) -> String {
        format!("x-amz-checksum-{}", self.name().to_ascii_lowercase())
    }

    pub(crate) const fn crc(self) -> Option<CrcAlgorithm> {
        match self {
            Self::Crc32 => Some(CrcAlgorithm::Crc32IsoHdlc),
            Self::Crc32c => Some(CrcAlgorithm::Crc32Iscsi),
            Self::Crc64Nvme => Some(CrcAlgorithm::Crc64Nvme),
            Self::Sha1 | Self::Sha256 | Self::Sha512 => None,
        }
    }

    fn encode_crc(self, crc: u64) -> String {
        let unused_bytes = if self == Self::Crc64Nvme { 0 } else { 4 };
        BASE64_STANDARD.encode(&crc.to_be_bytes()[unused_bytes..])
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checksum {
    pub(crate) algorithm: Algorithm,
    /// In base64. A composite checksum ends with `-` and the number of parts.
    pub(crate) value: String,
}

impl Checksum {
    /// Combines the checksums and sizes of parts.
    pub(crate) fn combine(
        algorithm: Algorithm,
        is_full_object: bool,
        parts: &[(Self, u64)],
    ) -> Self {
        let decoded = parts.iter().map(|(part, size)| {
            (
                BASE64_STANDARD.decode(&part.value).unwrap_or_default(),
                *size,
            )
        });
        let value = if let Some(crc) = algorithm.crc().filter(|_| is_full_object) {
            algorithm.encode_crc(decoded.filter(|(_, size)| *size > 0).fold(
                0,
                |total, (bytes, size)| {
                    let part = bytes
                        .iter()
                        .fold(0, |number, byte| (number << 8) | u64::from(*byte));
                    crc_fast::checksum_combine(crc, total, part, size)
                },
            ))
        } else {
            let mut hasher = Hasher::new(algorithm);
            decoded.for_each(|(bytes, _)| hasher.update(&bytes));
            format!("{}-{}", hasher.finish().value, parts.len())
        };
        Self { algorithm, value }
    }

    /// The name of the XML element.
    pub(crate) fn element(&self) -> String {
        format!("Checksum{}", self.algorithm.name())
    }

    pub(crate) fn kind(&self) -> &'static str {
        if self.value.contains('-') {
            "COMPOSITE"
        } else {
            "FULL_OBJECT"
        }
    }

    pub(crate) fn verify(&self, expected: &str) -> Result<()> {
        if self.value.split('-').next() == expected.split('-').next() {
            return Ok(());
        }
        Err(Code::BadDigest.error(format!(
            "The {} you specified did not match the calculated checksum.",
            self.algorithm.name()
        )))
    }
}

pub(crate) struct Hasher {
    pub(crate) algorithm: Algorithm,
    state: State,
}

enum State {
    Crc(Box<crc_fast::Digest>),
    Sha(Box<digest::Context>),
}

impl Hasher {
    pub(crate) fn new(algorithm: Algorithm) -> Self {
        let sha = |variant| State::Sha(Box::new(digest::Context::new(variant)));
        let state = match (algorithm.crc(), algorithm) {
            (Some(crc), _) => State::Crc(Box::new(crc_fast::Digest::new(crc))),
            (None, Algorithm::Sha1) => sha(&digest::SHA1_FOR_LEGACY_USE_ONLY),
            (None, Algorithm::Sha512) => sha(&digest::SHA512),
            (None, _) => sha(&digest::SHA256),
        };
        Self { algorithm, state }
    }

    pub(crate) fn update(&mut self, data: &[u8]) {
        match &mut self.state {
            State::Crc(crc) => crc.update(data),
            State::Sha(sha) => sha.update(data),
        }
    }

    pub(crate) fn finish(self) -> Checksum {
        let value = match self.state {
            State::Crc(crc) => self.algorithm.encode_crc(crc.finalize()),
            State::Sha(sha) => BASE64_STANDARD.encode(sha.finish()),
        };
        Checksum {
            algorithm: self.algorithm,
            value,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checksum(algorithm: Algorithm, data: &str) -> Checksum {
        let mut hasher = Hasher::new(algorithm);
        hasher.update(data.as_bytes());
        hasher.finish()
    }

    #[test]
    fn whole_and_combined_crcs_match_the_standard_check_values() {
        for (algorithm, expected) in [
            (Algorithm::Crc32, 0xcbf4_3926),
            (Algorithm::Crc32c, 0xe306_9283),
            (Algorithm::Crc64Nvme, 0xae8b_1486_0a79_9888),
        ] {
            let whole = checksum(algorithm, "123456789");
            assert_eq!(whole.value, algorithm.encode_crc(expected));
            let parts =
                ["1234", "56789", ""].map(|part| (checksum(algorithm, part), part.len() as u64));
            assert_eq!(Checksum::combine(algorithm, true, &parts), whole);
        }
    }
}
