//! Deduplication IDs of queues and topics: their hashed form in the log, and content-based IDs.

use sha2::{Digest as _, Sha256};

/// The length of the hash that represents a deduplication ID or a receive attempt ID in the log.
const HASH_LEN: usize = 16;

/// Returns the first bytes of the ID's SHA-256 hash.
pub fn hash(id: &[u8]) -> [u8; HASH_LEN] {
    let digest: [u8; 32] = Sha256::digest(id).into();
    let mut head = [0; HASH_LEN];
    head.copy_from_slice(&digest[..HASH_LEN]);
    head
}

/// The content-based deduplication ID, for a message without an explicit one.
pub fn sha256_hex(body: &[u8]) -> String {
    levada_types::hex(&Sha256::digest(body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_based_id_is_the_sha256_of_the_body() {
        assert_eq!(
            sha256_hex(b"abc"),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
        assert_eq!(hash(b"abc")[..4], [0xba, 0x78, 0x16, 0xbf]);
    }
}
