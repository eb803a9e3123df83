//! Reads items. The partition's leader serves each read after confirming its leadership.

use std::sync::Arc;

use bytes::Bytes;
use levada_engine::proto::{
    QueryTable, ReadItems, ReadItemsReply, TablePage, TableSizeReply, TableSizeRequest,
    TableUnavailable,
};
use levada_router::method::{self, malformed};
use levada_router::{PeerRequest, RouteError, Router};
use levada_rpc::RemoteError;
use levada_types::{ResourceId, boxed};
use prost::Message as _;

use crate::broker::{Broker, Tables};
use crate::model::Table;

/// Maximum number of attempts at a read. Each may configure one more table that the partition lacks.
const READ_ATTEMPTS_MAX: usize = 8;

impl Tables {
    /// Reads items from tables of one partition, as a consistent snapshot.
    #[boxed]
    pub async fn read_items(
        &self,
        tables: &[Arc<Table>],
        read: &ReadItems,
    ) -> Result<ReadItemsReply, RouteError> {
        let partition = tables.first().ok_or(RouteError::NoSuchTable)?.partition();
        for _ in 0..READ_ATTEMPTS_MAX {
            let reply: ReadItemsReply = self
                .router
                .query_leader(partition, method::READ_ITEMS, read)
                .await?;
            match &reply.unavailable {
                None => return Ok(reply),
                Some(TableUnavailable { table, dropped }) => {
                    self.reconfigure_table(tables, *table, *dropped).await?;
                }
            }
        }
        Err(RouteError::Unavailable)
    }

    /// A page of a table's items.
    #[boxed]
    pub async fn query(
        &self,
        table: &Arc<Table>,
        query: &QueryTable,
    ) -> Result<TablePage, RouteError> {
        for _ in 0..READ_ATTEMPTS_MAX {
            let page: TablePage = self
                .router
                .query_leader(table.partition(), method::QUERY_TABLE, query)
                .await?;
            match &page.unavailable {
                None => return Ok(page),
                Some(m) => {
                    let tables = std::slice::from_ref(table);
                    self.reconfigure_table(tables, m.table, m.dropped).await?;
                }
            }
        }
        Err(RouteError::Unavailable)
    }

    /// Like [`Self::query`], from the local replica. Returns `None` unless this node is the leader and has the table.
    /// The page may be stale.
    pub fn query_if_leader(&self, table: &Table, query: &QueryTable) -> Option<TablePage> {
        let group = self.router.leader_group_by_watch(table.partition())?;
        let page = group.read(|partition| partition.query_table(query));
        page.unavailable.is_none().then_some(page)
    }

    /// A counter that increases with each write to the table, if this node is the leader. It restarts with the replica.
    pub fn table_writes_if_leader(&self, table: &Table) -> Option<u64> {
        let group = self.router.leader_group_by_watch(table.partition())?;
        group.read(|partition| partition.table_writes(ResourceId(table.row.table)))
    }
}

pub(super) async fn size(
    broker: &Broker,
    table: &Table,
    new_indexes: Vec<levada_engine::proto::IndexConfig>,
) -> Result<TableSizeReply, RouteError> {
    let request = TableSizeRequest {
        table: table.row.table,
        new_indexes,
    };
    let partition = table.partition();
    broker
        .router
        .query_leader(partition, method::TABLE_SIZE, &request)
        .await
}

/// Handles a read of tables in a partition that this node leads.
pub(super) async fn handle_request(
    router: &Router,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let group = router
        .confirmed_leader_group(peer_request.partition)
        .await?;
    let body = peer_request.body;
    let reply = match peer_request.method {
        method::READ_ITEMS => {
            let request = ReadItems::decode(body).map_err(malformed)?;
            group.read(|p| p.read_items(&request)).encode_to_vec()
        }
        method::QUERY_TABLE => {
            let request = QueryTable::decode(body).map_err(malformed)?;
            group.read(|p| p.query_table(&request)).encode_to_vec()
        }
        method::TABLE_SIZE => {
            let request = TableSizeRequest::decode(body).map_err(malformed)?;
            let table = ResourceId(request.table);
            group
                .read(|p| TableSizeReply {
                    new_index_memory: p.index_memory(table, &request.new_indexes),
                    ..p.table_size(table)
                })
                .encode_to_vec()
        }
        other => return Err(malformed(format!("unknown table RPC method: {other}"))),
    };
    Ok(reply.into())
}
