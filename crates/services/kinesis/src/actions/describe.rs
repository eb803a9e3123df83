//! `DescribeStream` and `DescribeStreamSummary`.

use levada_broker::Stream;
use levada_engine::proto::StreamRow;
use levada_host::Failure;

use super::context::{Context, reference_of};
use super::status::status_of;
use super::{channels, pages, shards};
use crate::codec::{
    DescribeStreamRequest, DescribeStreamResponse, DescribeStreamSummaryRequest,
    DescribeStreamSummaryResponse, EncryptionType, EnhancedMetrics, MetricsName,
    RecordDistributionStrategy, StreamArn, StreamDescription, StreamDescriptionSummary, StreamMode,
    StreamModeDetails, Values as _, WarmThroughput,
};

/// The default and maximum number of shards per page.
const PAGE_SIZE_MAX: usize = 100;

pub(super) async fn stream(
    cx: &Context<'_>,
    request: DescribeStreamRequest,
) -> Result<DescribeStreamResponse, Failure> {
    let reference = reference_of(&request)?;
    let stream = cx.current(&reference).await?;
    let after = pages::shard_after(request.exclusive_start_shard_id.as_deref(), &stream)?;
    let rows = stream
        .shards()
        .filter(|shard| after.is_none_or(|after| shard.number > after));
    let max = pages::size(request.limit, PAGE_SIZE_MAX);
    let (rows, has_more_shards) = pages::take_page(rows, max);
    let row = &stream.row;
    let description = StreamDescription {
        stream_name: reference.name.to_owned(),
        stream_arn: arn(cx, &stream, reference.name),
        stream_status: status_of(row),
        stream_mode_details: Some(mode_of(row)),
        shards: rows.into_iter().map(shards::describe).collect(),
        has_more_shards,
        retention_period_hours: row.retention_hours,
        stream_creation_timestamp: stream.created_at().into(),
        enhanced_monitoring: vec![metrics_of(row)],
        encryption_type: Some(encryption_of(cx, row)),
        key_id: key_of(cx, row),
    };
    Ok(DescribeStreamResponse {
        stream_description: description,
    })
}

pub(super) async fn summary(
    cx: &Context<'_>,
    request: DescribeStreamSummaryRequest,
) -> Result<DescribeStreamSummaryResponse, Failure> {
    let reference = reference_of(&request)?;
    let stream = cx.current(&reference).await?;
    Ok(DescribeStreamSummaryResponse {
        stream_description_summary: StreamDescriptionSummary {
            channel_count: channels::count_stream_channels(cx, &stream),
            ..summarize(cx, &stream, reference.name)
        },
    })
}

/// Builds the ARN from the request's name and region, because the view of a Firehose delivery stream is stored under
/// different ones.
fn arn(cx: &Context<'_>, stream: &Stream, name: &str) -> String {
    StreamArn {
        region: cx.caller.region.clone(),
        account: stream.account,
        name: name.into(),
    }
    .to_string()
}

fn summarize(cx: &Context<'_>, stream: &Stream, name: &str) -> StreamDescriptionSummary {
    let row = &stream.row;
    let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    StreamDescriptionSummary {
        stream_name: name.to_owned(),
        stream_arn: arn(cx, stream, name),
        stream_status: status_of(row),
        stream_mode_details: Some(mode_of(row)),
        retention_period_hours: row.retention_hours,
        stream_creation_timestamp: stream.created_at().into(),
        enhanced_monitoring: vec![metrics_of(row)],
        encryption_type: Some(encryption_of(cx, row)),
        key_id: key_of(cx, row),
        open_shard_count: count(stream.open_shards().len()),
        consumer_count: Some(count(row.consumers.len())),
        // AWS returns the warm throughput only for on-demand streams.
        warm_throughput: (row.on_demand && row.warm_mib_per_s != 0)
            .then(|| warm_throughput_of(row)),
        max_record_size_kib: Some(row.record_kib_max),
        record_distribution_strategy: row.on_demand.then(|| distribution_of(row)),
        channel_count: 0,
        queue_count: count(row.queues.len()),
    }
}

/// The stream's record distribution strategy.
pub(super) fn distribution_of(row: &StreamRow) -> RecordDistributionStrategy {
    RecordDistributionStrategy::from_name(&row.distribution)
        .filter(|_| row.on_demand)
        .unwrap_or(RecordDistributionStrategy::UserPartitionKey)
}

/// The stream's capacity mode.
pub(super) fn mode_of(row: &StreamRow) -> StreamModeDetails {
    let stream_mode = if row.on_demand {
        StreamMode::OnDemand
    } else {
        StreamMode::Provisioned
    };
    StreamModeDetails { stream_mode }
}

/// The stream's warm throughput. The requested value applies immediately, because there is nothing to warm up.
pub(super) fn warm_throughput_of(row: &StreamRow) -> WarmThroughput {
    let open = row
        .shards
        .iter()
        .filter(|s| !s.pending && s.end == 0)
        .count();
    let open = u32::try_from(open).unwrap_or(u32::MAX);
    WarmThroughput {
        target_mibps: Some(row.warm_mib_per_s),
        // Each open shard accepts 1 MiB/s.
        current_mibps: Some(row.warm_mib_per_s.min(open)),
    }
}

/// The shard-level metrics that are enabled, in AWS's order.
pub(super) fn metrics_of(row: &StreamRow) -> EnhancedMetrics {
    let enabled = row.shard_metrics.iter();
    let mut names: Vec<_> = enabled
        .filter_map(|name| MetricsName::from_name(name))
        .collect();
    names.sort_unstable();
    EnhancedMetrics {
        shard_level_metrics: names,
    }
}

fn encryption_of(cx: &Context<'_>, row: &StreamRow) -> EncryptionType {
    if key_of(cx, row).is_none() {
        EncryptionType::None
    } else {
        EncryptionType::Kms
    }
}

fn key_of(cx: &Context<'_>, row: &StreamRow) -> Option<String> {
    (!row.encryption_key.is_empty() && cx.host.encryption().may_report_enabled())
        .then(|| row.encryption_key.clone())
}
