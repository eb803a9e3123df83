//! Merges an update into a pipe's settings, and fills in their defaults.
//!
//! Source: the API reference of `UpdatePipe`. An omitted member keeps its value, also inside `SourceParameters`,
//! `EnrichmentParameters` and `TargetParameters`. One service's parameters, such as `SqsQueueParameters`, are replaced
//! as a whole.

use levada_host::Host;
use levada_wire::AwsError;

use super::call::invalid;
use crate::limits::{QUEUE_BATCH_SIZE_DEFAULT, STREAM_BATCH_SIZE_DEFAULT};
use crate::model::PipeRow;
use crate::shapes::{
    CreatePipeRequest, PipeEnrichmentParameters, PipeSourceKinesisStreamParameters,
    PipeSourceParameters, PipeTargetParameters, UpdatePipeRequest,
};
use crate::stage::Kind;

pub(super) fn merge_update(
    host: &Host,
    old: CreatePipeRequest,
    input: UpdatePipeRequest,
) -> Result<CreatePipeRequest, AwsError> {
    let (enrichment, target) = (
        input.enrichment.or(old.enrichment),
        input.target.unwrap_or(old.target),
    );
    let source_parameters = source_parameters(
        old.source_parameters.unwrap_or_default(),
        input.source_parameters.unwrap_or_default(),
    )?;
    let enrichment_parameters = enrichment_parameters(
        enrichment.as_deref().and_then(|arn| host.classify(arn)),
        old.enrichment_parameters.unwrap_or_default(),
        input.enrichment_parameters.unwrap_or_default(),
    );
    let mut retained = old.target_parameters.unwrap_or_default();
    if let Some(queue) = &mut retained.sqs_queue_parameters {
        // A standard queue or topic would reject every message.
        queue
            .message_deduplication_id
            .take_if(|_| !target.ends_with(".fifo"));
    }
    let target_parameters = target_parameters(
        host.classify(&target),
        retained,
        input.target_parameters.unwrap_or_default(),
    );
    Ok(CreatePipeRequest {
        description: input.description.or(old.description),
        desired_state: input.desired_state.or(old.desired_state),
        log_configuration: input.log_configuration.or(old.log_configuration),
        role_arn: input.role_arn,
        source_parameters: Some(source_parameters),
        enrichment,
        enrichment_parameters: Some(enrichment_parameters),
        target,
        target_parameters: Some(target_parameters),
        ..old
    })
}

fn source_parameters(
    old: PipeSourceParameters,
    new: PipeSourceParameters,
) -> Result<PipeSourceParameters, AwsError> {
    Ok(PipeSourceParameters {
        filter_criteria: new.filter_criteria.or(old.filter_criteria),
        sqs_queue_parameters: new.sqs_queue_parameters.or(old.sqs_queue_parameters),
        kinesis_stream_parameters: stream_parameters(
            old.kinesis_stream_parameters,
            new.kinesis_stream_parameters,
        )?,
        dynamo_db_stream_parameters: stream_parameters(
            old.dynamo_db_stream_parameters,
            new.dynamo_db_stream_parameters,
        )?,
    })
}

/// Merges updated stream parameters. The starting position cannot be updated, so the old one is retained.
fn stream_parameters(
    old: Option<PipeSourceKinesisStreamParameters>,
    new: Option<PipeSourceKinesisStreamParameters>,
) -> Result<Option<PipeSourceKinesisStreamParameters>, AwsError> {
    let (old, new) = match (old, new) {
        (Some(old), Some(new)) => (old, new),
        (old, new) => return Ok(new.or(old)),
    };
    if new.starting_position.is_some() && new.starting_position != old.starting_position {
        return Err(invalid(
            "StartingPosition cannot be changed. Create a new pipe.",
        ));
    }
    Ok(Some(PipeSourceKinesisStreamParameters {
        starting_position: old.starting_position,
        starting_position_timestamp: old.starting_position_timestamp,
        ..new
    }))
}

