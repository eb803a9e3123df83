//! Authorizes a worker to consume a queue or stream, by the same rules as a delivery. The route's `target` names the source.

use std::sync::Arc;

use levada_broker::{Queue, Stream};
use levada_types::{Region, boxed};
use levada_wire::AwsError;

use super::error::{DeliveryError, ErrorKind};
use super::route::{Route, TargetInfo};
use crate::auth::caller::Caller;
use crate::auth::resource::Arn;
use crate::encryption::{KeyOperation, KeyUse};
use crate::failure::Failure;
use crate::host::Host;
use crate::remote;
use crate::table_streams::TableStream;

/// An existing source that a route may consume.
pub enum Source<'a> {
    /// A queue.
    Queue(Arc<Queue>),
    /// A Kinesis stream, or the stream of a table.
    Stream(Arc<Stream>),
    /// A queue at a remote endpoint.
    Remote(Box<remote::Resource<'a>>),
}

impl Host {
    /// The permissions that consuming requires.
    fn source_permissions(&self, route: &Route<'_>, arn: &Arn<'_>) -> Option<Vec<TargetInfo>> {
        let actions: &[_] = match arn.service {
            "sqs" => &["sqs:ReceiveMessage", "sqs:DeleteMessage"],
            _ if remote::is_remote(arn.text) => return None,
            "kinesis" => &["kinesis:GetRecords"],
            "dynamodb" => return Some(vec![TargetInfo::new("dynamodb:GetRecords", arn, None)]),
            _ => return None,
        };
        let source = self.resolve_target(route)?;
        Some(
            actions
                .iter()
                .map(|action| TargetInfo {
                    action,
                    ..source.clone()
                })
                .collect(),
        )
    }

    /// The additional permission that AWS would require for the route to consume its source.
    pub fn source_note(&self, route: &Route<'_>) -> Option<String> {
        let permissions = self.source_permissions(route, &Arn::parse(route.target)?)?;
        permissions
            .iter()
            .find_map(|permission| self.missing_grant(route, permission))
    }

    /// Checks that the route may consume its source now.
    ///
    /// # Errors
    /// The source is unsupported or missing, access is denied, or its KMS key is unusable.
    pub fn check_source<'a>(&'a self, route: &Route<'a>) -> Result<Source<'a>, DeliveryError> {
        let source = self.find_source(route)?;
        self.check_source_key(&source).map(|()| source)
    }

    /// Checks that the KMS key of a source is usable, if it has one. The route's creator needed permission to use it.
    ///
    /// # Errors
    /// The key is missing, disabled or pending deletion.
    pub fn check_source_key(&self, source: &Source<'_>) -> Result<(), DeliveryError> {
        let check = |key: &str, account, region: &Region| {
            let key_use = KeyUse {
                key,
                service: "",
                owner: (account, region),
                context: ("", ""),
                operations: &[],
            };
            if key.is_empty() {
                return Ok(());
            }
            self.check_key(&Caller::internal(account, region.clone()), &key_use)
        };
        let result = match source {
            Source::Queue(queue) => {
                let key = queue.attributes.get("KmsMasterKeyId");
                key.map_or(Ok(()), |key| check(key, queue.account, &queue.region))
            }
            Source::Stream(stream) => match TableStream::new(Arc::clone(stream)) {
                Some(table) => {
                    let owner = Caller::internal(stream.account, table.region.clone());
                    self.check_table_stream_key(&owner, &table, &[])
                }
                None => check(&stream.row.encryption_key, stream.account, &stream.region),
            },
            Source::Remote(_) => Ok(()),
        };
        result.map_err(|error| {
            ErrorKind::Denied.error(format!(
                "The KMS key of the source is unusable: {}",
                error.message
            ))
        })
    }

    /// Checks that a caller who configures a worker may decrypt a stream, if it belongs to a table.
    ///
    /// # Errors
    /// The table's KMS key is unusable or denied to the caller.
    pub fn authorize_table_source_key(
        &self,
        caller: &Caller,
        stream: &Arc<Stream>,
    ) -> Result<(), AwsError> {
        let Some(table) = TableStream::new(Arc::clone(stream)) else {
            return Ok(());
        };
        let caller = caller.in_region(&table.region);
        Ok(self.check_table_stream_key(&caller, &table, &[KeyOperation::Decrypt])?)
    }

    fn find_source<'a>(&'a self, route: &Route<'a>) -> Result<Source<'a>, DeliveryError> {
        let unsupported = || {
            ErrorKind::Invalid.error(format!("{} is not a supported source. Use a queue, a stream, a table's stream or a remote queue.", route.target))
        };
        let (broker, arn) = (
            self.broker(),
            Arn::parse(route.target).ok_or_else(unsupported)?,
        );
        let remote = remote::is_remote(arn.text)
            .then(|| remote::Resource::from_route(self, route).map(Box::new))
            .transpose()?;
        for permission in self
            .source_permissions(route, &arn)
            .ok_or_else(unsupported)?
        {
            self.check_access(route, &permission)?;
        }
        let local = || match arn.service {
            "sqs" => broker
                .queues()
                .find_local(&(arn.account, arn.region.clone(), arn.resource.parse().ok()?))
                .map(Source::Queue),
            "kinesis" => broker
                .streams()
                .find_local(
                    arn.account,
                    &arn.region,
                    arn.resource.strip_prefix("stream/")?,
                )
                .map(Source::Stream),
            _ => TableStream::find(broker, &arn).map(|table| Source::Stream(table.stream)),
        };
        remote.map(Source::Remote).or_else(local).ok_or_else(|| {
            ErrorKind::NotFound.error(format!("The source {} does not exist.", route.target))
        })
    }

    /// Checks that a caller may let the route consume its source. The caller must be allowed to pass the route's role.
    ///
    /// # Errors
    /// Access is denied.
    #[boxed]
    pub async fn authorize_source(
        &self,
        caller: &Caller,
        route: &Route<'_>,
    ) -> Result<(), Failure> {
        self.on_behalf_of(caller).pass_role(
            route.role.unwrap_or_default(),
            route.sender.principal.unwrap_or_default(),
        )?;
        self.broker().catch_up_catalog().await?;
        if let Some(arn) = Arn::parse(route.target) {
            self.options.check_region(&arn.region)?;
            for permission in self.source_permissions(route, &arn).unwrap_or_default() {
                self.authorize_access(caller, route, &permission)?;
            }
        }
        match self.find_source(route) {
            Ok(Source::Queue(queue)) => Ok(self.ports.queues()?.check_key(
                self,
                &caller.in_region(&queue.region),
                &queue,
            )?),
            Ok(Source::Stream(stream)) => {
                self.authorize_table_source_key(caller, &stream)?;
                let caller = caller.in_region(&stream.region);
                Ok(self.ports.streams()?.check_key(self, &caller, &stream)?)
            }
            Ok(Source::Remote(_)) | Err(_) => Ok(()),
        }
    }
}
