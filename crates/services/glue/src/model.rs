//! The stored databases and tables. As on AWS, their names are folded to lower case.

use levada_host::tags::Tags;
use levada_identity::{Paging, Row, Transaction};
use levada_wire::AwsError;
use serde::{Deserialize, Serialize};

use crate::shapes::{DatabaseInput, ErrorKind, PartitionIndexDescriptor, TableInput};

const PAGE_ROWS_DEFAULT: u32 = 100;
const NAME_BYTES_MAX: usize = 255;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DatabaseRow {
    /// `REGION/NAME`
    #[serde(rename = "place")]
    pub(crate) key: String,
    pub(crate) region: String,
    pub(crate) input: DatabaseInput,
    pub(crate) created_ms: u64,
    pub(crate) tags: Tags,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TableRow {
    /// `REGION/DATABASE/NAME`
    #[serde(rename = "place")]
    pub(crate) key: String,
    pub(crate) region: String,
    pub(crate) database: String,
    /// Firehose reads this field too.
    pub(crate) input: TableInput,
    pub(crate) indexes: Vec<PartitionIndexDescriptor>,
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
    pub(crate) version: u64,
    pub(crate) tags: Tags,
}

impl Row for DatabaseRow {
    const KIND: &'static str = "glue/database";
}

impl Row for TableRow {
    const KIND: &'static str = "glue/table";
}

impl DatabaseRow {
    pub(crate) fn find(tx: &Transaction<'_>, region: &str, name: &str) -> Result<Self, AwsError> {
        find(tx, region, name, "Database")
    }

    pub(crate) fn name(&self) -> String {
        self.input.name.to_lowercase()
    }

    pub(crate) fn contains(&self, table: &TableRow) -> bool {
        table.region == self.region && table.database == self.name()
    }
}

impl TableRow {
    pub(crate) fn find(
        tx: &Transaction<'_>,
        region: &str,
        database: &str,
        name: &str,
    ) -> Result<Self, AwsError> {
        find(
            tx,
            &DatabaseRow::find(tx, region, database)?.key,
            name,
            "Table",
        )
    }
}

fn find<T: Row>(tx: &Transaction<'_>, parent: &str, name: &str, noun: &str) -> Result<T, AwsError> {
    let name = name.to_lowercase();
    tx.find(&format!("{parent}/{name}"))
        .ok_or_else(|| ErrorKind::EntityNotFound.error(format!("{noun} {name} not found.")))
}

/// The key for a new row under `parent`, unless the name is invalid or in use.
pub(crate) fn unused_key<T: Row>(
    tx: &Transaction<'_>,
    parent: &str,
    name: &str,
    noun: &str,
) -> Result<String, AwsError> {
    let name = name.to_lowercase();
    if name.len() > NAME_BYTES_MAX || name.contains('/') {
        let message = format!("A name must have at most {NAME_BYTES_MAX} bytes, and no slash.");
        return Err(ErrorKind::InvalidInput.error(message));
    }
    let key = format!("{parent}/{name}");
    match tx.find::<T>(&key) {
        Some(_) => Err(ErrorKind::AlreadyExists.error(format!("{noun} already exists."))),
        None => Ok(key),
    }
}

pub(crate) fn paging(next_token: Option<&str>, max_results: Option<u32>) -> Paging<'_> {
    Paging {
        marker: next_token,
        max: Some(max_results.unwrap_or(PAGE_ROWS_DEFAULT) as usize),
    }
}
