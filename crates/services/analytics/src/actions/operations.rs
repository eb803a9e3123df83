//! Starts and stops applications, and reports on their operations and jobs.

use levada_host::Failure;
use levada_shapes::Timestamp;

use super::call::Call;
use super::paging::paginate;
use super::{code_access, configuration};
use crate::engine::NO_CLUSTER;
use crate::model::{Application, Operation, Outcome, Restore};
use crate::shapes::{
    ApplicationOperationInfo, ApplicationOperationInfoDetails, ApplicationVersionChangeDetails,
    CreateApplicationPresignedUrlRequest, CreateApplicationPresignedUrlResponse,
    DescribeApplicationOperationRequest, DescribeApplicationOperationResponse, ErrorInfo,
    ErrorKind, ListApplicationOperationsRequest, ListApplicationOperationsResponse,
    OperationFailureDetails, OperationStatus, StartApplicationRequest, StartApplicationResponse,
    StopApplicationRequest, StopApplicationResponse, UrlType,
};

impl Call<'_> {
    pub(super) async fn start(
        &self,
        input: StartApplicationRequest,
    ) -> Result<StartApplicationResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let row = self.find(&key).await?;
        code_access::permit(self.host, self.caller, row.code.as_ref(), &row.role_arn).await?;
        let missing = match (row.code.as_ref(), self.engine) {
            (None, _) => Some("the application has no code: add it with UpdateApplication"),
            (_, None) => Some(NO_CLUSTER),
            (code, Some(engine)) => engine.missing_setting(code),
        };
        if let Some(reason) = missing {
            let message = format!("Application {} cannot be started: {reason}.", row.name);
            return Err(ErrorKind::InvalidApplicationConfiguration
                .error(message)
                .into());
        }
        let run = input.run_configuration.unwrap_or_default();
        let mut restore = Restore::default();
        configuration::apply_restore(
            &mut restore,
            run.application_restore_configuration.as_ref(),
            run.flink_run_configuration.as_ref(),
        )?;
        let start = |row: &mut Application| Ok(row.start(restore.clone(), self.host.now_ms())?);
        let (_, id) = self.update_row(&key, start).await?;
        Ok(StartApplicationResponse {
            operation_id: Some(id),
        })
    }

    pub(super) async fn stop(
        &self,
        input: StopApplicationRequest,
    ) -> Result<StopApplicationResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let is_forced = input.force == Some(true);
        let stop = |row: &mut Application| Ok(row.stop(is_forced, self.host.now_ms())?);
        let (_, id) = self.update_row(&key, stop).await?;
        Ok(StopApplicationResponse {
            operation_id: Some(id),
        })
    }

    pub(super) async fn describe_operation(
        &self,
        input: DescribeApplicationOperationRequest,
    ) -> Result<DescribeApplicationOperationResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let (row, id) = (self.find(&key).await?, input.operation_id);
        let Some(operation) = row.operations.iter().find(|operation| operation.id == id) else {
            let message = format!(
                "Application {} has no operation {id} in its history.",
                row.name
            );
            return Err(ErrorKind::ResourceNotFound.error(message).into());
        };
        Ok(DescribeApplicationOperationResponse {
            application_operation_info_details: Some(details(operation)),
        })
    }

    pub(super) async fn list_operations(
        &self,
        input: ListApplicationOperationsRequest,
    ) -> Result<ListApplicationOperationsResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let row = self.find(&key).await?;
        let newest_first = row.operations.iter().rev();
        let mut operations = newest_first
            .map(|operation| (operation.id.clone(), details(operation)))
            .filter(|(_, details)| {
                input
                    .operation
                    .as_ref()
                    .is_none_or(|name| *name == details.operation)
            })
            .filter(|(_, details)| {
                input
                    .operation_status
                    .is_none_or(|status| status == details.operation_status)
            })
            .collect();
        let next_token = paginate(&mut operations, |(id, _)| id, input.next_token, input.limit);
        let list = operations
            .into_iter()
            .map(|(id, details)| ApplicationOperationInfo {
                operation: Some(details.operation),
                operation_id: Some(id),
                start_time: Some(details.start_time),
                end_time: Some(details.end_time),
                operation_status: Some(details.operation_status),
            });
        Ok(ListApplicationOperationsResponse {
            application_operation_info_list: Some(list.collect()),
            next_token,
        })
    }

    /// Flink's dashboard has no authentication, so the URL needs no signature.
    pub(super) async fn dashboard_url(
        &self,
        input: CreateApplicationPresignedUrlRequest,
    ) -> Result<CreateApplicationPresignedUrlResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let row = self.find(&key).await?;
        if input.url_type != UrlType::FlinkDashboardUrl {
            let message = "Notebooks are not supported. Set UrlType to FLINK_DASHBOARD_URL.";
            return Err(ErrorKind::InvalidArgument.error(message).into());
        }
        let cluster = self.engine.and_then(|engine| engine.cluster.as_ref());
        let (Some(run), Some(cluster)) = (&row.run, cluster) else {
            let message = format!("Application {} is not running.", row.name);
            return Err(ErrorKind::ResourceInUse.error(message).into());
        };
        let url = format!("{}/#/job/running/{}/overview", cluster.address(), run.job);
        Ok(CreateApplicationPresignedUrlResponse {
            authorized_url: Some(url),
        })
    }
}

fn details(operation: &Operation) -> ApplicationOperationInfoDetails {
    let (operation_status, error) = match &operation.outcome {
        None => (OperationStatus::InProgress, None),
        Some(Outcome::Successful) => (OperationStatus::Successful, None),
        Some(Outcome::Cancelled) => (OperationStatus::Cancelled, None),
        Some(Outcome::Failed(reason)) => (OperationStatus::Failed, Some(reason.clone())),
    };
    ApplicationOperationInfoDetails {
        operation: operation.name.clone(),
        start_time: Timestamp::from_millis(operation.started_ms),
        // The model requires an end time even while the operation is in progress.
        end_time: Timestamp::from_millis(operation.ended_ms.unwrap_or(operation.started_ms)),
        operation_status,
        application_version_change_details: operation.versions.map(|(from, to)| {
            ApplicationVersionChangeDetails {
                application_version_updated_from: from,
                application_version_updated_to: to,
            }
        }),
        operation_failure_details: error.map(|error| OperationFailureDetails {
            error_info: Some(ErrorInfo {
                error_string: Some(error),
            }),
        }),
    }
}
