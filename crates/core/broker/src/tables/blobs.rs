//! Blob stores: internal tables whose data is on disk (ADR 66).
//!
//! A store has a cluster-wide name and lives in one partition, so that a write of several blobs is atomic. The leader
//! serves all metadata. Chunks are immutable, so any replica can serve them.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;

use bytes::Bytes;
use levada_engine::EncodedCommand;
use levada_engine::proto::{
    Blob, BlobChunk, BlobCondition, BlobPage, BlobWrite, ListBlobs, MeasureBlobs, ReadChunk,
    TableRow, WriteBlobs, WriteBlobsOutcome, command, outcome,
};
use levada_router::{CatalogResult, RouteError, method};
use levada_types::{AccountId, PartitionId, ResourceId, boxed};

use crate::broker::Blobs;
use crate::model::Table;

/// Maximum size of a blob chunk, which equals the size limit of a proposal.
pub const BLOB_CHUNK_BYTES_MAX: usize = 1024 * 1024;

/// The region name under which the catalog stores the tables of blob stores.
const BLOB_STORE_REGION: &str = "blobs";
/// Maximum number of attempts at a read or write. The first may find that the store is not configured in its partition
/// yet.
const REQUEST_ATTEMPTS_MAX: usize = 2;

/// An immutable snapshot of a blob store's definition.
#[derive(Clone, Debug)]
pub struct BlobStore(Arc<Table>);

impl BlobStore {
    fn from_row(row: &TableRow) -> Option<Self> {
        Table::from_row(row.clone()).map(|table| Self(Arc::new(table)))
    }

    /// The store's ID, which is never reused.
    pub fn id(&self) -> u64 {
        self.0.row.table
    }

    /// The store's name, which is unique in the cluster.
    pub fn name(&self) -> &str {
        self.0.row.name.trim_start_matches(':')
    }

    /// The account whose storage quota the blobs count against.
    pub fn owner(&self) -> AccountId {
        self.0.row.blob_owner.parse().unwrap_or(AccountId::DEFAULT)
    }

    /// The creation time in milliseconds since the epoch.
    pub fn created_at_ms(&self) -> u64 {
        self.0.row.created_at
    }

    /// The partition that holds the blobs.
    pub fn partition(&self) -> PartitionId {
        self.0.partition()
    }

    /// The settings of the service that uses the store.
    pub fn attributes(&self) -> &BTreeMap<String, String> {
        &self.0.row.tags
    }
}

/// Whether writes only record a deletion or update blobs that exist, as deletes and workers do.
fn is_bookkeeping(conditions: &[BlobCondition], writes: &[BlobWrite]) -> bool {
    let exists = |write: &BlobWrite| {
        conditions
            .iter()
            .any(|condition| condition.key == write.key && condition.version_min > 0)
    };
    writes.iter().all(|write| write.data.is_empty())
        && (writes.iter().any(|write| write.value.is_none()) || writes.iter().all(exists))
}

impl Blobs {
    /// The store with this name, according to the local catalog.
    pub fn find_store(&self, name: &str) -> Option<BlobStore> {
        self.tables()
            .find_local(
                AccountId::DEFAULT,
                &BLOB_STORE_REGION.parse().ok()?,
                &format!(":{name}"),
            )
            .map(BlobStore)
    }

    /// The stores whose name starts with `prefix`, in order of creation, according to the local catalog.
    pub fn list_stores(&self, prefix: &str) -> Vec<BlobStore> {
        let prefix = format!(":{prefix}");
        let account = AccountId::DEFAULT.to_string();
        self.router.catalog().read(|catalog| {
            let mut rows = catalog.tables_after(&account, BLOB_STORE_REGION, None, usize::MAX);
            rows.retain(|row| !row.blob_owner.is_empty() && row.name.starts_with(&prefix));
            rows.sort_by_key(|row| row.table);
            rows.into_iter().filter_map(BlobStore::from_row).collect()
        })
    }

    /// The store with this ID, according to the local catalog.
    pub fn get_store(&self, id: u64) -> Option<BlobStore> {
        self.router.catalog().read(|catalog| {
            BlobStore::from_row(catalog.table(id).filter(|row| !row.blob_owner.is_empty())?)
        })
    }

    /// Creates a store, unless the name is taken. The name must not contain a slash.
    #[boxed]
    pub async fn create_store(
        &self,
        name: &str,
        owner: AccountId,
        attributes: BTreeMap<String, String>,
    ) -> CatalogResult<BlobStore> {
        let row = TableRow {
            account: AccountId::DEFAULT.to_string(),
            region: BLOB_STORE_REGION.to_owned(),
            name: format!(":{name}"),
            blob_owner: owner.to_string(),
            tags: attributes,
            ..TableRow::default()
        };
        Ok(self.tables().create(row).await?.map(BlobStore))
    }

