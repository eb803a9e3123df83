//! Sends notifications to queues, topics and functions as the principal `s3.amazonaws.com`.

use levada_host::auth::on_behalf::Writer;
use levada_host::auth::resource::{Arn, Target};
use levada_host::{Caller, Host};
use levada_wire::AwsError;
use levada_wire::sns::PublishRequest;
use levada_wire::sqs::SendMessageRequest;

use crate::error::{Code, Result};
use crate::model::event::S3_PRINCIPAL;
use crate::storage::bucket::Bucket;

/// A destination that exists and accepts a bucket's notifications.
pub(crate) struct Destination<'a> {
    host: &'a Host,
    pub(crate) arn: Arn<'a>,
    is_cross_account: bool,
}

impl<'a> Destination<'a> {
    /// The destination's policy must allow S3, unless it belongs to the bucket's owner and authentication is not enforced.
    pub(crate) async fn open(host: &'a Host, bucket: &Bucket, arn: &'a str) -> Result<Self> {
        let invalid = || Code::InvalidArgument.error("The ARN could not be parsed");
        let target = Target::find(host, arn).await?.ok_or_else(invalid)?;
        let arn = Arn::parse(arn).ok_or_else(invalid)?;
        let noun = match arn.service {
            "sqs" => "queue",
            "sns" => "topic",
            _ => "function",
        };
        let is_cross_account = arn.account != bucket.owner();
        // Another account's missing resource is reported as a denial.
        if !is_cross_account && host.resource(&arn).await?.is_none() {
            return Err(
                Code::InvalidArgument.error(format!("The destination {noun} does not exist"))
            );
        }
        let needs_policy = is_cross_account || host.is_auth_enforced().await?;
        let owner = Caller::internal(bucket.owner(), bucket.region());
        let writer = Writer {
            service: S3_PRINCIPAL,
            source: &bucket.arn(),
            account: bucket.owner(),
        };
        if needs_policy && !host.on_behalf_of(&owner).lets_in(&target, writer) {
            return Err(AwsError::access_denied(format!("Permissions on the destination {noun} do not allow S3 to publish notifications from this bucket")).into());
        }
        Ok(Self {
            host,
            arn,
            is_cross_account,
        })
    }

    pub(crate) async fn send(&self, message: String, trace: &str) -> Result<()> {
        let (host, arn) = (self.host, &self.arn);
        if self.is_cross_account
            && host.quotas.is_enabled()
            && !host.quotas.try_deliver(arn.account, message.len())
        {
            return Err(host.quotas.reject_write(arn.account).error("s3", "").into());
        }
        let caller = Caller::internal(arn.account, arn.region.clone()).with_trace(trace);
        match arn.service {
            "sqs" => {
                let request = SendMessageRequest {
                    queue_url: format!("/{}/{}", arn.account, arn.resource),
                    message_body: message,
                    ..SendMessageRequest::default()
                };
                host.ports.queues()?.send(host, &caller, request).await?;
            }
            "sns" => {
                let request = PublishRequest {
                    topic_arn: Some(arn.text.to_owned()),
                    message,
                    subject: Some("Amazon S3 Notification".to_owned()),
                    ..PublishRequest::default()
                };
                host.ports.topics()?.publish(host, &caller, request).await?;
            }
            _ => {
                host.ports
                    .functions()?
                    .invoke_async(host, arn.account, arn.text, message.into())
                    .await?
            }
        }
        Ok(())
    }
}
