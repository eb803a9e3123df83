//! Executes an alarm's pending actions: publishes to topics and invokes functions.

use levada_host::{Caller, Failure, Host, random};
use levada_wire::sns::{PublishRequest, TopicArn};

use super::registry::Alarms;
use super::{event, history, message};
use crate::model::{Alarm, PendingActions};
use crate::shapes::StateValue;

/// Tries each pending action once. Failed and suppressed actions stay pending.
pub(crate) async fn run_actions(
    host: &Host,
    alarms: Alarms<'_>,
    alarm: &Alarm,
) -> Result<(), Failure> {
    let Some(PendingActions(old_state, arns)) = &alarm.pending else {
        return Ok(());
    };
    if alarms.suppression(alarm).is_some() {
        return Ok(());
    }
    let mut failed = Vec::new();
    for arn in arns {
        let failure = execute(host, alarms, alarm, *old_state, arn).await.err();
        let error = failure.map(|failure| {
            failure
                .into_aws("alarm action", &random::uuid().text())
                .message
        });
        if let Some(error) = &error {
            tracing::warn!(alarm = alarm.name, arn, %error, "an alarm action failed and will be retried");
            failed.push(arn.clone());
        }
        let item = history::action_item(alarm, arn, error.as_deref());
        alarms.history(&alarm.name).append(item).await;
    }
    let remaining = (!failed.is_empty()).then_some(PendingActions(*old_state, failed));
    let commit = |current: &mut Alarm| {
        // A later transition has pending actions of its own.
        if current.transitioned_ms == alarm.transitioned_ms && current.pending == alarm.pending {
            current.pending.clone_from(&remaining);
        }
    };
    alarms.modify(&alarm.name, &commit).await.map(drop)
}

async fn execute(
    host: &Host,
    alarms: Alarms<'_>,
    alarm: &Alarm,
    old_state: StateValue,
    arn: &str,
) -> Result<(), Failure> {
    if arn.split(':').nth(2) == Some("lambda") {
        let event = event::encode(alarms, alarm, old_state).into();
        let functions = host.ports.functions()?;
        return functions
            .invoke_async(host, alarms.account, arn, event)
            .await;
    }
    let request = PublishRequest {
        topic_arn: Some(TopicArn::parse(arn, "TopicArn")?.to_string()),
        subject: Some(message::subject(alarms.region, alarm)),
        message: message::encode(alarms, alarm, old_state),
        ..PublishRequest::default()
    };
    let caller = Caller::internal(alarms.account, alarms.region.clone());
    let topics = host.ports.topics()?;
    topics.publish_once(host, &caller, request).await
}
