//! Reports tables and their Kinesis destinations to the topology page, the search and the health checks.

use futures::future::BoxFuture;
use levada_broker::{Broker, Table};
use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::topology::{Edge, Graph, Kind, NODES_MAX, Node, Topology};
use levada_types::{AccountId, Region};

use crate::actions::arn_of;

/// Number of tables that are read from the catalog at a time.
const TABLES_PER_CATALOG_READ: usize = 64;

pub(crate) struct Tables;

impl Topology for Tables {
    fn list_action(&self) -> &'static str {
        "dynamodb:ListTables"
    }

    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, Result<Graph, ViewError>> {
        Box::pin(async move { Ok(graph(host.broker(), account)) })
    }
}

fn graph(broker: &Broker, account: AccountId) -> Graph {
    let (regions, mut graph) = (broker.tables().regions(account), Graph::default());
    let tables = regions
        .iter()
        .flat_map(|region| tables_after(broker, account, region, None));
    for table in tables.take(NODES_MAX) {
        let (arn, row) = (arn_of(&table), &table.row);
        let feeds = row.feeds.iter().filter(|feed| !feed.destination.is_empty());
        graph
            .edges
            .extend(feeds.map(|feed| Edge::new(&arn, &feed.destination)));
        graph
            .nodes
            .push(Node::new(Kind::Table, arn, &row.region, &row.name));
    }
    graph
}

/// A region's tables in name order, starting after `after`.
pub(crate) fn tables_after<'a>(
    broker: &'a Broker,
    account: AccountId,
    region: &'a Region,
    after: Option<&str>,
) -> impl Iterator<Item = Table> + use<'a> {
    let first = broker
        .tables()
        .list(account, region, after, TABLES_PER_CATALOG_READ);
    std::iter::successors(Some(first), move |batch| {
        Some(broker.tables().list(
            account,
            region,
            Some(&batch.last()?.row.name),
            TABLES_PER_CATALOG_READ,
        ))
    })
    .flatten()
}
