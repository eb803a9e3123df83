//! Shared code of the three batch actions: checks of the entry count and IDs, and failed entries.

use levada_types::limits::BATCH_ENTRIES_MAX;
use serde::Serialize;

use super::{SqsError, SqsErrorKind};

pub use levada_wire::batch::BatchResultErrorEntry;
use levada_wire::batch::{self, BatchError};
use levada_wire::protocol::xml::{FlatList, XmlWriter};

/// Checks the number of entries and their IDs. `shape` is the entries' name in the Query protocol.
pub(super) fn check_ids<'a>(
    ids: impl ExactSizeIterator<Item = &'a str> + Clone,
    shape: &str,
) -> Result<(), SqsError> {
    let Err(fault) = batch::check(ids) else {
        return Ok(());
    };
    Err(match fault {
        BatchError::Empty => SqsError::new(
            SqsErrorKind::EmptyBatchRequest,
            format!("There should be at least one {shape} in the request."),
        ),
        BatchError::TooMany(count) => SqsError::new(
            SqsErrorKind::TooManyEntriesInBatchRequest,
            format!(
                "Maximum number of entries per request are {BATCH_ENTRIES_MAX}. You have sent {count}."
            ),
        ),
        BatchError::InvalidId(_) => SqsError::new(
            SqsErrorKind::InvalidBatchEntryId,
            "A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be at most 80 letters long.",
        ),
        BatchError::Repeated(id) => SqsError::new(
            SqsErrorKind::BatchEntryIdsNotDistinct,
            format!("Id {id} repeated."),
        ),
    })
}

/// Splits the entries into those that pass `check` and those that fail it. `check` receives the 1-based entry index,
/// which AWS's error messages use.
pub(super) fn split_valid_entries<T>(
    mut entries: Vec<T>,
    id: impl Fn(&T) -> String,
    check: impl Fn(&T, usize) -> Result<(), SqsError>,
) -> (Vec<T>, Vec<BatchResultErrorEntry>) {
    let (mut failed, mut nth) = (Vec::new(), 0);
    entries.retain(|entry| {
        nth += 1;
        check(entry, nth)
            .map_err(|e| failed.push(BatchResultErrorEntry::from_error(id(entry), &e)))
            .is_ok()
    });
    (entries, failed)
}

pub(super) fn write_failed(failed: &[BatchResultErrorEntry], xml: &mut XmlWriter) {
    let names = FlatList {
        member: "Failed",
        element: "BatchResultErrorEntry",
    };
    xml.flat_list(names, failed, |xml, entry| entry.write(xml));
}

/// A successful batch entry that has only an ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct IdEntry {
    /// The entry ID.
    pub id: String,
}
