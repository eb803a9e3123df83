//! Turns a schedule's target into the records of one invocation.

use levada_host::delivery::{LoopGuard, Parameters, Record, Route, Sender, TargetKind as Kind};
use levada_host::time_zones::Database;
use levada_host::{Host, clock};
use levada_types::{AccountId, Region};
use levada_wire::message::Uuid;
use levada_wire::message::deduplication::hash;
use serde_json::json;

use crate::model::{DEFAULT_GROUP, GroupKey, Progress, SERVICE, Schedule};
use crate::shapes::Target;
use crate::timetable::Timetable;
use crate::universal::{self, bus_event};

const SENDER: Sender = Sender {
    needs_source_condition: true,
    loop_guard: LoopGuard::RatesAndHops,
    ..Sender::with_principal(SERVICE, "scheduler.amazonaws.com")
};

/// One attempt to invoke a schedule's target. Errors are messages of a `ValidationException`.
pub(crate) struct Invocation<'a> {
    group: GroupKey<'a>,
    /// As on AWS, policies see the group as the source.
    pub(crate) group_arn: String,
    pub(crate) schedule_arn: String,
    pub(crate) target: &'a Target,
    pub(crate) scheduled_ms: u64,
    pub(crate) is_one_time: bool,
    attempt: u32,
    /// The invocation's ID, which is the same for all attempts.
    pub(crate) id: String,
}

impl<'a> Invocation<'a> {
    pub(crate) fn new(
        group: GroupKey<'a>,
        schedule: &'a Schedule,
        scheduled_ms: u64,
        attempt: u32,
    ) -> Self {
        let schedule_arn = group.schedule_arn(&schedule.settings.name);
        let id = Uuid::from_random_bytes(hash(
            format!("{schedule_arn} {} {scheduled_ms}", schedule.created_ms).as_bytes(),
        ));
        Self {
            group,
            group_arn: group.arn(),
            schedule_arn,
            target: &schedule.settings.target,
            is_one_time: schedule.settings.schedule_expression.starts_with("at"),
            scheduled_ms,
            attempt,
            id: id.text().to_string(),
        }
    }

    /// The next attempt. Its ID is the same under any time zone rules.
    pub(crate) fn pending(
        group: GroupKey<'a>,
        schedule: &'a Schedule,
        progress: &Progress,
    ) -> Self {
        Self {
            scheduled_ms: progress.scheduled_ms(),
            ..Self::new(
                group,
                schedule,
                progress.occurrence_ms,
                progress.failures + 1,
            )
        }
    }

