//! Channel ARNs, and validation of the actions on channels, which deliver a stream's records to a bucket.

use levada_wire::named_arn;

use super::shape::impl_shape;
use super::{KinesisError, KinesisErrorKind, RejectedInput, tags};

named_arn! {
    /// A channel's full name: `arn:aws:kinesis:<region>:<account>:channel/<name>`.
    ChannelArn, "channel"
}

/// Parses a channel ARN that matches the model's loose pattern.
pub(crate) fn parse_channel_arn(arn: Option<&str>) -> Result<ChannelArn, KinesisError> {
    let arn = arn.unwrap_or_default();
    arn.parse()
        .map_err(|_| KinesisError::invalid_argument(format!("{arn} is not a valid ChannelARN.")))
}

impl_shape!(ListChannelsRequest {});

impl_shape!(CreateChannelRequest {
    fn check_arguments(&self) -> Result<(), KinesisError> {
        reject_s3_tables(self.s3_tables_destination_configuration.as_deref())?;
        tags::check(&self.tags)
    }
});

impl_shape!(DeleteChannelRequest, DescribeChannelRequest {
    fn check_arguments(&self) -> Result<(), KinesisError> {
        parse_channel_arn(self.channel_arn.as_deref()).map(drop)
    }
});

impl_shape!(UpdateChannelRequest {
    fn check_arguments(&self) -> Result<(), KinesisError> {
        reject_s3_tables(self.s3_tables_destination_configuration.as_deref())?;
        parse_channel_arn(self.channel_arn.as_deref()).map(drop)
    }
});

fn reject_s3_tables(tables: Option<&RejectedInput>) -> Result<(), KinesisError> {
    const MESSAGE: &str =
        "S3TablesDestinationConfiguration is not supported. Use S3DestinationConfiguration.";
    tables.map_or(Ok(()), |_| {
        Err(KinesisError::new(KinesisErrorKind::Validation, MESSAGE))
    })
}
