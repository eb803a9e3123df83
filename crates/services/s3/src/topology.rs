//! Reports buckets and the state of their notification destinations.

use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::topology::{Edge, Graph, Kind, Node, Topology};
use levada_types::AccountId;

use crate::destination::{is_bus, route};
use crate::error::Result;
use crate::model::keys;
use crate::state::S3;
use crate::storage::bucket::{Bucket, first_page_request};

const CONCURRENT_READS_MAX: usize = 32;

impl Topology for S3 {
    fn list_action(&self) -> &'static str {
        "s3:ListAllMyBuckets"
    }

    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, std::result::Result<Graph, ViewError>> {
        Box::pin(async move {
            let (mut nodes, mut reads) = (Vec::new(), Vec::new());
            for bucket in Bucket::owned_by(host.broker(), account) {
                nodes.push(Node::new(
                    Kind::Bucket,
                    bucket.arn(),
                    bucket.region().as_str(),
                    bucket.name(),
                ));
                for destination in bucket.destinations().unwrap_or_default() {
                    let bucket = bucket.clone();
                    reads.push(async move {
                        let mut edge =
                            host.edge(&route(host, account, &bucket.arn(), &destination));
                        // The default bus needs no grant on AWS either.
                        edge.note.take_if(|_| is_bus(&destination));
                        // The backlog of an unavailable partition stays unknown.
                        let _ = measure(&bucket, &mut edge).await;
                        edge
                    });
                }
            }
            let edges = stream::iter(reads)
                .buffered(CONCURRENT_READS_MAX)
                .collect()
                .await;
            Ok(Graph { nodes, edges })
        })
    }
}

/// Counts at most one page of the backlog.
async fn measure(bucket: &Bucket, edge: &mut Edge) -> Result<()> {
    let pending = bucket
        .list(first_page_request(keys::events(&edge.to)))
        .await?
        .blobs;
    edge.backlog = Some(pending.len() as u64);
    if let Some(oldest) = pending.first() {
        edge.oldest_age_ms = Some(bucket.broker.now_ms().saturating_sub(oldest.modified_at));
    }
    Ok(())
}
