//! Validates, updates and describes the settings of an event source mapping.

use levada_host::Failure;
use levada_types::Timestamp;

use crate::error::invalid;
use crate::limits::FILTERS_MAX;
use crate::model::mapping::{Mapping, SourceKind, StartingPosition};
use crate::model::name::ResourceKey;
use crate::shapes::{
    CreateEventSourceMappingRequest, DestinationConfig, EventSourceMappingConfiguration,
    EventSourcePosition, Filter, FilterCriteria, FunctionResponseType, OnFailure, ScalingConfig,
    UpdateEventSourceMappingRequest,
};
use crate::workers::filters::is_pattern;

/// The API's value for an unlimited record age or retry count.
const UNLIMITED: i64 = -1;
const RECORD_AGE_SECS_MIN: u32 = 60;
/// Maximum batch size for a queue source without a batching window.
const BATCH_SIZE_WITHOUT_WINDOW_MAX: u32 = 10;

pub(super) fn starting_position(
    source: SourceKind,
    input: &CreateEventSourceMappingRequest,
) -> Result<StartingPosition, Failure> {
    let is_queue = source == SourceKind::Queue;
    match (input.starting_position, input.starting_position_timestamp) {
        (Some(_), _) if is_queue => Err(invalid(
            "StartingPosition is not valid for SQS event sources.",
        )),
        (Some(EventSourcePosition::AtTimestamp), _) if source == SourceKind::Table => Err(invalid(
            "Unsupported starting position for a DynamoDB stream. Use TRIM_HORIZON or LATEST.",
        )),
        (Some(EventSourcePosition::AtTimestamp), Some(time)) => {
            Ok(StartingPosition::At(time.as_millis()))
        }
        (Some(EventSourcePosition::AtTimestamp), None) => Err(invalid(
            "StartingPositionTimestamp is required for AT_TIMESTAMP starting position.",
        )),
        (_, Some(_)) => Err(invalid(
            "StartingPositionTimestamp is valid only if StartingPosition is AT_TIMESTAMP.",
        )),
        (None, None) if !is_queue => Err(invalid(
            "1 validation error detected: Value null at 'startingPosition' failed to satisfy constraint: Member must not be null.",
        )),
        (Some(EventSourcePosition::Latest), None) => Ok(StartingPosition::Latest),
        (Some(EventSourcePosition::TrimHorizon) | None, None) => Ok(StartingPosition::Horizon),
    }
}

/// The first member of a request that does not apply to the source. Deployment tools send zero values for unset
/// members.
fn unsupported_member(
    source: SourceKind,
    input: &UpdateEventSourceMappingRequest,
) -> Option<&'static str> {
    fn is_set<T: Default + PartialEq>(member: &Option<T>) -> bool {
        member.as_ref().is_some_and(|value| *value != T::default())
    }
    let destinations = input.destination_config.as_ref();
    let members: &[_] = if source == SourceKind::Queue {
        &[
            (
                "BisectBatchOnFunctionError",
                is_set(&input.bisect_batch_on_function_error),
            ),
            (
                "MaximumRecordAgeInSeconds",
                is_set(&input.maximum_record_age_in_seconds),
            ),
            (
                "MaximumRetryAttempts",
                is_set(&input.maximum_retry_attempts),
            ),
            (
                "ParallelizationFactor",
                is_set(&input.parallelization_factor),
            ),
            (
                "TumblingWindowInSeconds",
                is_set(&input.tumbling_window_in_seconds),
            ),
            ("DestinationConfig", is_set(&input.destination_config)),
        ]
    } else {
        &[
            ("ScalingConfig", is_set(&input.scaling_config)),
            (
                "DestinationConfig",
                destinations.is_some_and(|config| is_set(&config.on_success)),
            ),
        ]
    };
    members
        .iter()
        .find_map(|(name, is_set)| is_set.then_some(*name))
}

fn filter_patterns(criteria: FilterCriteria) -> Result<Vec<String>, Failure> {
    let filters = criteria.filters.unwrap_or_default();
    if filters.len() > FILTERS_MAX {
        return Err(invalid(format!(
            "A mapping can have at most {FILTERS_MAX} filters. Combine patterns with $or."
        )));
    }
    let patterns = filters
        .into_iter()
        .map(|filter| filter.pattern.filter(|text| is_pattern(text)));
    patterns
        .collect::<Option<_>>()
        .ok_or_else(|| invalid("Invalid filter pattern definition."))
}

