//! The Kinesis Data Streams actions, with one or a few related actions per file. Each finds its stream, validates the
//! request against it, and calls the broker.

mod access;
mod account;
mod channels;
mod consumers;
mod context;
mod create_stream;
mod delete_stream;
mod describe;
mod encryption;
mod errors;
mod get_records;
mod get_shard_iterator;
mod list_shards;
mod list_streams;
mod monitoring;
mod opaque_tokens;
mod pages;
mod policies;
mod policy_document;
mod put_record;
mod put_records;
mod queue_records;
mod queues;
mod reshard;
mod retention;
mod settings;
mod shard_selection;
mod shards;
mod start;
mod status;
mod subscribe_to_shard;
mod tags;
mod trace;

use levada_broker::{ClaimGuard, RouteError};
use levada_wire::{AwsError, Protocol};

use crate::codec::{KinesisError, KinesisErrorKind, Request, Response};
use context::Context;

pub(crate) use context::is_usable;
pub(crate) use encryption::{READ_KEY_OPERATIONS, check_key};
use levada_host::Caller;
use levada_host::Failure;
use levada_host::Host;
use levada_host::web::response::Frames;

/// The response to an action.
pub(crate) enum ActionResponse {
    /// A response that is complete before it is sent, and the claims of any records that it received from a queue.
    Complete(Response, ClaimGuard),
    /// A stream of events.
    Stream(Frames),
}

/// The error when the memory budget for responses with records is exhausted.
pub(crate) fn too_many_reads() -> Failure {
    KinesisError::new(
        KinesisErrorKind::ProvisionedThroughputExceeded,
        "Rate exceeded",
    )
    .into()
}

/// Handles a request.
pub(crate) async fn call(
    host: &Host,
    caller: &Caller,
    request: Request,
    protocol: Protocol,
) -> Result<ActionResponse, Failure> {
    request.validate()?;
    let cx = Context {
        host,
        broker: host.broker(),
        caller,
        action: request.action(),
        is_permitted: false,
    };
    let mut claims = ClaimGuard::default();
    let result = match request {
        Request::PutRecord(r) => put_record::call(&cx, r).await.map(Response::PutRecord),
        Request::PutRecords(r) => put_records::call(&cx, r).await.map(Response::PutRecords),
        Request::GetRecords(r) => get_records::call(&cx, r).await.map(Response::GetRecords),
        Request::ReceiveQueueRecords(r) => Box::pin(queue_records::receive(&cx, r, &mut claims))
            .await
            .map(Response::ReceiveQueueRecords),
        Request::ReceiveDeadLetterQueueRecords(r) => {
            Box::pin(queue_records::receive_dead_letters(&cx, r, &mut claims))
                .await
                .map(Response::ReceiveDeadLetterQueueRecords)
        }
        Request::SubscribeToShard(r) => {
            return Box::pin(subscribe_to_shard::call(&cx, r, protocol))
                .await
                .map(ActionResponse::Stream)
                .map_err(map_overload);
        }
        // Boxed: otherwise every connection's future would be as large as that of the largest rare action.
        other => Box::pin(call_rare(&cx, other)).await,
    };
    Ok(ActionResponse::Complete(
        result.map_err(map_overload)?,
        claims,
    ))
}

/// Maps overload to `LimitExceededException`, because Kinesis has no general error for an overloaded service.
fn map_overload(failure: Failure) -> Failure {
    match failure {
        Failure::Route(RouteError::Overloaded) => {
            KinesisError::new(KinesisErrorKind::LimitExceeded, "Rate exceeded").into()
        }
        other => other,
    }
}

/// Calls the handler of an action and wraps its response.
macro_rules! dispatch {
    ($cx:ident, $request:ident, { $($action:ident => $function:path,)* }) => {
        match $request {
            $(Request::$action(r) => Response::$action($function($cx, r).await?),)*
            // Unreachable: `call` handles the remaining actions itself.
            _ => return Err(AwsError::unknown_operation().into()),
        }
    };
}

async fn call_rare(cx: &Context<'_>, request: Request) -> Result<Response, Failure> {
    Ok(dispatch!(cx, request, {
        AcknowledgeDeadLetterQueueRecords => queue_records::acknowledge_dead_letters,
        AcknowledgeQueueRecords => queue_records::acknowledge,
        AddTagsToStream => tags::add,
        CreateChannel => channels::create,
        CreateQueue => queues::create,
        CreateStream => create_stream::call,
        DecreaseStreamRetentionPeriod => retention::decrease,
        DeleteChannel => channels::delete,
        DeleteQueue => queues::delete,
        DeleteResourcePolicy => policies::delete,
        DeleteStream => delete_stream::call,
        DeregisterStreamConsumer => consumers::deregister,
        DescribeAccountSettings => account::describe_settings,
        DescribeChannel => channels::describe,
        DescribeLimits => account::describe_limits,
        DescribeQueue => queues::describe,
        DescribeStream => describe::stream,
        DescribeStreamConsumer => consumers::describe,
        DescribeStreamSummary => describe::summary,
        DisableEnhancedMonitoring => monitoring::disable,
        EnableEnhancedMonitoring => monitoring::enable,
        GetResourcePolicy => policies::get,
        GetShardIterator => get_shard_iterator::call,
        IncreaseStreamRetentionPeriod => retention::increase,
        ListChannels => channels::list,
        ListQueues => queues::list,
        ListShards => list_shards::call,
        ListStreamConsumers => consumers::list,
        ListStreams => list_streams::call,
        ListTagsForResource => tags::list_for_resource,
        ListTagsForStream => tags::list,
        MergeShards => reshard::merge,
        PutResourcePolicy => policies::put,
        RegisterStreamConsumer => consumers::register,
        RemoveTagsFromStream => tags::remove,
        RestoreDeadLetterQueueRecords => queue_records::restore,
        SplitShard => reshard::split,
        StartStreamEncryption => encryption::start,
        StopStreamEncryption => encryption::stop,
        TagResource => tags::tag,
        UntagResource => tags::untag,
        UpdateAccountSettings => account::update_settings,
        UpdateDeadLetterQueueRecordsVisibility => queue_records::change_dead_letter_visibility,
        UpdateChannel => channels::update,
        UpdateMaxRecordSize => settings::max_record_size,
        UpdateQueue => queues::update,
        UpdateQueueRecordsVisibility => queue_records::change_visibility,
        UpdateShardCount => reshard::update_shard_count,
        UpdateStreamMode => settings::mode,
        UpdateStreamRecordDistributionStrategy => settings::distribution,
        UpdateStreamWarmThroughput => settings::warm_throughput,
    }))
}
