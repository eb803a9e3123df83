//! Admin operations: lists and shows alarms, and creates the recommended alarms for queues.

pub(crate) mod metrics;
pub(crate) mod topology;

use std::collections::{BTreeSet, VecDeque};
use std::ops::ControlFlow;

use levada_admin_model::alarms as model;
use levada_broker::{Broker, RouteError};
use levada_host::Failure;
use levada_host::admin::{
    AdminCall, AdminOperation, AdminResult, PAGE, Request, Scope, Target, ViewError,
};
use levada_host::auth::resource::Arn;
use levada_host::tags::Tags;
use serde_json::json;

use crate::alarms::Alarms;
use crate::alarms::history::HistoryItem;
use crate::model::{Alarm, AlarmMetric, AlarmSettings};
use crate::shapes::ComparisonOperator;

/// History items that `alarms/show` returns.
const HISTORY_ITEMS: usize = 20;
/// The default threshold for the age of a queue's oldest message.
const AGE_SECS_DEFAULT: usize = 300;

const ALARM: Target = Target::Named("cloudwatch", "alarm:");
const QUEUES: Target = Target::Resolved(selected_queue);

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("alarms/list", Target::Collection)
        .equivalent_to(&["cloudwatch:DescribeAlarms"]),
    AdminOperation::view("alarms/show", ALARM).equivalent_to(&[
        "cloudwatch:DescribeAlarms",
        "cloudwatch:DescribeAlarmHistory",
    ]),
    AdminOperation::change("alarms/ready", QUEUES).equivalent_to(&["cloudwatch:PutMetricAlarm"]),
    AdminOperation::view("metrics/list", Target::Collection).requiring(&["cloudwatch:ListMetrics"]),
];

/// The queue that the request names, if it does not select all.
fn selected_queue(call: AdminCall<'_>) -> Result<Vec<String>, ViewError> {
    let (scope, request) = (call.local_scope()?, call.parse::<Request>()?);
    Ok(Vec::from_iter(
        request.name.map(|name| scope.arn("sqs", &name)),
    ))
}

/// The tags of an alarm, for policy conditions.
pub(crate) fn tags(broker: &Broker, arn: &Arn<'_>) -> Option<Tags> {
    let alarm = Alarms::new(broker, arn.account, &arn.region).get(arn.name("alarm:")?)?;
    Some(alarm.tags)
}

pub(crate) async fn call(call: AdminCall<'_>) -> AdminResult {
    let (scope, request) = call.scope().await?;
    let alarms = Alarms::new(&scope.broker, scope.account, &scope.region);
    match call.name {
        "alarms/list" => list(call, &scope, alarms, request.after.as_deref()),
        "alarms/show" => show(&scope, alarms, request.name()?).await,
        "alarms/ready" => create_queue_alarms(call, &scope, alarms, &request).await,
        _ => Err(call.unknown()),
    }
}

fn list(
    call: AdminCall<'_>,
    scope: &Scope,
    alarms: Alarms<'_>,
    after: Option<&str>,
) -> AdminResult {
    let listed = alarms
        .list(after)
        .filter(|alarm| call.may_list(&alarms.arn(&alarm.name)));
    let page: Vec<_> = listed.take(PAGE).map(summary).collect();
    Ok(json!(model::AlarmList {
        origin: scope.origin(),
        after: page.get(PAGE - 1).map(|alarm| alarm.name.clone()),
        alarms: page
    }))
}

async fn show(scope: &Scope, alarms: Alarms<'_>, name: &str) -> AdminResult {
    let alarm = alarms
        .get(name)
        .ok_or_else(|| scope.missing("alarm", name))?;
    let mut history = VecDeque::new();
    let retain_newest = |_, item: HistoryItem| {
        history.push_front(model::HistoryItem {
            at_ms: item.at_ms,
            kind: item.kind.name().to_owned(),
            summary: item.summary,
        });
        history.truncate(HISTORY_ITEMS);
        ControlFlow::Continue(())
    };
    alarms.history(name).scan(0, retain_newest).await?;
    Ok(json!(model::AlarmDetails {
        origin: scope.origin(),
        alarm: summary(alarm),
        history: history.into()
    }))
}

