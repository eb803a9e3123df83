//! The stored pipe.

use std::collections::BTreeMap;

use levada_broker::Document;
use levada_host::Host;
use levada_host::auth::resource::Arn;
use levada_host::delivery::{DeliveryError, ErrorKind, LoopGuard, Route, Sender, Source};
use levada_host::tags::Tags;
use levada_types::{AccountId, Region};
use levada_worker::{Position, Start};
use serde::{Deserialize, Serialize};

use crate::shapes::{CreatePipeRequest, PipeSourceKinesisStreamParameters, RequestedPipeState};

pub(crate) const SERVICE: &str = "pipes";
const SENDER: Sender = Sender {
    needs_source_condition: true,
    can_forward: true,
    loop_guard: LoopGuard::RatesAndHops,
    may_overdraw: false,
    ..Sender::with_principal(SERVICE, "pipes.amazonaws.com")
};

pub(crate) fn row_name(account: AccountId, region: &Region, name: &str) -> String {
    format!("{account}:{region}:{name}")
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PipeRow {
    pub(crate) arn: String,
    /// The ID under which the pipe's checkpoints are stored. A recreated pipe gets a new one.
    pub(crate) uuid: String,
    /// The pipe's settings, without its tags.
    pub(crate) settings: CreatePipeRequest,
    pub(crate) tags: Tags,
    pub(crate) created_ms: u64,
    pub(crate) modified_ms: u64,
    /// The ID of a stream source, which distinguishes it from a later stream with its name.
    pub(crate) stream: Option<u64>,
    /// The starting position in each shard of a stream source, by shard number.
    pub(crate) starts: BTreeMap<u32, u64>,
}

impl Document for PipeRow {
    const KIND: &'static str = "pipes/pipe";
}

impl PipeRow {
    pub(crate) fn is_running(&self) -> bool {
        self.settings.desired_state != Some(RequestedPipeState::Stopped)
    }

    pub(crate) fn account(&self) -> AccountId {
        Arn::parse(&self.arn).map_or(AccountId::DEFAULT, |arn| arn.account)
    }

    /// The route to a destination, or from the source.
    pub(crate) fn route<'a>(&'a self, other: &'a str) -> Route<'a> {
        Route {
            role: Some(&self.settings.role_arn),
            ..SENDER.route(self.account(), &self.arn, other)
        }
    }

    pub(crate) fn source_service(&self) -> &str {
        Arn::parse(&self.settings.source).map_or("", |arn| arn.service)
    }

    /// The source, if the pipe may read it now.
    pub(crate) fn source<'a>(&'a self, host: &'a Host) -> Result<Source<'a>, DeliveryError> {
        match host.check_source(&self.route(&self.settings.source))? {
            Source::Stream(stream) if self.stream.is_some_and(|id| id != stream.row.stream) => Err(ErrorKind::NotFound.error("The source stream was deleted. Recreate the pipe to read the new stream with its name.")),
            source => Ok(source),
        }
    }

    /// Records the result of an access to the source.
    pub(crate) fn report_source<T>(
        &self,
        host: &Host,
        result: Result<T, DeliveryError>,
    ) -> Option<T> {
        host.deliveries.set(
            &self.route(&self.settings.source),
            result.as_ref().err().map(|error| error.message.as_str()),
        );
        result.ok()
    }

    /// Why the pipe cannot read its source.
    pub(crate) fn source_error(&self, host: &Host) -> Option<String> {
        self.source(host)
            .err()
            .map(|error| error.message)
            .or_else(|| {
                Some(
                    host.deliveries
                        .failure(&self.arn, &self.settings.source)?
                        .message,
                )
            })
    }

    /// The pipe's filter patterns, as JSON text.
    pub(crate) fn patterns(&self) -> impl Iterator<Item = &str> {
        let source = self.settings.source_parameters.iter();
        source
            .flat_map(|source| &source.filter_criteria)
            .flat_map(|criteria| criteria.filters.iter().flatten())
            .map(|filter| filter.pattern.as_deref().unwrap_or_default())
    }

    pub(crate) fn stream_parameters(&self) -> Option<&PipeSourceKinesisStreamParameters> {
        let parameters = self.settings.source_parameters.as_ref()?;
        parameters
            .kinesis_stream_parameters
            .as_ref()
            .or(parameters.dynamo_db_stream_parameters.as_ref())
    }

    pub(crate) fn dead_letter_arn(&self) -> Option<&str> {
        self.stream_parameters()?
            .dead_letter_config
            .as_ref()?
            .arn
            .as_deref()
    }

    /// The ARNs of all resources that the pipe sends to.
    pub(crate) fn destinations(&self) -> Vec<&str> {
        [
            self.settings.enrichment.as_deref(),
            Some(&self.settings.target),
            self.dead_letter_arn(),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    /// Where the pipe starts in a shard of its stream.
    pub(crate) fn start(&self, shard: u32) -> Start<Position> {
        let first = self.starts.get(&shard).copied().unwrap_or(1);
        Start {
            reader: self.uuid.clone(),
            name: shard.to_string(),
            progress: Position::new(first, self.created_ms),
        }
    }
}
