//! `EnableEnhancedMonitoring` and `DisableEnhancedMonitoring`: which shard-level metrics are enabled.

use std::collections::BTreeSet;

use levada_broker::Stream;
use levada_engine::proto::StreamRow;
use levada_host::Failure;

use super::context::{Context, Edit, arn_of, check_active, reference_of};
use super::describe::metrics_of;
use crate::codec::{
    DisableEnhancedMonitoringRequest, EnableEnhancedMonitoringRequest, EnhancedMonitoringResponse,
    MetricsName, StreamReference, Values as _,
};

pub(super) async fn enable(
    cx: &Context<'_>,
    request: EnableEnhancedMonitoringRequest,
) -> Result<EnhancedMonitoringResponse, Failure> {
    let named = requested_metrics(request.shard_level_metrics.as_deref());
    update_metrics(cx, &reference_of(&request)?, |enabled| {
        enabled.union(&named).copied().collect()
    })
    .await
}

pub(super) async fn disable(
    cx: &Context<'_>,
    request: DisableEnhancedMonitoringRequest,
) -> Result<EnhancedMonitoringResponse, Failure> {
    let named = requested_metrics(request.shard_level_metrics.as_deref());
    update_metrics(cx, &reference_of(&request)?, |enabled| {
        enabled.difference(&named).copied().collect()
    })
    .await
}

/// Parses the requested metric names, expanding `ALL`.
fn requested_metrics(names: Option<&[String]>) -> BTreeSet<MetricsName> {
    let names = names.unwrap_or_default().iter();
    let mut named: BTreeSet<_> = names
        .filter_map(|name| MetricsName::from_name(name))
        .collect();
    if named.remove(&MetricsName::All) {
        named = MetricsName::ALL.iter().copied().collect();
        named.remove(&MetricsName::All);
    }
    named
}

async fn update_metrics(
    cx: &Context<'_>,
    reference: &StreamReference<'_>,
    change: impl Fn(&BTreeSet<MetricsName>) -> BTreeSet<MetricsName> + Send + Sync,
) -> Result<EnhancedMonitoringResponse, Failure> {
    let edit = |stream: &Stream| {
        check_active(stream)?;
        let enabled = metrics_of(&stream.row).shard_level_metrics;
        let enabled = change(&enabled.into_iter().collect());
        Ok(Edit::from(StreamRow {
            shard_metrics: enabled
                .into_iter()
                .map(|name| name.as_str().to_owned())
                .collect(),
            ..stream.row.clone()
        }))
    };
    let (before, after) = cx.change(reference, &edit).await?;
    Ok(EnhancedMonitoringResponse {
        stream_name: after.row.name.clone(),
        current_shard_level_metrics: metrics_of(&before.row).shard_level_metrics,
        desired_shard_level_metrics: metrics_of(&after.row).shard_level_metrics,
        stream_arn: arn_of(&after).to_string(),
    })
}
