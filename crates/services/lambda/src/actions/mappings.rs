//! Event source mappings.

use levada_host::Failure;
use levada_host::auth::cross_account::requester;
use levada_host::auth::resource::Arn;
use levada_host::remote::is_remote;
use levada_host::table_streams::TableStream;
use levada_shapes::Convert as _;
use levada_types::QueueArn;
use levada_wire::kinesis::{ConsumerArn, StreamArn};
use levada_wire::lambda::LATEST;

use crate::actions::call::{Call, Page};
use crate::actions::mapping_settings;
use crate::actions::tags::check_tag_count;
use crate::dispatch::dispatcher::fetch_status;
use crate::dispatch::pool::{OK, PROBLEM_PREFIX};
use crate::error::{conflict, invalid, resource_not_found};
use crate::format::new_id;
use crate::model::function::Function;
use crate::model::mapping::{Mapping, SourceKind};
use crate::model::name::{FunctionRef, ResourceKey};
use crate::model::version::Resolved;
use crate::shapes::{
    CreateEventSourceMappingRequest, DeleteEventSourceMappingRequest,
    EventSourceMappingConfiguration, GetEventSourceMappingRequest, ListEventSourceMappingsRequest,
    ListEventSourceMappingsResponse, UpdateEventSourceMappingRequest,
};
use crate::workers::context::mapping_problem;

const RESOURCE_TYPE: &str = "event-source-mapping";
const PAGE_SIZE_MAX: u32 = 100;
const QUEUE_BATCH_DEFAULT: u32 = 10;
const STREAM_BATCH_DEFAULT: u32 = 100;
const UNRECOGNIZED_SOURCE: &str = "Unrecognized event source.";
const QUEUE_NOT_FOUND_MESSAGE: &str = "Error occurred while ReceiveMessage. SQS Error Code: AWS.SimpleQueueService.NonExistentQueue. SQS Error Message: The specified queue does not exist.";

/// An existing queue or stream that the caller may read.
struct Source {
    kind: SourceKind,
    id: u64,
    visibility_timeout_secs: Option<u32>,
}

impl Source {
    async fn authorize(call: &Call<'_>, arn: &str) -> Result<Self, Failure> {
        if is_remote(arn) {
            return Err(invalid("Only pipes can read from remote endpoints."));
        }
        if let Some(arn) = Arn::parse(arn).filter(|arn| arn.service == "dynamodb") {
            call.auth.source_table(&arn)?;
            call.broker.catch_up_catalog().await?;
            let table = TableStream::find(call.broker, &arn)
                .ok_or_else(|| invalid(format!("Stream not found: {}", arn.text)))?;
            return Ok(Self {
                kind: SourceKind::Table,
                id: table.feed.stream,
                visibility_timeout_secs: None,
            });
        }
        if let Ok(arn) = arn.parse::<QueueArn>() {
            let queue = call
                .broker
                .queues()
                .find(arn.account, &arn.region, &arn.name);
            let queue = queue
                .await?
                .ok_or_else(|| invalid(QUEUE_NOT_FOUND_MESSAGE))?;
            call.auth.source_queue(&queue)?;
            return Ok(Self {
                kind: SourceKind::Queue,
                id: queue.id.0,
                visibility_timeout_secs: Some(queue.settings.visibility_timeout_secs),
            });
        }
        let consumer = arn.parse::<ConsumerArn>().ok();
        let arn: StreamArn = match &consumer {
            Some(consumer) => consumer.stream.clone(),
            None => arn.parse().map_err(|_| invalid(UNRECOGNIZED_SOURCE))?,
        };
        call.host.options.check_region(&arn.region)?;
        let stream = call
            .broker
            .streams()
            .find(arn.account, &arn.region, &arn.name);
        let stream = stream
            .await?
            .ok_or_else(|| invalid(format!("Stream not found: {arn}")))?;
        call.auth.source_stream(&stream, &arn.to_string())?;
        let mut registered = stream.row.consumers.iter();
        let kind = match consumer {
            None => SourceKind::Stream,
            Some(consumer) if registered.any(|row| *row.name == *consumer.name) => {
                SourceKind::Consumer
            }
            Some(consumer) => return Err(invalid(format!("Consumer not found: {consumer}"))),
        };
        Ok(Self {
            kind,
            id: stream.row.stream,
            visibility_timeout_secs: None,
        })
    }

    /// Rejects a visibility timeout below the function's timeout: a message that becomes visible during its invocation
    /// would be processed twice.
    fn check_timeout(&self, function: &Resolved) -> Result<(), Failure> {
        let timeout = function.snapshot().timeout_secs();
        match self.visibility_timeout_secs {
            Some(visibility) if u64::from(visibility) < timeout => Err(invalid(format!(
                "Queue visibility timeout: {visibility} seconds is less than Function timeout: {timeout} seconds"
            ))),
            _ => Ok(()),
        }
    }
}