    pub(crate) fn route(&'a self, target: &'a str) -> Route<'a> {
        // A one-time schedule must fire even if its account is at its storage quota, which schedules themselves may
        // have filled.
        let sender = Sender {
            may_overdraw: self.is_one_time,
            ..SENDER
        };
        Route {
            role: Some(&self.target.role_arn),
            ..sender.route(self.group.account, &self.group_arn, target)
        }
    }

    pub(crate) fn dead_letter_arn(&self) -> Option<&'a str> {
        self.target.dead_letter_config.as_ref()?.arn.as_deref()
    }

    /// The `Input` with its context attributes replaced, or else the default event.
    pub(crate) fn input(&self) -> String {
        let time = clock::iso(self.scheduled_ms);
        let Some(input) = &self.target.input else {
            return json!({
                "version": "0",
                "id": self.id,
                "detail-type": "Scheduled Event",
                "source": "aws.scheduler",
                "account": self.group.account.to_string(),
                "time": time,
                "region": self.group.region.as_str(),
                "resources": [self.schedule_arn],
                "detail": "{}",
            })
            .to_string();
        };
        input
            .replace("<aws.scheduler.schedule-arn>", &self.schedule_arn)
            .replace("<aws.scheduler.scheduled-time>", &time)
            .replace("<aws.scheduler.execution-id>", &self.id)
            .replace("<aws.scheduler.attempt-number>", &self.attempt.to_string())
    }

    /// Each record with the ARN of its destination.
    pub(crate) fn records(&self, host: &Host) -> Result<Vec<(String, Record)>, String> {
        self.records_for(host.classify(&self.target.arn))
    }

    fn records_for(&self, kind: Option<Kind>) -> Result<Vec<(String, Record)>, String> {
        let (target, input) = (self.target, self.input());
        for (member, is_set, its_kind) in [
            (
                "SqsParameters",
                target.sqs_parameters.is_some(),
                Kind::Queue,
            ),
            (
                "KinesisParameters",
                target.kinesis_parameters.is_some(),
                Kind::Stream,
            ),
            (
                "EventBridgeParameters",
                target.event_bridge_parameters.is_some(),
                Kind::Bus,
            ),
        ] {
            if is_set && kind != Some(its_kind) {
                return Err(format!(
                    "{member} is not supported for the target {}.",
                    target.arn
                ));
            }
        }
        if let Some((_, action)) = target.arn.split_once(":scheduler:::aws-sdk:") {
            return universal::records(self.group, action, &input);
        }
        let required =
            |member| format!("{member} must be specified for the target {}.", target.arn);
        let record = match kind {
            Some(Kind::Queue) => {
                let group_id = target.sqs_parameters.clone().and_then(|sqs| sqs.message_group_id);
                if group_id.is_none() && target.arn.ends_with(".fifo") { return Err(required("SqsParameters.MessageGroupId")); }
                Record { deduplication_id: Some(self.id.clone()), parameters: Some(Box::new(Parameters { group_id, ..Parameters::default() })), ..Record::new(input) }
            }
            Some(Kind::Topic) if target.arn.ends_with(".fifo") => return Err("A FIFO topic requires the universal target arn:aws:scheduler:::aws-sdk:sns:publish.".to_owned()),
            Some(Kind::Topic | Kind::Plain) => Record::new(input),
            Some(Kind::Function) => universal::function_event(input)?,
            Some(Kind::Stream) => Record { key: Some(target.kinesis_parameters.clone().ok_or_else(|| required("KinesisParameters"))?.partition_key), ..Record::new(input) },
            Some(Kind::Bus) => {
                let event = target.event_bridge_parameters.clone().ok_or_else(|| required("EventBridgeParameters"))?;
                let detail = target.input.as_ref().map_or_else(|| "{}".to_owned(), |_| input);
                bus_event(event.source, event.detail_type, vec![self.schedule_arn.clone()], detail)?
            }
            Some(Kind::Api | Kind::LogGroup) | None => return Err(format!("{} is not a supported target. Use a queue, topic, stream, delivery stream, function or event bus.", target.arn)),
        };
        Ok(vec![(target.arn.clone(), record)])
    }

    /// The ARNs of the destinations.
    pub(crate) fn destinations(&self, host: &Host) -> Result<Vec<String>, String> {
        Ok(self
            .records(host)?
            .into_iter()
            .map(|(arn, _)| arn)
            .collect())
    }
}

/// Evaluates the JSON input of `CreateSchedule`, for the fuzz target. Returns whether it is valid.
///
/// # Panics
/// On a bug.
pub fn fuzz_schedule(input: &[u8]) -> bool {
    const NOW_MS: u64 = 1_805_007_000_000;
    let schedule = Schedule {
        settings: serde_json::from_slice(input).unwrap_or_default(),
        ..Schedule::default()
    };
    let Ok(timetable) = Timetable::new(&schedule, &Database::embedded()) else {
        return false;
    };
    assert!(
        timetable
            .next(NOW_MS)
            .is_none_or(|next_ms| next_ms > NOW_MS)
    );
    let mut legacy = Progress {
        occurrence_ms: NOW_MS,
        ..Progress::default()
    };
    legacy.recompute(&timetable, NOW_MS);
    let group = GroupKey {
        account: AccountId::DEFAULT,
        region: &Region::us_east_1(),
        name: DEFAULT_GROUP,
    };
    let invocation = Invocation::new(group, &schedule, NOW_MS, 1);
    let kinds = [
        Kind::Queue,
        Kind::Topic,
        Kind::Stream,
        Kind::Function,
        Kind::Bus,
    ];
    kinds
        .map(|kind| invocation.records_for(Some(kind)).is_ok())
        .contains(&true)
}
