//! Limits the size of what one request sends to a partition, measured after placeholders are substituted and numbers
//! are expanded to all their digits.

use levada_engine::proto::QueryTable;
use prost::Message;

use crate::codec::DynamoDbError;

/// Maximum encoded size of a request's reads or writes. It stays below the 16 MiB limit of messages between nodes.
const ENCODED_BYTES_MAX: usize = 15 << 20;
/// Maximum evaluation cost of a page: its row count times the encoded size of its filter and projection, which run on
/// each row.
const PAGE_EVALUATION_COST_MAX: usize = 64 << 20;

/// The encoded bytes of a request so far.
#[derive(Default)]
pub(super) struct EncodedSize(usize);

impl EncodedSize {
    /// Adds the encoded size of a read or write. Fails once the total exceeds `ENCODED_BYTES_MAX`.
    pub(super) fn add(&mut self, message: &impl Message) -> Result<(), DynamoDbError> {
        self.0 += message.encoded_len();
        if self.0 > ENCODED_BYTES_MAX {
            return Err(DynamoDbError::validation(format!(
                "The request exceeds {} MiB with its expressions and numbers expanded; split it into smaller requests",
                ENCODED_BYTES_MAX >> 20
            )));
        }
        Ok(())
    }
}

/// Returns how many rows a page may examine. The limit is needed because the partition applies no writes while it reads
/// a page.
pub(super) fn page_rows_max(query: &QueryTable) -> u64 {
    let filter = query.filter.iter().map(Message::encoded_len);
    let bytes: usize = filter
        .chain(query.projection.iter().map(Message::encoded_len))
        .sum();
    PAGE_EVALUATION_COST_MAX.div_ceil(bytes.max(1)) as u64
}