/// Authorizes the action on the function that a mapping is to invoke, and resolves it.
async fn authorize_function(call: &Call<'_>, name: &str) -> Result<Resolved, Failure> {
    let mut target = call.authorize(name, None)?;
    // AWS drops `$LATEST` from full ARNs only.
    target
        .qualifier
        .take_if(|qualifier| qualifier == LATEST && name.starts_with("arn:"));
    call.try_resolve(&target)
        .await?
        .ok_or_else(|| invalid("Function does not exist"))
}

/// Authorizes the action on a mapping, and loads it.
async fn authorized_mapping(call: &Call<'_>, key: &ResourceKey) -> Result<Mapping, Failure> {
    call.auth.resource(&key.arn_of(RESOURCE_TYPE))?;
    call.broker.catch_up_catalog().await?;
    call.broker
        .catalog()
        .document(&key.to_string())
        .ok_or_else(resource_not_found)
}

/// Rejects a second mapping of a source to the same version or alias, or to any if `is_exclusive`.
fn check_unique(
    call: &Call<'_>,
    target: &FunctionRef,
    mapping: &Mapping,
    is_exclusive: bool,
) -> Result<(), Failure> {
    let (arn, name) = (&mapping.source_arn, &target.key.name);
    let duplicate = call
        .dispatcher
        .mappings()
        .for_source(call.broker, arn)
        .into_iter()
        .find(|other| {
            other.uuid != mapping.uuid
                && other.function == target.key.to_string()
                && (is_exclusive || other.scope() == target.scope())
        });
    let Some(Mapping { uuid, .. }) = duplicate else {
        return Ok(());
    };
    let pair = format!("arn (\" {arn} \") and function (\" {name} \")");
    let subject = match mapping.source {
        SourceKind::Queue => format!("An event source mapping with SQS {pair}"),
        _ => format!("The event source {pair} provided mapping"),
    };
    Err(conflict(format!(
        "{subject} already exists. Please update or delete the existing mapping with UUID {uuid}"
    )))
}

/// Describes a mapping. `transition` overrides its steady state. `last_result` is the result of its last batch, if
/// known.
fn describe(
    call: &Call<'_>,
    mapping: Mapping,
    transition: Option<&str>,
    last_result: Option<&String>,
) -> EventSourceMappingConfiguration {
    let steady = if mapping.is_enabled {
        "Enabled"
    } else {
        "Disabled"
    };
    let result = match last_result {
        None => "No records processed",
        Some(result) if result == OK || result.starts_with(PROBLEM_PREFIX) => result,
        Some(_) => "PROBLEM: Function call failed",
    };
    let result = (mapping.source != SourceKind::Queue).then(|| result.to_owned());
    let function = call
        .broker
        .catalog()
        .document::<Function>(&mapping.function);
    let problem = function.and_then(|function| mapping_problem(call.host, &function, &mapping));
    EventSourceMappingConfiguration {
        event_source_mapping_arn: Some(call.key(&mapping.uuid).arn_of(RESOURCE_TYPE)),
        state: Some(transition.unwrap_or(steady).to_owned()),
        last_processing_result: problem.or(result),
        kms_key_arn: call.host.report_unapplied(mapping.kms_key_arn.clone()),
        ..mapping_settings::describe(mapping)
    }
}

pub(super) async fn create(
    call: &Call<'_>,
    input: CreateEventSourceMappingRequest,
) -> Result<EventSourceMappingConfiguration, Failure> {
    let source_arn = input
        .event_source_arn
        .clone()
        .ok_or_else(|| invalid(UNRECOGNIZED_SOURCE))?;
    let function = authorize_function(call, &input.function_name).await?;
    let source = Source::authorize(call, &source_arn).await?;
    call.auth
        .destinations(input.destination_config.as_ref())
        .await?;
    let (key, now_ms) = (call.key(&new_id()), call.host.now_ms());
    let mut mapping = Mapping {
        uuid: key.name.clone(),
        function: function.target.key.to_string(),
        qualifier: function.target.qualifier.clone(),
        source_arn,
        source: source.kind,
        source_id: source.id,
        is_enabled: true,
        created_ms: now_ms,
        modified_ms: now_ms,
        batch_size: match source.kind {
            SourceKind::Queue => QUEUE_BATCH_DEFAULT,
            _ => STREAM_BATCH_DEFAULT,
        },
        parallelization_factor: 1,
        start: mapping_settings::starting_position(source.kind, &input)?,
        tags: input.tags.clone().unwrap_or_default(),
        requester: Some(requester(call.caller)),
        ..Mapping::default()
    };
    source.check_timeout(&function)?;
    check_tag_count(&mapping.tags)?;
    call.auth.initial_tags(&key.arn_of(RESOURCE_TYPE))?;
    mapping_settings::apply(&mut mapping, input.convert())?;
    mapping.resolve_start_positions(call.broker).await?;
    check_unique(
        call,
        &function.target,
        &mapping,
        input.exclusive == Some(true),
    )?;
    call.replace(key.to_string(), Some(&mapping)).await?;
    let transition = mapping.is_enabled.then_some("Creating");
    Ok(describe(call, mapping, transition, None))
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetEventSourceMappingRequest,
) -> Result<EventSourceMappingConfiguration, Failure> {
    let mapping = authorized_mapping(call, &call.key(&input.uuid)).await?;
    let needs_status = mapping.source != SourceKind::Queue || !mapping.is_enabled;
    let status = match ResourceKey::parse(&mapping.function) {
        Some(function) if needs_status => fetch_status(call.broker, &function).await?,
        _ => Default::default(),
    };
    let is_draining = !mapping.is_enabled && status.mappings.contains(&input.uuid);
    Ok(describe(
        call,
        mapping,
        is_draining.then_some("Disabling"),
        status.results.get(&input.uuid),
    ))
}