    /// Replaces a blob store's attributes, unless its catalog row has changed since `store` was read.
    #[boxed]
    pub async fn update_store(
        &self,
        store: &BlobStore,
        attributes: BTreeMap<String, String>,
    ) -> CatalogResult<BlobStore> {
        let row = TableRow {
            tags: attributes,
            ..store.0.row.clone()
        };
        Ok(self.tables().change(row).await?.map(BlobStore))
    }

    /// Deletes a store with its blobs, even if its attributes have changed.
    #[boxed]
    pub async fn delete_store(&self, store: &BlobStore) -> CatalogResult<()> {
        let mut table = Table::clone(&store.0);
        table.row.version = 0;
        self.tables().drop_table(&table).await
    }

    /// Applies all writes in order if all conditions hold, and the metadata of the partition's blobs is below
    /// `metadata_bytes_max`. A deleted store results in [`RouteError::NoSuchTable`].
    #[boxed]
    pub async fn write(
        &self,
        store: &BlobStore,
        conditions: Vec<BlobCondition>,
        writes: Vec<BlobWrite>,
        metadata_bytes_max: Option<u64>,
    ) -> Result<WriteBlobsOutcome, RouteError> {
        let is_bookkeeping = is_bookkeeping(&conditions, &writes);
        let command = EncodedCommand::from(command::Kind::WriteBlobs(WriteBlobs {
            table: store.id(),
            conditions,
            writes,
            metadata_bytes_max: metadata_bytes_max.unwrap_or(0),
        }));
        let command = if is_bookkeeping {
            command.essential()
        } else {
            command
        };
        for _ in 0..REQUEST_ATTEMPTS_MAX {
            let (outcome, _) = self
                .router
                .write(store.partition(), command.clone())
                .await?;
            match outcome.kind {
                Some(outcome::Kind::WriteBlobs(outcome)) => return Ok(outcome),
                Some(outcome::Kind::Misconfigured(missing)) => {
                    self.tables()
                        .reconfigure_table(
                            slice::from_ref(&store.0),
                            missing.queue,
                            missing.dropped,
                        )
                        .await?;
                }
                _ => break,
            }
        }
        Err(RouteError::Unavailable)
    }

    /// A page of blobs that reflects every acknowledged write. The request's `table` is ignored.
    #[boxed]
    pub async fn list(
        &self,
        store: &BlobStore,
        mut request: ListBlobs,
    ) -> Result<BlobPage, RouteError> {
        request.table = store.id();
        for _ in 0..REQUEST_ATTEMPTS_MAX {
            let page: BlobPage = self
                .router
                .query_leader(store.partition(), method::LIST_BLOBS, &request)
                .await?;
            let Some(missing) = page.unavailable else {
                return Ok(page);
            };
            self.tables()
                .reconfigure_table(slice::from_ref(&store.0), missing.table, missing.dropped)
                .await?;
        }
        Err(RouteError::Unavailable)
    }

    /// Like [`Self::list`], from the local replica. Returns `None` unless this node is the leader. The page may
    /// be stale.
    pub fn list_if_leader(&self, store: &BlobStore, mut request: ListBlobs) -> Option<BlobPage> {
        request.table = store.id();
        let group = self.router.leader_group_by_watch(store.partition())?;
        Some(group.read(|partition| partition.list_blobs(&request)))
    }

    /// The blob with this key.
    #[boxed]
    pub async fn get(&self, store: &BlobStore, key: &str) -> Result<Option<Blob>, RouteError> {
        let request = ListBlobs {
            prefix: key.to_owned(),
            count_max: 1,
            ..ListBlobs::default()
        };
        let mut page = self.list(store, request).await?;
        Ok(page.blobs.pop().filter(|blob| blob.key == key))
    }

    /// The data of a chunk; None if its blob was deleted, or if no replica can read it.
    #[boxed]
    pub async fn read_chunk(
        &self,
        store: &BlobStore,
        chunk: BlobChunk,
    ) -> Result<Option<Bytes>, RouteError> {
        let (table, position) = (store.id(), chunk.position);
        let local = self
            .router
            .route(store.partition())
            .and_then(|route| route.group());
        if let Some(group) = local
            && let Some(record) = self
                .router
                .records()
                .record(&group, ResourceId(table), position)
                .await
        {
            return Ok(Some(record.payload));
        }
        let request = ReadChunk { table, position };
        let data = self
            .router
            .query_leader_bytes(store.partition(), method::READ_CHUNK, &request)
            .await?;
        Ok((!data.is_empty()).then_some(data))
    }

    /// The total size of the blob stores with these IDs in one partition. Retired blobs, which are the retained
    /// previous data of a key, are not counted.
    #[boxed]
    pub async fn blob_bytes(
        &self,
        partition: PartitionId,
        tables: Vec<u64>,
    ) -> Result<u64, RouteError> {
        self.router
            .query_leader(partition, method::MEASURE_BLOBS, &MeasureBlobs { tables })
            .await
    }
}
