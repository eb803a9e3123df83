//! Publishes an operation's events to the stack's SNS topics, in order and at least once.

use std::time::Duration;

use levada_broker::DropReason;
use levada_host::{Failure, Host, clock};
use levada_types::boxed;
use levada_wire::sns::PublishRequest;
use tokio::sync::watch;
use tracing::warn;

use crate::errors::{is_retryable, reason, retry};
use crate::model::{Event, StackId};
use crate::store::events::Notification;
use crate::store::stacks::{Lease, lease_key};
use crate::store::table::{Group, Store, decode};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const BATCH_ROWS: usize = 32;

/// Returns once the operation has finished and its outbox is empty.
#[boxed]
pub(super) async fn publish(
    host: &Host,
    lease: &Lease,
    mut is_finished: watch::Receiver<bool>,
) -> Result<(), Failure> {
    let (store, outbox) = (
        Store::of(host),
        Group::outbox(&lease_key(&lease.stack, lease.operation)),
    );
    let (topics, owner, stack) = (host.ports.topics()?, lease.stack.owner(), lease.stack.arn());
    let mut has_warned = false;
    loop {
        let was_finished = *is_finished.borrow_and_update();
        let rows = store.page(&outbox, None, BATCH_ROWS).await?;
        let mut published = Vec::new();
        for (key, bytes) in rows {
            let notification: Notification = decode(&bytes)?;
            for topic in notification.topics {
                let request = PublishRequest {
                    topic_arn: Some(topic.clone()),
                    subject: Some("AWS CloudFormation Notification".to_owned()),
                    message: message(&lease.stack, &notification.event),
                    ..PublishRequest::default()
                };
                match retry(&|| topics.publish(host, &owner, request.clone())).await {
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
