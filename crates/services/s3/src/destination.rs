//! The routes and records of bucket notifications.

use levada_host::Host;
use levada_host::delivery::{Grant, Record, Route, Sender};
use levada_identity::AuthMode;
use levada_types::AccountId;

use crate::model::event::S3_PRINCIPAL;

pub(crate) const SENDER: Sender = Sender::with_principal("s3", S3_PRINCIPAL);

/// As on AWS, the policy of a queue, topic or function must allow S3. Within an account, only `enforce` requires that.
pub(crate) fn route<'a>(
    host: &Host,
    owner: AccountId,
    bucket_arn: &'a str,
    target: &'a str,
) -> Route<'a> {
    let needs_grant = host.identity().mode() == AuthMode::Enforce && !is_bus(target);
    Route {
        grant: if needs_grant {
            Grant::Always
        } else {
            Grant::CrossAccount
        },
        ..SENDER.route(owner, bucket_arn, target)
    }
}

pub(crate) fn is_bus(arn: &str) -> bool {
    arn.split(':').nth(2) == Some("events")
}

pub(crate) fn record(message: String) -> Record {
    Record {
        subject: Some("Amazon S3 Notification".to_owned()),
        ..Record::new(message)
    }
}
