//! Creates, describes, updates and deletes video streams.

use levada_host::encryption::NO_MASTER_KEY;
use levada_host::{Failure, random, tags};
use levada_shapes::Timestamp;

use super::call::Call;
use super::paging::{PAGE_ITEMS_DEFAULT, decode_token, encode_token};
use crate::errors::{catalog_error, invalid_argument};
use crate::limits::STREAMS_MAX;
use crate::model::{StreamKey, VideoStream};
use crate::shapes::{
    CreateStreamInput, CreateStreamOutput, DefaultStorageTier, DeleteStreamInput,
    DeleteStreamOutput, DescribeStreamInput, DescribeStreamOutput,
    DescribeStreamStorageConfigurationInput, DescribeStreamStorageConfigurationOutput, ErrorKind,
    GetDataEndpointInput, GetDataEndpointOutput, ListStreamsInput, ListStreamsOutput, Status,
    StreamInfo, StreamStorageConfiguration, UpdateDataRetentionInput, UpdateDataRetentionOperation,
    UpdateDataRetentionOutput, UpdateStreamInput, UpdateStreamOutput,
    UpdateStreamStorageConfigurationInput, UpdateStreamStorageConfigurationOutput,
};

const DEFAULT_KMS_KEY: &str = "alias/aws/kinesisvideo";

