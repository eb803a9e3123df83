//! An authorized call: access to its delivery stream, and checks of the other resources that it names.

use std::borrow::Cow;

use levada_broker::{Broker, Stream};
use levada_host::auth::access::AccessRequest;
use levada_host::auth::bucket_workers::BucketAccess;
use levada_host::{Caller, Context, Failure, Host};
use levada_wire::AwsError;

use crate::model::bucket_use::BucketUse;
use crate::model::destination::Kind;
use crate::model::{ChangeError, DeliveryStream, StreamHeader, StreamKey};
use crate::shapes::{Action, DestinationSettings, ErrorKind, ProcessorParameterName};
use crate::store::key_pattern;
use crate::workers::context::SENDER;

const SERVICE_PRINCIPAL: &str = "firehose.amazonaws.com";

/// Whether the destination type writes records to its bucket, rather than only backups and errors.
const fn needs_bucket(kind: Kind) -> bool {
    matches!(kind, Kind::S3 | Kind::Redshift | Kind::Channel)
}

pub(super) struct Call<'a> {
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) caller: &'a Caller,
    pub(super) key: StreamKey,
}

pub(super) fn invalid(message: impl Into<Cow<'static, str>>) -> Failure {
    ErrorKind::InvalidArgument.error(message).into()
}

/// Gives an authorization error Firehose's code and status.
pub(super) fn denied(error: AwsError) -> Failure {
    ErrorKind::AccessDenied.error(error.message).into()
}

impl<'a> Call<'a> {
    /// Authorizes an action on the delivery stream `name`, or on `*`.
    pub(super) async fn authorize(
        cx: Context<'a>,
        action: Action,
        name: Option<&str>,
    ) -> Result<Self, Failure> {
        let (host, broker, caller) = (cx.host, cx.host.broker(), cx.caller);
        let key = StreamKey::new(caller.account, &caller.region, name.unwrap_or_default());
        let mut row = None;
        if caller.depends_on_tags() {
            row = StreamHeader::lookup(broker, &key).await?;
        }
        let request = AccessRequest {
            action: &format!("firehose:{action}"),
            resource: &name.map_or_else(|| "*".to_owned(), |_| key.arn()),
            owner: key.account,
            keys: &[],
            tags: row.as_ref().map(|row| &row.tags),
        };
        host.access.permit(caller, request).map_err(denied)?;
        Ok(Self {
            host,
            broker,
            caller,
            key,
        })
    }

    pub(super) fn not_found(&self) -> Failure {
        let StreamKey { account, name, .. } = &self.key;
        let message = format!("Firehose {name} under account {account} not found.");
        ErrorKind::ResourceNotFound.error(message).into()
    }

    /// Reads the delivery stream's catalog row, after catching up with the catalog leader.
    pub(super) async fn load(&self) -> Result<DeliveryStream, Failure> {
        self.broker.catch_up_catalog().await?;
        DeliveryStream::find(self.broker, &self.key).ok_or_else(|| self.not_found())
    }

    /// Creates, replaces or deletes the delivery stream's catalog row.
    pub(super) async fn change(
        &self,
        edit: impl Fn(Option<DeliveryStream>) -> Result<Option<DeliveryStream>, Failure> + Sync,
    ) -> Result<(), Failure> {
        match DeliveryStream::change(self.broker, &self.key, &edit).await {
            Ok(_) => Ok(()),
            Err(ChangeError::Failed(error)) => Err(error),
            Err(ChangeError::CatalogFull) => {
                let message = "The cluster's metadata catalog is full. Delete unused resources, or shorten the configuration.";
                Err(ErrorKind::LimitExceeded.error(message).into())
            }
        }
    }

    /// Edits the delivery stream's catalog row, which must exist.
    pub(super) async fn update(
        &self,
        edit: impl Fn(&mut DeliveryStream) -> Result<(), Failure> + Sync,
    ) -> Result<(), Failure> {
        self.change(|row| {
            let mut row = row.ok_or_else(|| self.not_found())?;
            edit(&mut row)?;
            Ok(Some(row))
        })
        .await
    }

    pub(super) fn authorize_role(&self, arn: &str) -> Result<(), Failure> {
        self.host
            .on_behalf_of(self.caller)
            .pass_role(arn, SERVICE_PRINCIPAL)
            .map_err(denied)
    }

