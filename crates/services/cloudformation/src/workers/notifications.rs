//! Publishes an operation's events to the stack's SNS topics, in order and at least once.

use std::time::Duration;

use futures::TryFutureExt as _;
use levada_broker::DropReason;
use levada_host::delivery::{Grantee, Record, Route, Sender};
use levada_host::{Failure, Host, clock};
use levada_types::{AccountId, boxed};
use tokio::sync::watch;
use tracing::warn;

use crate::errors::{is_retryable, reason, retry};
use crate::model::{Event, StackId};
use crate::session::SERVICE_PRINCIPAL;
use crate::store::events::Notification;
use crate::store::stacks::{Lease, lease_key};
use crate::store::table::{RowGroup, Store, decode};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const BATCH_ROWS: usize = 32;

/// The route from a stack to one of its topics.
pub(crate) fn route<'a>(account: AccountId, stack_arn: &'a str, topic: &'a str) -> Route<'a> {
    let sender = Sender {
        needs_source_condition: true,
        ..Sender::with_principal("cloudformation", SERVICE_PRINCIPAL)
    };
    Route {
        grantee: Some(Grantee::Account),
        ..sender.route(account, stack_arn, topic)
    }
}

/// Returns once the operation has finished and its outbox is empty.
#[boxed]
pub(super) async fn publish(
    host: &Host,
    lease: &Lease,
    mut is_finished: watch::Receiver<bool>,
) -> Result<(), Failure> {
    let (store, outbox) = (
        Store::new(host),
        RowGroup::outbox(&lease_key(&lease.stack, lease.operation)),
    );
    let stack = lease.stack.arn();
    let mut has_warned = false;
    loop {
        let was_finished = *is_finished.borrow_and_update();
        let rows = store.page(&outbox, None, BATCH_ROWS).await?;
        let mut published = Vec::new();
        for (key, bytes) in rows {
            let notification: Notification = decode(&bytes)?;
            for topic in notification.topics {
                let record = Record {
                    subject: Some("AWS CloudFormation Notification".to_owned()),
                    ..Record::new(message(&lease.stack, &notification.event))
                };
                let route = route(lease.stack.account, &stack, &topic);
                match retry(&|| {
                    Box::pin(
                        host.deliver(&route, record.clone())
                            .map_err(|error| *error.cause),
                    )
                })
                .await
                {
                    Ok(_) => {}
                    Err(failure) if is_retryable(&failure) => return Err(failure),
                    Err(failure) => {
                        host.broker().count_dropped(
                            "cloudformation",
                            &stack,
                            DropReason::Rejected,
                            1,
                        );
                        if !std::mem::replace(&mut has_warned, true) {
                            warn!(
                                stack,
                                topic,
                                error = reason(failure),
                                "failed to publish stack events"
                            );
                        }
                    }
                }
            }
            published.push(outbox.delete(&key));
        }
        if !published.is_empty() {
            store.commit(&published).await?;
        } else if was_finished {
            return Ok(());
        } else {
            let _ = tokio::time::timeout(POLL_INTERVAL, is_finished.changed()).await;
        }
    }
}

fn message(stack: &StackId, event: &Event) -> String {
    let (arn, time, account) = (
        stack.arn(),
        clock::iso_ms(event.time_ms),
        stack.account.to_string(),
    );
    let fields: [(&str, &str); 12] = [
        ("StackId", &arn),
        ("Timestamp", &time),
        ("EventId", &event.id),
        ("LogicalResourceId", &event.logical_id),
        ("Namespace", &account),
        ("PhysicalResourceId", &event.physical_id),
        (
            "ResourceProperties",
            event.properties.as_deref().unwrap_or("null"),
        ),
        ("ResourceStatus", &event.status),
        (
            "ResourceStatusReason",
            event.reason.as_deref().unwrap_or_default(),
        ),
        ("ResourceType", &event.type_name),
        ("StackName", &stack.name),
        (
            "ClientRequestToken",
            event.client_token.as_deref().unwrap_or("null"),
        ),
    ];
    fields
        .map(|(name, value)| format!("{name}='{value}'\n"))
        .concat()
}