impl Call<'_> {
    pub(super) async fn create(
        &self,
        input: CreateStreamInput,
    ) -> Result<CreateStreamOutput, Failure> {
        let tags = input.tags.unwrap_or_default();
        self.caller.set_request_tags(tags::added(&tags));
        let (key, created_ms) = (self.key(&input.stream_name), self.host.now_ms());
        let arn = key.arn(created_ms);
        self.authorize(&arn, None)?;
        let access = &self.host.access;
        access.permit_tag_on_create(self.caller, "kinesisvideo:TagStream", &arn)?;
        if input.kms_key_id.is_some() && !self.host.encryption().may_report_enabled() {
            return Err(invalid_argument(NO_MASTER_KEY));
        }
        if self.broker.catalog().has_at_least_values(
            <VideoStream as levada_broker::Document>::KIND,
            &format!("{}/{}/", key.account, key.region),
            STREAMS_MAX,
        ) {
            let message =
                format!("An account can have at most {STREAMS_MAX} video streams in a region.");
            return Err(ErrorKind::AccountStreamLimitExceeded.error(message).into());
        }
        let row = VideoStream {
            name: input.stream_name,
            created_ms,
            version: 1,
            device: input.device_name,
            media_type: input.media_type,
            kms_key_id: input.kms_key_id,
            tier: input
                .stream_storage_configuration
                .map(|storage| storage.default_storage_tier),
            retention_hours: input.data_retention_in_hours.unwrap_or(0),
            tags,
            log: format!("{}-{}", key.name, random::uuid().text()),
        };
        let insert = |stored: Option<VideoStream>| {
            if stored.is_some() {
                let message = format!("The stream {} already exists.", key.name);
                return Err(ErrorKind::ResourceInUse.error(message).into());
            }
            Ok((Some(row.clone()), ()))
        };
        let inserted = self
            .broker
            .catalog()
            .change_document(key.to_string(), insert)
            .await;
        inserted.map_err(catalog_error)?;
        // After a failure the stream stays CREATING, and DescribeStream retries.
        let _ = row.create_log(self.broker, &key).await;
        Ok(CreateStreamOutput {
            stream_arn: Some(arn),
        })
    }

    pub(super) async fn delete(
        &self,
        input: DeleteStreamInput,
    ) -> Result<DeleteStreamOutput, Failure> {
        let stream = self.find(None, Some(input.stream_arn)).await?;
        // The empty edit checks the version against the leader's row.
        let (key, row) = self
            .change(stream, input.current_version.as_deref(), |_| Ok(()))
            .await?;
        let remove = |stored: Option<VideoStream>| {
            Ok((
                stored.filter(|other| other.created_ms != row.created_ms),
                (),
            ))
        };
        let removed = self
            .broker
            .catalog()
            .change_document(key.to_string(), remove)
            .await;
        removed.map_err(catalog_error)?;
        row.delete_log(self.broker, &key).await?;
        Ok(DeleteStreamOutput {})
    }

    async fn info(&self, key: &StreamKey, row: VideoStream) -> Result<StreamInfo, Failure> {
        let is_ready = row.is_ready(self.broker, key).await?;
        let kms_key_id = self.host.report_unapplied(row.kms_key_id);
        let kms_key_id = kms_key_id.unwrap_or_else(|| DEFAULT_KMS_KEY.to_owned());
        Ok(StreamInfo {
            device_name: row.device,
            stream_name: Some(row.name),
            stream_arn: Some(key.arn(row.created_ms)),
            media_type: row.media_type,
            kms_key_id: self
                .host
                .encryption()
                .may_report_enabled()
                .then_some(kms_key_id),
            version: Some(row.version.to_string()),
            status: Some(if is_ready {
                Status::Active
            } else {
                Status::Creating
            }),
            creation_time: Some(Timestamp::from_millis(row.created_ms)),
            data_retention_in_hours: Some(row.retention_hours),
        })
    }

    pub(super) async fn describe(
        &self,
        input: DescribeStreamInput,
    ) -> Result<DescribeStreamOutput, Failure> {
        self.broker.catch_up_catalog().await?;
        let (key, row) = self.find(input.stream_name, input.stream_arn).await?;
        if !row.is_ready(self.broker, &key).await? {
            // Complete an interrupted creation.
            let _ = row.create_log(self.broker, &key).await;
        }
        Ok(DescribeStreamOutput {
            stream_info: Some(self.info(&key, row).await?),
        })
    }

    pub(super) async fn list(&self, input: ListStreamsInput) -> Result<ListStreamsOutput, Failure> {
        self.authorize("*", None)?;
        self.broker.catch_up_catalog().await?;
        let condition = input.stream_name_condition.unwrap_or_default();
        let prefix = condition.comparison_value.unwrap_or_default();
        let after: String = decode_token(input.next_token)?;
        let max = input
            .max_results
            .map_or(PAGE_ITEMS_DEFAULT, |max| max as usize);
        let rows = VideoStream::list(
            self.broker,
            self.caller.account,
            &self.caller.region,
            Some(&after),
        );
        let rows = Vec::from_iter(
            rows.filter(|row| row.name.starts_with(&prefix))
                .take(max + 1),
        );
        let next_token = (rows.len() > max).then(|| encode_token(&rows[max - 1].name));
        let mut streams = Vec::new();
        for row in rows.into_iter().take(max) {
            streams.push(self.info(&self.key(&row.name), row).await?);
        }
        Ok(ListStreamsOutput {
            stream_info_list: Some(streams),
            next_token,
        })
    }

    pub(super) async fn update(
        &self,
        input: UpdateStreamInput,
    ) -> Result<UpdateStreamOutput, Failure> {
        let stream = self.find(input.stream_name, input.stream_arn).await?;
        self.change(stream, Some(&input.current_version), |row| {
            row.device = input.device_name.clone().or(row.device.take());
            row.media_type = input.media_type.clone().or(row.media_type.take());
            Ok(())
        })
        .await?;
        Ok(UpdateStreamOutput {})
    }

    pub(super) async fn update_retention(
        &self,
        input: UpdateDataRetentionInput,
    ) -> Result<UpdateDataRetentionOutput, Failure> {
        let stream = self.find(input.stream_name, input.stream_arn).await?;
        let changed = self.change(stream, Some(&input.current_version), |row| {
            let (hours, change) = (row.retention_hours, input.data_retention_change_in_hours);
            let updated = match input.operation {
                UpdateDataRetentionOperation::IncreaseDataRetention => hours.checked_add(change),
                UpdateDataRetentionOperation::DecreaseDataRetention => hours.checked_sub(change),
            };
            row.retention_hours = updated.ok_or_else(|| {
                invalid_argument(format!(
                    "A retention of {hours} hours cannot be changed by {change} hours."
                ))
            })?;
            Ok(())
        });
        let (key, row) = changed.await?;
        row.apply_retention(self.broker, &key).await?;
        Ok(UpdateDataRetentionOutput {})
    }

    pub(super) async fn describe_storage(
        &self,
        input: DescribeStreamStorageConfigurationInput,
    ) -> Result<DescribeStreamStorageConfigurationOutput, Failure> {
        self.broker.catch_up_catalog().await?;
        let (key, row) = self.find(input.stream_name, input.stream_arn).await?;
        Ok(DescribeStreamStorageConfigurationOutput {
            stream_name: Some(row.name),
            stream_arn: Some(key.arn(row.created_ms)),
            stream_storage_configuration: Some(StreamStorageConfiguration {
                default_storage_tier: row.tier.unwrap_or(DefaultStorageTier::Hot),
            }),
        })
    }

    pub(super) async fn update_storage(
        &self,
        input: UpdateStreamStorageConfigurationInput,
    ) -> Result<UpdateStreamStorageConfigurationOutput, Failure> {
        let stream = self.find(input.stream_name, input.stream_arn).await?;
        self.change(stream, Some(&input.current_version), |row| {
            row.tier = Some(input.stream_storage_configuration.default_storage_tier);
            Ok(())
        })
        .await?;
        Ok(UpdateStreamStorageConfigurationOutput {})
    }

    /// Every node serves every stream, so this returns the endpoint that the caller used.
    pub(super) async fn data_endpoint(
        &self,
        input: GetDataEndpointInput,
    ) -> Result<GetDataEndpointOutput, Failure> {
        self.find(input.stream_name, input.stream_arn).await?;
        Ok(GetDataEndpointOutput {
            data_endpoint: Some(self.caller.base_url(&self.host.options).to_string()),
        })
    }
}