/// Merges the parameters of one service. The old ones are dropped if the destination is now of another kind. Empty
/// parameters count as absent.
fn service_parameters<T: Default + PartialEq>(
    old: Option<T>,
    new: Option<T>,
    applies: bool,
) -> Option<T> {
    new.or(old.filter(|_| applies))
        .filter(|parameters| *parameters != T::default())
}

fn enrichment_parameters(
    kind: Option<Kind>,
    old: PipeEnrichmentParameters,
    new: PipeEnrichmentParameters,
) -> PipeEnrichmentParameters {
    PipeEnrichmentParameters {
        input_template: new.input_template.or(old.input_template),
        http_parameters: service_parameters(
            old.http_parameters,
            new.http_parameters,
            kind == Some(Kind::Api),
        ),
    }
}

fn target_parameters(
    kind: Option<Kind>,
    old: PipeTargetParameters,
    new: PipeTargetParameters,
) -> PipeTargetParameters {
    PipeTargetParameters {
        input_template: new.input_template.or(old.input_template),
        lambda_function_parameters: service_parameters(
            old.lambda_function_parameters,
            new.lambda_function_parameters,
            kind == Some(Kind::Function),
        ),
        kinesis_stream_parameters: service_parameters(
            old.kinesis_stream_parameters,
            new.kinesis_stream_parameters,
            kind == Some(Kind::Stream),
        ),
        sqs_queue_parameters: service_parameters(
            old.sqs_queue_parameters,
            new.sqs_queue_parameters,
            matches!(kind, Some(Kind::Queue | Kind::Topic)),
        ),
        http_parameters: service_parameters(
            old.http_parameters,
            new.http_parameters,
            kind == Some(Kind::Api),
        ),
        event_bridge_event_bus_parameters: service_parameters(
            old.event_bridge_event_bus_parameters,
            new.event_bridge_event_bus_parameters,
            kind == Some(Kind::Bus),
        ),
        cloud_watch_logs_parameters: service_parameters(
            old.cloud_watch_logs_parameters,
            new.cloud_watch_logs_parameters,
            kind == Some(Kind::LogGroup),
        ),
    }
}

/// Removes the settings whose values are empty.
pub(super) fn remove_empty(settings: &mut CreatePipeRequest) {
    settings.enrichment.take_if(|arn| arn.is_empty());
    if let Some(enrichment) = &mut settings.enrichment_parameters {
        enrichment.input_template.take_if(|text| text.is_empty());
    }
    if let Some(target) = &mut settings.target_parameters {
        target.input_template.take_if(|text| text.is_empty());
    }
    let Some(source) = &mut settings.source_parameters else {
        return;
    };
    source
        .filter_criteria
        .take_if(|criteria| criteria.filters.as_ref().is_none_or(Vec::is_empty));
    for stream in stream_parameters_mut(source) {
        stream
            .dead_letter_config
            .take_if(|config| config.arn.is_none());
    }
}

/// The settings that `DescribePipe` returns. As on AWS, the only default that it shows is the batch size.
pub(super) fn settings_for_describe(row: &PipeRow) -> CreatePipeRequest {
    let mut settings = row.settings.clone();
    // Older versions stored empty templates.
    remove_empty(&mut settings);
    settings.enrichment_parameters.get_or_insert_default();
    settings.target_parameters.get_or_insert_default();
    let source = settings.source_parameters.get_or_insert_default();
    if row.source_service() == "sqs" {
        let queue = source.sqs_queue_parameters.get_or_insert_default();
        queue.batch_size.get_or_insert(QUEUE_BATCH_SIZE_DEFAULT);
    }
    for stream in stream_parameters_mut(source) {
        stream.batch_size.get_or_insert(STREAM_BATCH_SIZE_DEFAULT);
    }
    settings
}

fn stream_parameters_mut(
    source: &mut PipeSourceParameters,
) -> impl Iterator<Item = &mut PipeSourceKinesisStreamParameters> {
    source
        .kinesis_stream_parameters
        .iter_mut()
        .chain(&mut source.dynamo_db_stream_parameters)
}
