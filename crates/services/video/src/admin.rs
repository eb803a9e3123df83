//! Admin operations on video streams: stored fragments and producer status.

use futures::future::join_all;
use levada_admin_model::video as model;
use levada_broker::{Broker, RouteError};
use levada_host::admin::{
    AdminCall, AdminOperation, AdminResult, PAGE, Request, Scope, Target, ViewError,
};
use levada_host::auth::resource::Arn;
use levada_host::tags::Tags;
use serde_json::{Value, json};

use crate::model::{StreamKey, VideoStream};
use crate::store::{Clock, Span, Store};

/// How many recent fragments the bit rate is computed from.
const BIT_RATE_FRAGMENTS: usize = 10;
/// A stream without a new fragment for this long is not live. A fragment lasts at most 10 s.
const LIVE_IDLE_MS_MAX: u64 = 30_000;

const STREAM: Target = Target::Resolved(selected_stream);
const DESCRIBE: &str = "kinesisvideo:DescribeStream";

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("video/list", Target::Collection)
        .equivalent_to(&["kinesisvideo:ListStreams", DESCRIBE]),
    AdminOperation::view("video/show", STREAM).equivalent_to(&[DESCRIBE]),
];

/// A video stream's ARN ends with its creation time.
fn selected_stream(call: AdminCall<'_>) -> Result<Vec<String>, ViewError> {
    let (scope, request) = (call.local_scope()?, call.parse::<Request>()?);
    let key = key(&scope, request.name()?);
    let row = VideoStream::find(&scope.broker, &key);
    Ok(vec![key.arn(row.map_or(0, |row| row.created_ms))])
}

/// The tags of a video stream, for policy conditions.
pub(crate) fn tags(broker: &Broker, arn: &Arn<'_>) -> Option<Tags> {
    let (key, _) = StreamKey::from_arn(arn.text)?;
    Some(VideoStream::find(broker, &key)?.tags)
}

pub(crate) async fn call(call: AdminCall<'_>, store: &Store) -> AdminResult {
    let (scope, request) = call.scope().await?;
    match call.name {
        "video/list" => Ok(list(call, &scope, store, &request).await),
        "video/show" => show(&scope, store, request.name()?).await,
        _ => Err(call.unknown()),
    }
}

/// A page of video streams.
async fn list(call: AdminCall<'_>, scope: &Scope, store: &Store, request: &Request) -> Value {
    let after = request.after.as_deref();
    let all: Vec<_> = VideoStream::list(&scope.broker, scope.account, &scope.region, after)
        .filter(|row| call.may_list(&key(scope, &row.name).arn(row.created_ms)))
        .take(PAGE)
        .collect();
    let last = all.last().filter(|_| all.len() == PAGE);
    let last = last.map(|row| row.name.clone());

    let described = all.iter().map(|row| async {
        let found = describe_stream(scope, store, &row.name).await;
        found.unwrap_or_else(|_| model::VideoStream {
            name: row.name.clone(),
            retention_hours: row.retention_hours,
            recording: None,
        })
    });
    json!(model::VideoList {
        origin: scope.origin(),
        streams: join_all(described).await,
        after: last
    })
}

/// One video stream.
async fn show(scope: &Scope, store: &Store, name: &str) -> Result<Value, ViewError> {
    if VideoStream::find(&scope.broker, &key(scope, name)).is_none() {
        return Err(scope.missing("video stream", name));
    }
    Ok(json!(model::VideoDetails {
        stream: describe_stream(scope, store, name).await?,
        at_ms: scope.broker.now_ms()
    }))
}

fn key(scope: &Scope, name: &str) -> StreamKey {
    StreamKey {
        account: scope.account,
        region: scope.region.clone(),
        name: name.to_owned(),
    }
}

async fn describe_stream(
    scope: &Scope,
    store: &Store,
    name: &str,
) -> Result<model::VideoStream, RouteError> {
    let opened = store.open(&key(scope, name)).await?;
    let recording = opened.ok_or(RouteError::Unavailable)?;
    let all = Span {
        clock: Clock::Server,
        from_ms: 0,
        to_ms: u64::MAX,
    };
    let oldest = recording.range(all, 0, 1).await?;
    let latest = recording.latest(BIT_RATE_FRAGMENTS).await?;
    let (bytes, played_ms) = latest.iter().fold((0, 0), |(bytes, played_ms), fragment| {
        (bytes + fragment.bytes, played_ms + fragment.duration_ms)
    });
    let last = latest.last();
    // Media that arrives much faster than real time is a file upload, not a live stream.
    let is_live = latest.first().zip(last).is_some_and(|(first, last)| {
        let arrival_span_ms = last.server_ms - first.server_ms;
        let silent_ms = scope.broker.now_ms().saturating_sub(last.server_ms);
        silent_ms < LIVE_IDLE_MS_MAX && arrival_span_ms * 2 >= played_ms - first.duration_ms
    });
    Ok(model::VideoStream {
        name: name.to_owned(),
        retention_hours: recording.row.retention_hours,
        recording: Some(model::Recording {
            fragments: recording.positions().await?.count(),
            from_ms: oldest.first().map(|fragment| fragment.producer_ms),
            to_ms: last.map(|fragment| fragment.producer_ms + fragment.duration_ms),
            last_received_ms: last.map(|fragment| fragment.server_ms),
            is_live,
            bits_per_s: (bytes * 8_000).checked_div(played_ms),
        }),
    })
}