pub(super) async fn list(
    call: &Call<'_>,
    input: ListEventSourceMappingsRequest,
) -> Result<ListEventSourceMappingsResponse, Failure> {
    call.auth.resource("*")?;
    call.broker.catch_up_catalog().await?;
    let target = input
        .function_name
        .map(|name| call.authorize(&name, None))
        .transpose()?;
    let is_selected = |mapping: &Mapping| {
        let is_of_function = target.as_ref().is_none_or(|target| {
            mapping.function == target.key.to_string()
                && (target.qualifier.is_none() || mapping.scope() == target.scope())
        });
        is_of_function
            && input
                .event_source_arn
                .as_ref()
                .is_none_or(|arn| mapping.source_arn == *arn)
    };
    let items = call
        .rows_after::<Mapping>(input.marker.as_deref())
        .filter(is_selected)
        .map(|mapping| (mapping.uuid.clone(), mapping));
    let (page, next_marker) =
        Page::with_limit(input.marker, input.max_items, PAGE_SIZE_MAX).select(items);
    let page = page
        .into_iter()
        .map(|mapping| describe(call, mapping, None, None));
    Ok(ListEventSourceMappingsResponse {
        event_source_mappings: Some(page.collect()),
        next_marker,
    })
}

pub(super) async fn update(
    call: &Call<'_>,
    input: UpdateEventSourceMappingRequest,
) -> Result<EventSourceMappingConfiguration, Failure> {
    let key = call.key(&input.uuid);
    let previous = authorized_mapping(call, &key).await?;
    let (mut new_target, mut new_requester) = (None, None);
    if let Some(name) = &input.function_name {
        let function = authorize_function(call, name).await?;
        let target = &function.target;
        let source = Source::authorize(call, &previous.source_arn).await;
        new_requester = source.is_ok().then(|| requester(call.caller));
        // Changing the mapping's function or qualifier requires permission to read the event source.
        if previous.function != target.key.to_string() || previous.scope() != target.scope() {
            check_unique(call, target, &previous, false)?;
            source?.check_timeout(&function)?;
        }
        new_target = Some(function.target);
    }
    call.auth
        .destinations(input.destination_config.as_ref())
        .await?;
    let updated = call
        .update::<Mapping>(key.to_string(), &|mapping| {
            if let Some(target) = &new_target {
                mapping.function = target.key.to_string();
                mapping.qualifier.clone_from(&target.qualifier);
            }
            mapping.requester = new_requester.clone().or(mapping.requester.take());
            mapping.modified_ms = call.host.now_ms();
            mapping_settings::apply(mapping, input.clone())
        })
        .await?;
    let mapping = updated.ok_or_else(resource_not_found)?;
    let transition = match (previous.is_enabled, mapping.is_enabled) {
        (false, false) => None,
        (false, true) => Some("Enabling"),
        (true, false) => Some("Disabling"),
        (true, true) => Some("Updating"),
    };
    Ok(describe(call, mapping, transition, None))
}

pub(super) async fn delete(
    call: &Call<'_>,
    input: DeleteEventSourceMappingRequest,
) -> Result<EventSourceMappingConfiguration, Failure> {
    let key = call.key(&input.uuid);
    let mapping = authorized_mapping(call, &key).await?;
    call.replace::<Mapping>(key.to_string(), None).await?;
    call.broker.checkpoints().remove(&mapping.uuid).await?;
    Ok(describe(call, mapping, Some("Deleting"), None))
}
