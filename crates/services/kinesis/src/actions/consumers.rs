//! Registers, deregisters, describes and lists enhanced fan-out consumers. Also resolves resource ARNs.

use std::sync::Arc;

use levada_broker::Stream;
use levada_engine::proto::{ConsumerRow, StreamRow};
use levada_host::Failure;
use levada_types::Timestamp;
use levada_wire::AwsError;

use super::access::{self, PolicyTarget};
use super::context::{Context, arn_of, check_active, reference_of, reference_to};
use super::list_shards::{check_creation_time, check_same_stream};
use super::opaque_tokens::Kind;
use super::pages;
use super::queues::{self, check_reader_limit};
use crate::codec::{
    Consumer, ConsumerArn, ConsumerReference, ConsumerStatus, DeregisterStreamConsumerRequest,
    DescribeStreamConsumerRequest, DescribeStreamConsumerResponse, Empty, KinesisError,
    KinesisErrorKind, ListStreamConsumersRequest, ListStreamConsumersResponse,
    RegisterStreamConsumerRequest, RegisterStreamConsumerResponse, StreamArn, StreamQueueArn,
};

/// The default and maximum page size.
const PAGE_SIZE_MAX: usize = 100;

/// The resource that an ARN identifies.
pub(super) enum Resource {
    Stream(StreamArn),
    Consumer(ConsumerArn),
    Queue(StreamQueueArn),
}

impl Resource {
    /// Parses an ARN that satisfies the model's pattern.
    pub(super) fn from_arn(arn: Option<&str>) -> Result<Self, KinesisError> {
        let arn = arn.unwrap_or_default();
        if let Ok(stream) = arn.parse() {
            return Ok(Self::Stream(stream));
        }
        if let Ok(queue) = arn.parse() {
            return Ok(Self::Queue(queue));
        }
        let consumer = arn.parse().map(Self::Consumer);
        consumer.map_err(|_| {
            KinesisError::invalid_argument(format!("{arn} is not a valid ResourceARN."))
        })
    }

    /// Returns the stream that this resource is or reads, and the context in which to look it up.
    pub(super) async fn stream<'a>(
        &self,
        cx: &Context<'a>,
    ) -> Result<(Context<'a>, StreamArn), Failure> {
        let same = Context { ..*cx };
        Ok(match self {
            Self::Stream(arn) => (same, arn.clone()),
            Self::Consumer(arn) => (
                authorize_consumer(cx, &ConsumerReference::Arn(arn.clone())).await?,
                arn.stream.clone(),
            ),
            Self::Queue(arn) => (same, arn_of(&queues::current(cx, arn).await?.stream)),
        })
    }
}

/// Authorizes an action on a consumer in the caller's account, against the consumer's ARN rather than the stream's. For
/// a consumer in another account, the later check of the stream's policy rejects the request, because that policy
/// cannot grant these actions.
async fn authorize_consumer<'a>(
    cx: &Context<'a>,
    reference: &ConsumerReference<'_>,
) -> Result<Context<'a>, Failure> {
    let of = stream_of(reference);
    let is_permitted = of.account == cx.caller.account;
    if is_permitted {
        cx.broker.catch_up_catalog().await?;
        let stream = cx.lookup(&reference_to(of)).await?;
        let row = stream
            .as_deref()
            .and_then(|stream| find(stream, reference).ok());
        let arn = match reference {
            ConsumerReference::Arn(arn) => arn.clone(),
            ConsumerReference::Name(stream, name) => ConsumerArn {
                stream: stream.clone(),
                name: (**name).into(),
                created_secs: row.map_or(0, |row| row.created_at / 1_000),
            },
        };
        let found = row.map(|row| (row.policy.as_str(), &row.tags));
        access::check_access(cx, PolicyTarget::Consumer, &arn, of.account, found)?;
    }
    Ok(Context {
        is_permitted,
        ..*cx
    })
}

pub(super) async fn register(
    cx: &Context<'_>,
    request: RegisterStreamConsumerRequest,
) -> Result<RegisterStreamConsumerResponse, Failure> {
    let name = request.consumer_name.clone().unwrap_or_default();
    let tags = request.tags.clone().unwrap_or_default();
    let edit = |stream: &Stream| {
        check_active(stream)?;
        let mut row = stream.row.clone();
        let (of, account) = (&stream.row.name, stream.account);
        let position = row.consumers.binary_search_by(|c| c.name.cmp(&name));
        let Err(position) = position else {
            return Err(KinesisError::new(
                KinesisErrorKind::ResourceInUse,
                format!("Consumer {name} under stream {of} already exists for account {account}."),
            ));
        };
        check_reader_limit(stream)?;
        let consumer = format!("{}/consumer/{name}:*", arn_of(stream));
        let permitted =
            cx.host
                .access
                .permit_tag_on_create(cx.caller, "kinesis:TagResource", &consumer);
        permitted
            .map_err(|error| KinesisError::new(KinesisErrorKind::AccessDenied, error.message))?;
        let consumer = ConsumerRow {
            name: name.clone(),
            tags: tags.clone(),
            ..ConsumerRow::default()
        };
        row.consumers.insert(position, consumer);
        Ok(row.into())
    };
    let (_, after) = cx.change(&reference_of(&request)?, &edit).await?;
    let row = after.row.consumers.iter().find(|c| c.name == name);
    let row = row.ok_or_else(AwsError::internal_failure)?;
    Ok(RegisterStreamConsumerResponse {
        consumer: consumer(&after, row),
    })
}

