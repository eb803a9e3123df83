//! Tiered storage in the server: its S3 client, the shards that it applies to, its admin routes and its metrics.

pub(crate) mod directory;
mod s3;

use levada_admin_model::node_names::NodeNames;
use levada_admin_model::tiering::{NodeTiering, Tiering};
use levada_broker::Broker;
use levada_gateway::AdminResponse;
use levada_host::prometheus::Page;
use serde_json::json;

pub use s3::open_tier_store;
pub(crate) use s3::parse_url;

/// Selects Kinesis streams, log events and the media of video streams. Firehose buffers, CloudWatch metrics and indexes stay
/// local, so that deliveries, alarms and live video work while the store is down. Services put their streams into pseudo-regions.
pub(crate) fn applies_to(region: &str, shard: u32) -> bool {
    match region.rsplit('-').next() {
        Some("firehose" | "metrics") => false,
        Some("video" | "logs") => shard == 0,
        _ => true,
    }
}

/// Handles `tiering/status`.
pub(crate) async fn status(broker: Option<Broker>) -> AdminResponse {
    let Some(broker) = broker else {
        return AdminResponse::no_cluster_yet();
    };
    let names = NodeNames::new(broker.peer_addresses());
    let mut tiering = Tiering::default();
    for (node, status) in broker.members_tiering_status().await {
        let reachable = status.is_some();
        let status = status.unwrap_or_default();
        tiering.objects += status.objects;
        tiering.object_bytes += status.object_bytes;
        tiering.inherited_objects += status.inherited_objects;
        tiering.pending_deletes += status.pending_deletes;
        tiering.nodes.push(NodeTiering {
            node: node.to_string(),
            name: names.get(&node.to_string()).map(Into::into),
            reachable,
            url: status.url,
            local_bytes: status.local_bytes,
            local_bytes_limit: status.local_bytes_limit,
            error: status.error,
            damage: status.damage,
        });
    }
    AdminResponse::json(200, &json!(tiering))
}

/// Handles `tiering/adopt`.
pub(crate) async fn adopt(broker: Option<Broker>) -> AdminResponse {
    let Some(broker) = broker else {
        return AdminResponse::no_cluster_yet();
    };
    match broker.adopt_tiering_prefix().await {
        Ok(()) => AdminResponse::json(200, &json!({})),
        Err(reason) => AdminResponse::failed(409, &reason),
    }
}

pub(crate) fn write_metrics(page: &mut Page, broker: &Broker) {
    let status = broker.tiering_status();
    let is_healthy = status.error.is_none() && (status.url.is_some() || status.objects == 0);
    page.single(
        "levada_tiering_healthy",
        "gauge",
        "0 while this node cannot upload to or delete from tiered storage",
        u8::from(is_healthy),
    );
    page.single(
        "levada_tiering_objects",
        "gauge",
        "Tiered objects of the partitions that this node leads",
        status.objects,
    );
    page.single(
        "levada_tiering_object_bytes",
        "gauge",
        "Size of the tiered objects of the partitions that this node leads",
        status.object_bytes,
    );
    page.single(
        "levada_tiering_pending_deletes",
        "gauge",
        "Objects waiting for deletion in the partitions that this node leads",
        status.pending_deletes,
    );
    page.single(
        "levada_tiering_local_bytes",
        "gauge",
        "Size of the local blocks that count towards tiering.local_bytes",
        status.local_bytes,
    );
    page.single(
        "levada_tiering_cache_bytes",
        "gauge",
        "Size of the read cache of tiered storage",
        status.cache_bytes,
    );
    page.single(
        "levada_tiering_uploaded_bytes_total",
        "counter",
        "Bytes uploaded to tiered storage and committed",
        status.uploaded_bytes,
    );
    page.single(
        "levada_tiering_downloaded_bytes_total",
        "counter",
        "Bytes downloaded from tiered storage for readers, backups and the scrubber",
        status.downloaded_bytes,
    );
    page.single(
        "levada_tiering_damaged_reads_total",
        "counter",
        "Reads that found a tiered object missing, truncated or corrupt",
        status.damaged_reads,
    );
    let name = "levada_tiering_errors_total";
    page.family(name, "counter", "Failed operations on tiered storage");
    for (operation, count) in [
        ("check", status.check_errors),
        ("upload", status.upload_errors),
        ("read", status.read_errors),
        ("delete", status.delete_errors),
    ] {
        page.line(name, &[("operation", &operation)], count);
    }
}
