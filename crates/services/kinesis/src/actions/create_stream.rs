//! `CreateStream`.

use levada_broker::StreamCounts;
use levada_engine::proto::StreamRow;
use levada_firehose::view::NAME_PREFIX;
use levada_host::Failure;
use levada_types::limits::{
    MAX_RECORD_SIZE_KIB_MIN, ON_DEMAND_SHARDS, ON_DEMAND_STREAMS_MAX, STREAM_RETENTION_HOURS_MIN,
};

use super::context::Context;
use super::{account, errors};
use crate::codec::{CreateStreamRequest, Empty, KinesisError, KinesisErrorKind, StreamMode};

pub(super) async fn call(cx: &Context<'_>, request: CreateStreamRequest) -> Result<Empty, Failure> {
    let (owner, region) = (cx.caller.account, &cx.caller.region);
    let name = request.stream_name.clone().unwrap_or_default();
    if name.starts_with(NAME_PREFIX) {
        let message = format!(
            "Stream names that start with {NAME_PREFIX:?} are reserved for reading delivery streams."
        );
        return Err(KinesisError::invalid_argument(message).into());
    }
    let on_demand = request.mode() == StreamMode::OnDemand;
    let shards = match request.shard_count {
        Some(count) if !on_demand => u32::try_from(count).unwrap_or(u32::MAX),
        _ => ON_DEMAND_SHARDS,
    };
    cx.broker.catch_up_catalog().await?;
    if cx
        .broker
        .streams()
        .find(owner, region, &name)
        .await?
        .is_some()
    {
        return Err(KinesisError::stream_exists(&name, owner).into());
    }
    let counts = cx.broker.streams().counts(owner, region);
    account::check_shard_limit(cx.caller, counts, shards)?;
    if on_demand {
        check_on_demand_limit(counts)?;
    }
    let megabytes = |rate: i64| u32::try_from(rate).unwrap_or(u32::MAX);
    let row = StreamRow {
        account: owner.to_string(),
        region: region.as_str().to_owned(),
        name: name.clone(),
        on_demand,
        retention_hours: STREAM_RETENTION_HOURS_MIN,
        record_kib_max: request
            .max_record_size_kib
            .map_or(MAX_RECORD_SIZE_KIB_MIN, |kib| {
                u32::try_from(kib).unwrap_or(MAX_RECORD_SIZE_KIB_MIN)
            }),
        limited: cx.host.options.kinesis_limits,
        tags: request.tags.unwrap_or_default(),
        warm_mib_per_s: request.warm_throughput_mibps.map_or(0, megabytes),
        distribution: request.record_distribution_strategy.unwrap_or_default(),
        ..StreamRow::default()
    };
    match cx.broker.streams().create(row, shards).await? {
        Ok(_) => Ok(Empty {}),
        Err(error) => Err(errors::from_catalog_error(error, &name, owner)),
    }
}

fn check_on_demand_limit(counts: StreamCounts) -> Result<(), KinesisError> {
    if counts.on_demand < ON_DEMAND_STREAMS_MAX as usize {
        return Ok(());
    }
    Err(KinesisError::new(
        KinesisErrorKind::LimitExceeded,
        format!(
            "This request would exceed the limit of on-demand streams for the account. Limit: {ON_DEMAND_STREAMS_MAX}."
        ),
    ))
}
