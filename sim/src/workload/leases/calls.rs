//! Executes calls on the lease table, and records each request and response as an event.

use std::sync::Arc;

use levada_broker::{Broker, RouteError, Table};
use levada_engine::proto::{ItemRead, ItemWrite, QueryTable, ReadItems, WriteItems, WriteStatus};
use levada_types::{AccountId, Region};

use super::item::{self, WriteStyle};
use super::{INDEX, NAME};
use crate::event::Event;
use crate::lease_event::{Call, LeaseEvent, Response, Write};
use crate::net::MachineId;
use crate::workload::Shared;

/// Why a call failed.
enum Failed {
    NoTable,
    Unknown,
}

impl From<RouteError> for Failed {
    fn from(error: RouteError) -> Self {
        match error {
            RouteError::NoSuchTable => Self::NoTable,
            _ => Self::Unknown,
        }
    }
}

/// Executes one call on a machine's node. Returns `None` if it fails or gets no response.
pub(super) async fn call(
    shared: &Shared,
    machine: MachineId,
    request: Call,
    form: WriteStyle,
) -> Option<Response> {
    let call = shared.take_number();
    shared.record(Event::Lease(LeaseEvent::Started { call, request }));
    let pending = shared.access.call(machine, move |broker| async move {
        let table = find(&broker).await?;
        match request {
            Call::Write(number, write) => put(&broker, table, number, write, form).await,
            Call::Read(number) => get(&broker, table, number).await,
            Call::Scan => query(&broker, table, item::full_scan()).await,
            Call::QueryByOwner(owner) if !table.row.indexes.is_empty() => {
                let query_of = QueryTable {
                    index: INDEX.to_owned(),
                    hash: item::owner_of(owner).encode(),
                    ..item::full_scan()
                };
                query(&broker, table, query_of).await
            }
            // This node does not know the index yet.
            Call::QueryByOwner(_) => Err(Failed::Unknown),
        }
    });
    match pending.await {
        Some(Ok(response)) => {
            shared.record(Event::Lease(LeaseEvent::Completed {
                call,
                request,
                response: response.clone(),
            }));
            Some(response)
        }
        failed => {
            if matches!(failed, Some(Err(Failed::NoTable))) {
                shared.record(Event::Lease(LeaseEvent::NoTable { machine }));
            }
            shared.record(Event::Lease(LeaseEvent::NoResponse { call }));
            None
        }
    }
}

async fn find(broker: &Broker) -> Result<Arc<Table>, Failed> {
    let region = Region::us_east_1();
    let found = broker
        .tables()
        .find(AccountId::DEFAULT, &region, NAME)
        .await?;
    found.ok_or(Failed::NoTable)
}

async fn put(
    broker: &Broker,
    table: Arc<Table>,
    number: u64,
    write: Write,
    form: WriteStyle,
) -> Result<Response, Failed> {
    let one = ItemWrite {
        table: table.row.table,
        version: table.row.config_version,
        ..item::write_of(number, write, form)
    };
    let writes = WriteItems {
        writes: vec![one],
        ..WriteItems::default()
    };
    let done = broker.tables().write_items(&[table], writes).await?;
    let result = done.results.into_iter().next().ok_or(Failed::Unknown)?;
    let observed = item::read(&result.item);
    match (result.status(), observed) {
        (WriteStatus::Done, observed) if form.returns_old_item => {
            Ok(Response::WrittenOver(observed))
        }
        (WriteStatus::Done, Some(observed)) => Ok(Response::Written(observed)),
        (WriteStatus::ConditionFailed, observed) => Ok(Response::ConditionFailed(observed)),
        _ => Err(Failed::Unknown),
    }
}

async fn get(broker: &Broker, table: Arc<Table>, number: u64) -> Result<Response, Failed> {
    let one = ItemRead {
        table: table.row.table,
        version: table.row.config_version,
        key: item::key(number),
        projection: Vec::new(),
    };
    let read = ReadItems {
        reads: vec![one],
        bytes_max: u64::MAX,
    };
    let reply = broker.tables().read_items(&[table], &read).await?;
    let found = reply.items.first().ok_or(Failed::Unknown)?;
    Ok(Response::Found(
        item::read(&found.item).into_iter().collect(),
    ))
}

async fn query(broker: &Broker, table: Arc<Table>, query: QueryTable) -> Result<Response, Failed> {
    let query = QueryTable {
        table: table.row.table,
        version: table.row.config_version,
        ..query
    };
    let page = broker.tables().query(&table, &query).await?;
    Ok(Response::Found(item::read_all(&page.items)))
}
