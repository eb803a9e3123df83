//! `ListShards`, with its filters. A page token contains the stream, the filter and the last shard.

use levada_broker::Stream;
use levada_engine::proto::ShardRow;
use levada_host::{Failure, clock};
use levada_types::Timestamp;
use levada_wire::protocol::member::EpochTime;

use super::context::{Context, reference_of};
use super::opaque_tokens::Kind;
use super::{pages, shards};
use crate::codec::{KinesisError, ListShardsRequest, ListShardsResponse, Shape as _, ShardFilter};

/// The default and maximum page size.
const PAGE_SIZE_MAX: usize = 1_000;

/// A shard filter in the form that is stored in a page token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StoredShardFilter {
    All,
    AtTrimHorizon,
    AtLatest,
    At(Timestamp),
    From(Timestamp),
}

impl StoredShardFilter {
    fn from_filter(filter: Option<&ShardFilter<'_>>) -> Self {
        match filter {
            None | Some(ShardFilter::AfterShardId(_) | ShardFilter::FromTrimHorizon) => Self::All,
            Some(ShardFilter::AtTrimHorizon) => Self::AtTrimHorizon,
            Some(ShardFilter::AtLatest) => Self::AtLatest,
            Some(ShardFilter::AtTimestamp(at)) => Self::At((*at).into()),
            Some(ShardFilter::FromTimestamp(at)) => Self::From((*at).into()),
        }
    }

    fn to_numbers(self) -> [u64; 2] {
        match self {
            Self::All => [0, 0],
            Self::AtTrimHorizon => [1, 0],
            Self::AtLatest => [2, 0],
            Self::At(at) => [3, at.as_millis()],
            Self::From(at) => [4, at.as_millis()],
        }
    }

    fn from_numbers(kind: u64, at: u64) -> Self {
        let at = Timestamp::from_millis(at);
        match kind {
            1 => Self::AtTrimHorizon,
            2 => Self::AtLatest,
            3 => Self::At(at),
            4 => Self::From(at),
            _ => Self::All,
        }
    }

    /// Whether the filter selects a shard. A shard opens when its parents close. If the parents have expired, they
    /// closed before the trim horizon.
    fn includes_shard(self, stream: &Stream, shard: &ShardRow) -> bool {
        let parents = || {
            let numbers = [shard.parent, shard.adjacent_parent].into_iter().flatten();
            numbers.filter_map(|number| stream.shard(number))
        };
        let ended_by = |shard: &ShardRow, at: Timestamp| {
            shard.closed_at != 0 && shard.closed_at <= at.as_millis()
        };
        match self {
            Self::All => true,
            Self::AtTrimHorizon => parents().next().is_none(),
            Self::AtLatest => shard.end == 0,
            Self::At(at) => !ended_by(shard, at) && parents().all(|parent| ended_by(parent, at)),
            Self::From(at) => !ended_by(shard, at),
        }
    }
}

pub(super) async fn call(
    cx: &Context<'_>,
    request: ListShardsRequest,
) -> Result<ListShardsResponse, Failure> {
    let (stream, scope, after) = match &request.next_token {
        Some(token) => {
            let ([number, kind, at, after], name) = pages::open(cx, Kind::Shards, token)?;
            let named_stream = request.stream().transpose()?;
            let stream = cx
                .stream_for_token(number, &name, named_stream.as_ref())
                .await?;
            check_creation_time(&stream, request.stream_creation_timestamp)?;
            (
                stream,
                StoredShardFilter::from_numbers(kind, at),
                u32::try_from(after).ok(),
            )
        }
        None => {
            let stream = cx.current(&reference_of(&request)?).await?;
            check_creation_time(&stream, request.stream_creation_timestamp)?;
            let filter = request.filter()?;
            let mut after =
                pages::shard_after(request.exclusive_start_shard_id.as_deref(), &stream)?;
            if let Some(ShardFilter::AfterShardId(text)) = filter {
                after = after.max(pages::shard_after(Some(text), &stream)?);
            }
            (
                stream,
                StoredShardFilter::from_filter(filter.as_ref()),
                after,
            )
        }
    };
    let rows = stream.shards().filter(|shard| {
        after.is_none_or(|after| shard.number > after) && scope.includes_shard(&stream, shard)
    });
    let (page, has_more) = pages::take_page(rows, pages::size(request.max_results, PAGE_SIZE_MAX));
    let last = page.last().filter(|_| has_more);
    let next_token = last.map(|last| {
        let [kind, at] = scope.to_numbers();
        let numbers = [stream.row.stream, kind, at, u64::from(last.number)];
        pages::token(cx, Kind::Shards, &numbers, &stream.row.name)
    });
    Ok(ListShardsResponse {
        next_token,
        shards: page.into_iter().map(shards::describe).collect(),
    })
}

/// Whether a stream has the creation time that the caller specified to distinguish streams with the same name.
pub(super) fn has_creation_time(
    stream_created_at: Timestamp,
    created_at: Option<EpochTime>,
) -> bool {
    let of_stream = EpochTime::from(stream_created_at);
    // Compare whole seconds, because some clients drop the fraction.
    created_at
        .is_none_or(|given| given.millis.div_euclid(1_000) == of_stream.millis.div_euclid(1_000))
}

/// Fails if the stream's creation time differs from the one in the request.
pub(super) fn check_creation_time(
    stream: &Stream,
    created_at: Option<EpochTime>,
) -> Result<(), KinesisError> {
    match created_at {
        Some(given) if !has_creation_time(stream.created_at(), created_at) => {
            let given = clock::iso(Timestamp::from(given).as_millis());
            let (name, account) = (&stream.row.name, stream.account);
            Err(KinesisError::stream_of_time_not_found(
                name, account, &given,
            ))
        }
        _ => Ok(()),
    }
}

/// Rejects a page token that belongs to another stream.
pub(super) fn check_same_stream(stream: &Stream, is_same: bool) -> Result<(), KinesisError> {
    if is_same {
        Ok(())
    } else {
        Err(KinesisError::stream_not_found(
            &stream.row.name,
            stream.account,
        ))
    }
}
