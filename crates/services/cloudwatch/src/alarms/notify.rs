//! Executes an alarm's pending actions: publishes to topics and invokes functions.

use levada_host::delivery::{DeliveryResult, Grantee, Record, Route, Sender};
use levada_host::{Failure, Host};
use levada_types::AccountId;

use super::registry::Alarms;
use super::{event, history, message};
use crate::model::{Alarm, PendingActions};
use crate::shapes::StateValue;

/// The route of an alarm's action.
pub(crate) fn route<'a>(account: AccountId, alarm_arn: &'a str, action: &'a str) -> Route<'a> {
    let principal = if is_function(action) {
        "lambda.alarms.cloudwatch.amazonaws.com"
    } else {
        "cloudwatch.amazonaws.com"
    };
    let sender = Sender {
        needs_source_condition: true,
        accepts_owner_grant: true,
        ..Sender::with_principal("cloudwatch", principal)
    };
    Route {
        grantee: Some(Grantee::Account),
        ..sender.route(account, alarm_arn, action)
    }
}

fn is_function(arn: &str) -> bool {
    arn.split(':').nth(2) == Some("lambda")
}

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
        let error = failure.map(|error| error.message);
        if let Some(error) = &error {
            tracing::warn!(alarm = alarm.name, arn, %error, "an alarm action failed and will be retried");
            failed.push(arn.clone());
        }
        let item = history::action_item(alarm, arn, error.as_deref());
        alarms.history(&alarm.name).append(item).await;
    }
    let remaining = (!failed.is_empty()).then_some(PendingActions(*old_state, failed));
    let commit = |current: &mut Alarm| {
        // Update the pending actions only if no later transition has replaced them.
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
) -> DeliveryResult {
    let record = if is_function(arn) {
        Record::new(event::encode(alarms, alarm, old_state))
    } else {
        Record {
            subject: Some(message::subject(alarms.region, alarm)),
            deduplication_id: Some(alarm.transitioned_ms.to_string()),
            ..Record::new(message::encode(alarms, alarm, old_state))
        }
    };
    host.deliver(
        &route(alarms.account, &alarms.arn(&alarm.name), arn),
        record,
    )
    .await
}