    /// Checks that the caller may read and decrypt a source stream.
    pub(super) fn authorize_source(&self, stream: &Stream) -> Result<(), Failure> {
        let (host, caller) = (self.host, self.caller);
        host.on_behalf_of(caller)
            .read_stream(stream)
            .map_err(denied)?;
        let key_check = host.ports.streams()?.check_key(host, caller, stream);
        key_check.map_err(|error| invalid(error.message))
    }

    /// Authorizes writes to the built-in buckets of a new delivery stream. Returns the denied backup buckets that do
    /// not exist, which workers must never write to.
    ///
    /// These are not an error, because the API requires a backup bucket and callers who need none specify a
    /// placeholder.
    pub(super) async fn authorize_new_buckets(
        &self,
        kind: Kind,
        settings: &DestinationSettings,
    ) -> Result<Vec<String>, Failure> {
        let mut denied_buckets = Vec::new();
        for bucket in settings.buckets() {
            let Some(error) = self.prefix_denial(&bucket).await? else {
                continue;
            };
            let exists = self
                .host
                .built_in_buckets()
                .is_some_and(|port| port.exists(self.host, bucket.name()));
            if exists || needs_bucket(kind) {
                return Err(denied(error));
            }
            denied_buckets.push(bucket.name().to_owned());
        }
        Ok(denied_buckets)
    }

    /// Authorizes the built-in buckets of an updated delivery stream, except for an unchanged backup bucket.
    pub(super) async fn authorize_updated_buckets(
        &self,
        kind: Kind,
        current: &DestinationSettings,
        updated: &DestinationSettings,
    ) -> Result<(), Failure> {
        let current = current.buckets();
        for bucket in updated.buckets() {
            if (needs_bucket(kind) || !current.contains(&bucket))
                && let Some(error) = self.prefix_denial(&bucket).await?
            {
                return Err(denied(error));
            }
        }
        Ok(())
    }

    /// Returns the access error if neither the caller nor the configured role can write under the bucket's data prefix
    /// or error prefix.
    async fn prefix_denial(&self, bucket: &BucketUse<'_>) -> Result<Option<AwsError>, Failure> {
        for prefix in [bucket.prefix, bucket.error_prefix.unwrap_or(bucket.prefix)] {
            let access = BucketAccess {
                action: "s3:PutObject",
                bucket_arn: bucket.arn,
                key: &key_pattern(prefix),
                role_arn: bucket.role.unwrap_or_default(),
                service: SERVICE_PRINCIPAL,
            };
            match access.authorize(self.host, self.caller).await {
                Err(Failure::Aws(error)) if error.status == 403 => return Ok(Some(error)),
                other => other?,
            }
        }
        Ok(None)
    }

    /// Checks that the caller may use every bucket, role and function in `settings`, including those of disabled features.
    pub(super) async fn authorize_destination(
        &self,
        settings: &DestinationSettings,
    ) -> Result<(), Failure> {
        let nested = [
            &settings.s3_destination_description,
            &settings.s3_backup_description,
        ];
        let nested = || nested.into_iter().flatten();
        for arn in nested()
            .flat_map(|bucket| &bucket.bucket_arn)
            .chain(&settings.bucket_arn)
        {
            self.host
                .permit_bucket(self.caller.account, arn)
                .map_err(denied)?;
        }
        let conversion = settings.data_format_conversion_configuration.iter();
        let schema = conversion.flat_map(|conversion| &conversion.schema_configuration);
        let secrets = settings.secrets_manager_configuration.iter();
        nested()
            .flat_map(|bucket| &bucket.role_arn)
            .chain(&settings.role_arn)
            .chain(schema.flat_map(|schema| &schema.role_arn))
            .chain(secrets.flat_map(|secrets| &secrets.role_arn))
            .chain(settings.vpc_configuration.iter().map(|vpc| &vpc.role_arn))
            .try_for_each(|arn| self.authorize_role(arn))?;

        let processing = settings.processing_configuration.as_ref();
        let processors = processing.and_then(|processing| processing.processors.as_deref());
        for processor in processors.unwrap_or_default() {
            for parameter in processor.parameters.as_deref().unwrap_or_default() {
                let arn = &parameter.parameter_value;
                match parameter.parameter_name {
                    ProcessorParameterName::RoleArn => self.authorize_role(arn)?,
                    ProcessorParameterName::LambdaArn => match self
                        .host
                        .authorize_route(self.caller, &SENDER.route(self.caller.account, "", arn))
                        .await
                    {
                        Err(Failure::Aws(error)) => return Err(denied(error)),
                        other => other?,
                    },
                    _ => {}
                }
            }
        }
        Ok(())
    }
}
