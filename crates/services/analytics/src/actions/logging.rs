//! CloudWatch logging options. They are stored and returned, but have no effect.
//!
//! An option's id is `VERSION.NUMBER`, with the application version that added it.

use levada_host::Failure;
use levada_wire::AwsError;

use super::call::{Call, check_version};
use super::{configuration, describe};
use crate::model::{Application, LoggingOption};
use crate::shapes::{
    AddApplicationCloudWatchLoggingOptionRequest, AddApplicationCloudWatchLoggingOptionResponse,
    CloudWatchLoggingOption, CloudWatchLoggingOptionUpdate,
    DeleteApplicationCloudWatchLoggingOptionRequest,
    DeleteApplicationCloudWatchLoggingOptionResponse, ErrorKind,
};

pub(super) fn initial_options(options: Vec<CloudWatchLoggingOption>) -> Vec<LoggingOption> {
    (1..)
        .zip(options)
        .map(|(number, option)| LoggingOption {
            id: format!("1.{number}"),
            log_stream_arn: option.log_stream_arn,
        })
        .collect()
}

pub(super) fn update(
    row: &mut Application,
    update: &CloudWatchLoggingOptionUpdate,
) -> Result<(), AwsError> {
    let index = position(row, &update.cloud_watch_logging_option_id)?;
    if let Some(arn) = &update.log_stream_arn_update {
        row.logging[index].log_stream_arn.clone_from(arn);
    }
    Ok(())
}

fn position(row: &Application, id: &str) -> Result<usize, AwsError> {
    let index = row.logging.iter().position(|option| option.id == id);
    index.ok_or_else(|| {
        ErrorKind::ResourceNotFound.error(format!("The application has no logging option {id}."))
    })
}

impl Call<'_> {
    pub(super) async fn add_logging(
        &self,
        input: AddApplicationCloudWatchLoggingOptionRequest,
    ) -> Result<AddApplicationCloudWatchLoggingOptionResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let changed = self.update_row(&key, |row| {
            check_version(
                row,
                input.current_application_version_id,
                input.conditional_token.as_deref(),
            )?;
            row.version += 1;
            row.updated_ms = self.host.now_ms();
            row.logging.push(LoggingOption {
                id: format!("{}.1", row.version),
                log_stream_arn: input.cloud_watch_logging_option.log_stream_arn.clone(),
            });
            configuration::check_size(row)
        });
        let (row, ()) = changed.await?;
        Ok(AddApplicationCloudWatchLoggingOptionResponse {
            application_arn: Some(key.arn()),
            application_version_id: Some(row.version),
            cloud_watch_logging_option_descriptions: Some(describe::logging(row.logging)),
        })
    }

    pub(super) async fn delete_logging(
        &self,
        input: DeleteApplicationCloudWatchLoggingOptionRequest,
    ) -> Result<DeleteApplicationCloudWatchLoggingOptionResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let changed = self.update_row(&key, |row| {
            check_version(
                row,
                input.current_application_version_id,
                input.conditional_token.as_deref(),
            )?;
            row.version += 1;
            row.updated_ms = self.host.now_ms();
            row.logging
                .remove(position(row, &input.cloud_watch_logging_option_id)?);
            Ok(())
        });
        let (row, ()) = changed.await?;
        Ok(DeleteApplicationCloudWatchLoggingOptionResponse {
            application_arn: Some(key.arn()),
            application_version_id: Some(row.version),
            cloud_watch_logging_option_descriptions: Some(describe::logging(row.logging)),
        })
    }
}