pub(super) async fn deregister(
    cx: &Context<'_>,
    request: DeregisterStreamConsumerRequest,
) -> Result<Empty, Failure> {
    let reference = request.consumer()?;
    let arn = stream_of(&reference).clone();
    let cx = authorize_consumer(cx, &reference).await?;
    let edit = |stream: &Stream| {
        let found = find(stream, &reference)?.name.clone();
        let mut row = stream.row.clone();
        row.consumers.retain(|consumer| consumer.name != found);
        Ok(row.into())
    };
    cx.change(&reference_to(&arn), &edit).await?;
    Ok(Empty {})
}

pub(super) async fn describe(
    cx: &Context<'_>,
    request: DescribeStreamConsumerRequest,
) -> Result<DescribeStreamConsumerResponse, Failure> {
    let reference = request.consumer()?;
    let stream = match &reference {
        ConsumerReference::Arn(arn) => stream_of_consumer(cx, arn).await?,
        // A caller of another account must give the consumer's ARN.
        ConsumerReference::Name(stream, _) => {
            let cx = authorize_consumer(cx, &reference).await?;
            cx.current(&reference_to(stream)).await?
        }
    };
    let row = find(&stream, &reference)?;
    Ok(DescribeStreamConsumerResponse {
        consumer_description: Consumer {
            stream_arn: Some(arn_of(&stream).to_string()),
            ..consumer(&stream, row)
        },
    })
}

pub(super) async fn list(
    cx: &Context<'_>,
    request: ListStreamConsumersRequest,
) -> Result<ListStreamConsumersResponse, Failure> {
    let stream = cx.current(&reference_of(&request)?).await?;
    let after = match &request.next_token {
        Some(token) => {
            let ([number], name) = pages::open(cx, Kind::Consumers, token)?;
            check_same_stream(&stream, stream.row.stream == number)?;
            Some(name)
        }
        None => {
            check_creation_time(&stream, request.stream_creation_timestamp)?;
            None
        }
    };
    let rows = stream.row.consumers.iter();
    let rows = rows.filter(|row| after.as_ref().is_none_or(|after| row.name > *after));
    let (page, has_more) = pages::take_page(rows, pages::size(request.max_results, PAGE_SIZE_MAX));
    let last = page.last().filter(|_| has_more);
    let next_token =
        last.map(|row| pages::token(cx, Kind::Consumers, &[stream.row.stream], &row.name));
    Ok(ListStreamConsumersResponse {
        next_token,
        consumers: page.into_iter().map(|row| consumer(&stream, row)).collect(),
    })
}

/// Returns a consumer's stream, after catching up with the catalog leader. A caller from another account is authorized
/// by the consumer's policy, not the stream's.
pub(super) async fn stream_of_consumer(
    cx: &Context<'_>,
    arn: &ConsumerArn,
) -> Result<Arc<Stream>, Failure> {
    let reference = reference_to(&arn.stream);
    cx.broker.catch_up_catalog().await?;
    let stream = cx.lookup(&reference).await?;
    let consumer = stream
        .as_deref()
        .and_then(|stream| find_by_arn(stream, arn).ok());
    let found = consumer.map(|consumer| (consumer.policy.as_str(), &consumer.tags));
    access::check_access(cx, PolicyTarget::Consumer, arn, arn.stream.account, found)?;
    Ok(stream
        .ok_or_else(|| KinesisError::stream_not_found(&arn.stream.name, arn.stream.account))?)
}

fn stream_of<'a>(reference: &'a ConsumerReference<'_>) -> &'a StreamArn {
    match reference {
        ConsumerReference::Arn(arn) => &arn.stream,
        ConsumerReference::Name(stream, _) => stream,
    }
}

fn find<'a>(
    stream: &'a Stream,
    reference: &ConsumerReference<'_>,
) -> Result<&'a ConsumerRow, KinesisError> {
    match reference {
        ConsumerReference::Arn(arn) => find_by_arn(stream, arn),
        ConsumerReference::Name(_, name) => {
            let mut rows = stream.row.consumers.iter();
            rows.find(|row| row.name == *name)
                .ok_or_else(|| not_found(stream, name))
        }
    }
}

/// Finds the consumer with this ARN. The creation time in the ARN distinguishes consumers that reuse a name.
pub(super) fn find_by_arn<'a>(
    stream: &'a Stream,
    arn: &ConsumerArn,
) -> Result<&'a ConsumerRow, KinesisError> {
    let mut rows = stream.row.consumers.iter();
    rows.find(|row| matches_arn(row, arn))
        .ok_or_else(|| not_found(stream, &arn.name))
}

/// Finds the consumer with this ARN in a stream row that is being updated.
pub(super) fn find_consumer_mut<'a>(
    stream: &Stream,
    row: &'a mut StreamRow,
    arn: &ConsumerArn,
) -> Result<&'a mut ConsumerRow, KinesisError> {
    let mut rows = row.consumers.iter_mut();
    rows.find(|row| matches_arn(row, arn))
        .ok_or_else(|| not_found(stream, &arn.name))
}

fn matches_arn(row: &ConsumerRow, arn: &ConsumerArn) -> bool {
    *row.name == *arn.name && row.created_at / 1_000 == arn.created_secs
}

fn not_found(stream: &Stream, name: &str) -> KinesisError {
    let account = stream.account;
    KinesisError::new(
        KinesisErrorKind::ResourceNotFound,
        format!("Consumer {name}, account {account} not found."),
    )
}

fn consumer(stream: &Stream, row: &ConsumerRow) -> Consumer {
    let arn = ConsumerArn {
        stream: arn_of(stream),
        name: row.name.as_str().into(),
        created_secs: row.created_at / 1_000,
    };
    Consumer {
        consumer_name: row.name.clone(),
        consumer_arn: arn.to_string(),
        consumer_status: if row.active {
            ConsumerStatus::Active
        } else {
            ConsumerStatus::Creating
        },
        consumer_creation_timestamp: Timestamp::from_millis(row.created_at).into(),
        stream_arn: None,
    }
}
