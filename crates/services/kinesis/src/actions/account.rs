//! An account's limits and settings: `DescribeLimits`, `DescribeAccountSettings`, `UpdateAccountSettings`.

use levada_broker::StreamCounts;
use levada_host::{Caller, Failure};
use levada_types::limits::{ON_DEMAND_STREAMS_MAX, SHARDS_MAX};

use super::context::Context;
use crate::codec::{
    AccountSettingsResponse, Commitment, CommitmentInputStatus, CommitmentStatus,
    DescribeAccountSettingsRequest, DescribeLimitsRequest, DescribeLimitsResponse, KinesisError,
    KinesisErrorKind, UpdateAccountSettingsRequest, Values as _,
};

pub(super) async fn describe_limits(
    cx: &Context<'_>,
    _: DescribeLimitsRequest,
) -> Result<DescribeLimitsResponse, Failure> {
    cx.broker.catch_up_catalog().await?;
    let counts = cx
        .broker
        .streams()
        .counts(cx.caller.account, &cx.caller.region);
    let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    Ok(DescribeLimitsResponse {
        shard_limit: SHARDS_MAX,
        open_shard_count: count(counts.open_shards),
        on_demand_stream_count: count(counts.on_demand),
        on_demand_stream_count_limit: ON_DEMAND_STREAMS_MAX,
        channel_count: 0,
        channel_count_limit: 0,
    })
}

/// Fails if the additional shards would exceed the account's limit on open shards.
pub(super) fn check_shard_limit(
    caller: &Caller,
    counts: StreamCounts,
    more: u32,
) -> Result<(), KinesisError> {
    let has = counts.open_shards as u64;
    if has + u64::from(more) <= u64::from(SHARDS_MAX) {
        return Ok(());
    }
    let (account, region) = (caller.account, caller.region.as_str());
    Err(KinesisError::new(
        KinesisErrorKind::LimitExceeded,
        format!(
            "This request would exceed the shard limit for the account {account} in {region}. Current shard count for \
             the account: {has}. Limit: {SHARDS_MAX}. Number of additional shards that would have resulted from this \
             request: {more}. Refer to the AWS Service Limits page \
             (http://docs.aws.amazon.com/general/latest/gr/aws_service_limits.html) for current limits and how to \
             request higher limits."
        ),
    ))
}

/// Returns the account settings. Levada has no billing, so the billing commitment is always disabled.
fn settings() -> AccountSettingsResponse {
    AccountSettingsResponse {
        minimum_throughput_billing_commitment: Some(Commitment {
            status: CommitmentStatus::Disabled,
            ..Commitment::default()
        }),
    }
}

pub(super) async fn describe_settings(
    _: &Context<'_>,
    _: DescribeAccountSettingsRequest,
) -> Result<AccountSettingsResponse, Failure> {
    Ok(settings())
}

pub(super) async fn update_settings(
    _: &Context<'_>,
    request: UpdateAccountSettingsRequest,
) -> Result<AccountSettingsResponse, Failure> {
    let commitment = request.minimum_throughput_billing_commitment;
    let status = commitment.and_then(|c| CommitmentInputStatus::from_name(c.status.as_deref()?));
    if status == Some(CommitmentInputStatus::Enabled) {
        let message = "Billing commitments are not supported, because Levada has no billing.";
        return Err(KinesisError::invalid_argument(message).into());
    }
    Ok(settings())
}