fn summary(alarm: Alarm) -> model::Alarm {
    let settings = alarm.settings;
    let has_threshold = settings.composite.is_none();
    let source = match (settings.metric, settings.composite) {
        (Some(metric), _) => {
            let values = Vec::from_iter(metric.dimensions.into_iter().map(|(_, value)| value));
            format!(
                "{} of {} {}",
                metric.statistic,
                metric.name,
                values.join(", ")
            )
        }
        (None, Some(composite)) => composite.rule,
        (None, None) => "expressions".to_owned(),
    };
    model::Alarm {
        name: alarm.name,
        state: alarm.state.name().to_owned(),
        since_ms: alarm.transitioned_ms,
        reason: alarm.reason,
        metric: source,
        comparison: has_threshold.then(|| settings.comparison.name().to_owned()),
        threshold: has_threshold.then_some(settings.threshold),
        actions: settings.alarm_actions,
        actions_enabled: settings.actions_enabled,
    }
}

/// Creates an alarm on the age of each queue's oldest message, and one on the depth of each dead-letter queue.
async fn create_queue_alarms(
    call: AdminCall<'_>,
    scope: &Scope,
    alarms: Alarms<'_>,
    request: &Request,
) -> AdminResult {
    let Some(action) = &request.to else {
        let message = "the ARN of a topic or function to notify is required";
        return Err(ViewError::Malformed(message.to_owned()));
    };
    let (broker, age_secs) = (&scope.broker, request.count.unwrap_or(AGE_SECS_DEFAULT));
    let (mut planned, mut dead_letter_queues) = (Vec::new(), BTreeSet::new());
    for queue in broker
        .queues()
        .list(scope.account, &scope.region, "", None, usize::MAX)
    {
        let name = queue.name.as_str();
        if request.name.as_ref().is_some_and(|only| only != name) || !call.may_list(&queue.arn) {
            continue;
        }
        if broker
            .queues()
            .dead_letter_sources(queue.id, None, 1)
            .is_empty()
        {
            let settings = queue_alarm(name, "ApproximateAgeOfOldestMessage", age_secs, action);
            planned.push((format!("{name}-waits"), settings));
        }
        if let Some(target) = broker
            .queues()
            .dead_letters_of(&queue)
            .and_then(|policy| policy.queue)
            && call.may_list(&target.arn)
            && dead_letter_queues.insert(target.id)
        {
            let name = target.name.as_str();
            let settings = queue_alarm(name, "ApproximateNumberOfMessagesVisible", 0, action);
            planned.push((format!("{name}-has-dead-letters"), settings));
        }
    }
    if planned.is_empty() {
        return Err(match &request.name {
            Some(name) => scope.missing("queue", name),
            None => ViewError::Unknown("cannot create queue alarms: no queues exist".to_owned()),
        });
    }
    let notify = match action.split(':').nth(2) {
        Some("lambda") => "lambda:InvokeFunction",
        _ => "sns:Publish",
    };
    call.reject_denied(&[notify], action).await?;
    for (name, _) in &planned {
        call.reject_denied(&[], &alarms.arn(name)).await?;
    }
    let mut created = Vec::new();
    for (name, settings) in planned {
        match alarms.put(&name, &settings, &Tags::new()).await {
            Ok(()) => created.push(name),
            Err(Failure::Aws(error)) => return Err(ViewError::Malformed(error.message.into())),
            Err(Failure::Route(error)) => return Err(error.into()),
            Err(_) => return Err(RouteError::Unavailable.into()),
        }
    }
    Ok(json!(model::CreatedAlarms { names: created }))
}

fn queue_alarm(queue: &str, metric: &str, threshold: usize, action: &str) -> AlarmSettings {
    AlarmSettings {
        actions_enabled: true,
        alarm_actions: vec![action.to_owned()],
        ok_actions: vec![action.to_owned()],
        metric: Some(AlarmMetric {
            namespace: "AWS/SQS".to_owned(),
            name: metric.to_owned(),
            dimensions: vec![("QueueName".to_owned(), queue.to_owned())],
            statistic: "Maximum".to_owned(),
            period_secs: 60,
            unit: String::new(),
        }),
        evaluation_periods: 1,
        threshold: threshold as f64,
        comparison: ComparisonOperator::GreaterThanThreshold,
        ..AlarmSettings::default()
    }
}