/// Applies the members that are set in a request, other than its function.
pub(super) fn apply(
    mapping: &mut Mapping,
    input: UpdateEventSourceMappingRequest,
) -> Result<(), Failure> {
    fn set<T>(field: &mut T, value: Option<T>) {
        if let Some(value) = value {
            *field = value;
        }
    }
    /// Updates an optional setting. An empty value removes it.
    fn set_or_clear<T: Default + PartialEq>(field: &mut Option<T>, value: Option<T>) {
        set(
            field,
            value.map(|value| (value != T::default()).then_some(value)),
        );
    }
    if let Some(name) = unsupported_member(mapping.source, &input) {
        return Err(invalid(format!(
            "Unsupported {name} parameter for given event source mapping type."
        )));
    }
    let limit = |value: i64| u32::try_from(value).ok();
    mapping.set_enabled(input.enabled.unwrap_or(mapping.is_enabled));
    set(&mut mapping.batch_size, input.batch_size);
    set(
        &mut mapping.window_secs,
        input.maximum_batching_window_in_seconds,
    );
    set(&mut mapping.tumbling_secs, input.tumbling_window_in_seconds);
    set(
        &mut mapping.parallelization_factor,
        input.parallelization_factor,
    );
    set(&mut mapping.bisects, input.bisect_batch_on_function_error);
    set(
        &mut mapping.age_max_secs,
        input.maximum_record_age_in_seconds.map(limit),
    );
    set(
        &mut mapping.retries_max,
        input.maximum_retry_attempts.map(limit),
    );
    if let Some(criteria) = input.filter_criteria {
        mapping.filters = filter_patterns(criteria)?;
    }
    if let Some(types) = input.function_response_types {
        mapping.reports_failures = types.contains(&FunctionResponseType::ReportBatchItemFailures);
    }
    if let Some(scaling) = input.scaling_config {
        mapping.concurrency_max = scaling.maximum_concurrency;
    }
    if let Some(destinations) = input.destination_config {
        mapping.on_failure = destinations.failure_arn().map(str::to_owned);
    }
    set_or_clear(&mut mapping.kms_key_arn, input.kms_key_arn);
    set_or_clear(&mut mapping.logging_config, input.logging_config);
    set_or_clear(&mut mapping.poller_config, input.provisioned_poller_config);
    set_or_clear(&mut mapping.metrics_config, input.metrics_config);
    mapping
        .metrics_config
        .take_if(|config| config.metrics.as_ref().is_some_and(Vec::is_empty));
    check_limits(mapping)
}

fn check_limits(mapping: &Mapping) -> Result<(), Failure> {
    let is_queue = mapping.source == SourceKind::Queue;
    let is_fifo = is_queue && mapping.source_arn.ends_with(".fifo");
    let is_large = mapping.batch_size > BATCH_SIZE_WITHOUT_WINDOW_MAX;
    let message = if is_fifo && mapping.window_secs > 0 {
        "Batching window is not supported for FIFO queues."
    } else if is_fifo && is_large {
        "Batch size for FIFO queues must be at most 10."
    } else if is_queue && is_large && mapping.window_secs == 0 {
        "Maximum batch window in seconds must be greater than 0 if maximum batch size is greater than 10"
    } else if mapping
        .age_max_secs
        .is_some_and(|secs| secs < RECORD_AGE_SECS_MIN)
    {
        "MaximumRecordAgeInSeconds must be -1, or at least 60."
    } else {
        return Ok(());
    };
    Err(invalid(message))
}

/// The members of a mapping's description that depend only on its row.
pub(super) fn describe(mapping: Mapping) -> EventSourceMappingConfiguration {
    let function = ResourceKey::parse(&mapping.function);
    let filters: Vec<_> = mapping
        .filters
        .into_iter()
        .map(|pattern| Filter {
            pattern: Some(pattern),
        })
        .collect();
    let response_type = mapping
        .reports_failures
        .then_some(FunctionResponseType::ReportBatchItemFailures);
    let common = EventSourceMappingConfiguration {
        uuid: Some(mapping.uuid),
        event_source_arn: Some(mapping.source_arn),
        function_arn: function.map(|key| key.qualified_arn(mapping.qualifier.as_deref())),
        batch_size: Some(mapping.batch_size),
        maximum_batching_window_in_seconds: Some(mapping.window_secs),
        function_response_types: Some(response_type.into_iter().collect()),
        filter_criteria: (!filters.is_empty()).then_some(FilterCriteria {
            filters: Some(filters),
        }),
        scaling_config: mapping.concurrency_max.map(|max| ScalingConfig {
            maximum_concurrency: Some(max),
        }),
        metrics_config: mapping.metrics_config,
        logging_config: mapping.logging_config,
        provisioned_poller_config: mapping.poller_config,
        last_modified: Some(Timestamp::from_millis(mapping.modified_ms)),
        state_transition_reason: Some("USER_INITIATED".to_owned()),
        ..Default::default()
    };
    if mapping.source == SourceKind::Queue {
        return common;
    }
    let reason = if mapping.is_source_closed && !mapping.is_enabled {
        "Unrecoverable error"
    } else {
        "User action"
    };
    let (position, start_ms) = match mapping.start {
        StartingPosition::Horizon => (EventSourcePosition::TrimHorizon, None),
        StartingPosition::Latest => (EventSourcePosition::Latest, None),
        StartingPosition::At(ms) => (EventSourcePosition::AtTimestamp, Some(ms)),
    };
    EventSourceMappingConfiguration {
        starting_position: Some(position),
        starting_position_timestamp: start_ms.map(Timestamp::from_millis),
        bisect_batch_on_function_error: Some(mapping.bisects),
        destination_config: Some(DestinationConfig {
            on_success: None,
            on_failure: Some(OnFailure {
                destination: mapping.on_failure,
            }),
        }),
        maximum_record_age_in_seconds: Some(mapping.age_max_secs.map_or(UNLIMITED, i64::from)),
        maximum_retry_attempts: Some(mapping.retries_max.map_or(UNLIMITED, i64::from)),
        parallelization_factor: Some(mapping.parallelization_factor),
        tumbling_window_in_seconds: Some(mapping.tumbling_secs),
        state_transition_reason: Some(reason.to_owned()),
        ..common
    }
}
