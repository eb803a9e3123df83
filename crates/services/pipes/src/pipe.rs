//! A validated pipe in the form in which workers run it.

use std::sync::Arc;

use levada_host::Host;
use levada_policy::pattern::{Pattern, PatternIndex};
use levada_worker::RouteWatch;

use crate::model::PipeRow;
use crate::shapes::{KinesisStreamStartPosition as Start, PipeTargetParameters};
use crate::stage::{Kind, Stage};

/// The current version of a pipe, while it is running on this node.
pub(crate) type PipeWatch = RouteWatch<Arc<Pipe>>;

pub(crate) struct Pipe {
    pub(crate) row: PipeRow,
    /// The filter patterns. An event passes if any pattern matches, or if there are none.
    pub(crate) patterns: Vec<Pattern>,
    pub(crate) index: PatternIndex,
    pub(crate) enrichment: Option<Stage>,
    pub(crate) target: Stage,
}

impl PartialEq for Pipe {
    fn eq(&self, other: &Self) -> bool {
        self.row.modified_ms == other.row.modified_ms
    }
}

impl Pipe {
    /// Validates and compiles a pipe. The error is the message of a `ValidationException`.
    pub(crate) fn new(host: &Host, row: PipeRow) -> Result<Self, String> {
        check_source(host, &row)?;
        let settings = &row.settings;
        let patterns: Result<Vec<_>, _> = row.patterns().map(Pattern::parse).collect();
        let (patterns, mut index) = (
            patterns.map_err(|error| format!("Invalid filter pattern: {error}"))?,
            PatternIndex::default(),
        );
        patterns
            .iter()
            .enumerate()
            .for_each(|(number, pattern)| index.insert(number, pattern));
        let pipe = Self {
            enrichment: settings
                .enrichment
                .as_deref()
                .map(|arn| enrichment(host, &row, arn))
                .transpose()?,
            target: Stage::new(
                host,
                &row,
                &settings.target,
                settings.target_parameters.clone().unwrap_or_default(),
            )?,
            patterns,
            index,
            row,
        };
        pipe.check_keys().map(|()| pipe)
    }

    fn is_enriched_in_batches(&self) -> bool {
        self.enrichment
            .as_ref()
            .is_some_and(|stage| stage.kind == Kind::Function)
    }

    /// Whether the pipe invokes a function with batches, so that one event can make a whole batch fail.
    pub(crate) fn invokes_function(&self) -> bool {
        self.target.kind == Kind::Function || self.is_enriched_in_batches()
    }

    /// Checks that a target that needs a group or partition key gets one. The default is the source's key, which a
    /// function's output lacks.
    fn check_keys(&self) -> Result<(), String> {
        let is_ordered =
            self.row.source_service() != "sqs" || self.row.settings.source.ends_with(".fifo");
        let (parameters, is_enriched) = (&self.target.parameters, self.is_enriched_in_batches());
        let group = parameters
            .sqs_queue_parameters
            .as_ref()
            .and_then(|queue| queue.message_group_id.as_deref());
        let member = match self.target.kind {
            Kind::Stream if is_enriched && parameters.kinesis_stream_parameters.is_none() => {
                "KinesisStreamParameters.PartitionKey"
            }
            _ if self.target.is_fifo()
                && (is_enriched || !is_ordered)
                && group.is_none_or(str::is_empty) =>
            {
                "SqsQueueParameters.MessageGroupId"
            }
            _ => return Ok(()),
        };
        Err(format!(
            "TargetParameters.{member} is required for {}.",
            self.target.arn
        ))
    }
}

fn enrichment(host: &Host, row: &PipeRow, arn: &str) -> Result<Stage, String> {
    if !matches!(host.classify(arn), Some(Kind::Function | Kind::Api)) {
        return Err(format!(
            "{arn} is not a supported enrichment. Use a function or an API destination."
        ));
    }
    let own = row
        .settings
        .enrichment_parameters
        .clone()
        .unwrap_or_default();
    let mut stage = Stage::new(
        host,
        row,
        arn,
        PipeTargetParameters {
            input_template: own.input_template,
            http_parameters: own.http_parameters,
            ..PipeTargetParameters::default()
        },
    )?;
    stage.awaits_response = true;
    Ok(stage)
}

fn check_source(host: &Host, row: &PipeRow) -> Result<(), String> {
    let (source, parameters) = (
        &row.settings.source,
        row.settings.source_parameters.clone().unwrap_or_default(),
    );
    for (member, is_set, service) in [
        (
            "SqsQueueParameters",
            parameters.sqs_queue_parameters.is_some(),
            "sqs",
        ),
        (
            "KinesisStreamParameters",
            parameters.kinesis_stream_parameters.is_some(),
            "kinesis",
        ),
        (
            "DynamoDBStreamParameters",
            parameters.dynamo_db_stream_parameters.is_some(),
            "dynamodb",
        ),
    ] {
        match (is_set, row.source_service() == service) {
            (true, false) => {
                return Err(format!(
                    "{member} is not supported for the source {source}."
                ));
            }
            (false, true) if service != "sqs" => {
                return Err(format!(
                    "SourceParameters.{member} is required for the source {source}."
                ));
            }
            _ => {}
        }
    }
    let start = row
        .stream_parameters()
        .map(|stream| (stream.starting_position, stream.starting_position_timestamp));
    let is_valid_dead_letter = |arn: &str| {
        matches!(host.classify(arn), Some(Kind::Queue | Kind::Topic)) && !arn.ends_with(".fifo")
    };
    Err(match start {
        _ if *source == row.settings.target => "The source and the target must differ.",
        _ if !row.dead_letter_arn().is_none_or(is_valid_dead_letter) => "DeadLetterConfig must specify a standard queue or topic.",
        None | Some((Some(Start::AtTimestamp), Some(_)) | (Some(Start::Latest | Start::TrimHorizon), None)) => return Ok(()),
        Some(_) => "StartingPosition is required. AT_TIMESTAMP requires StartingPositionTimestamp, and no other position accepts it.",
    }.to_owned())
}
