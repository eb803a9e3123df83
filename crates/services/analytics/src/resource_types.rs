//! The CloudFormation resource types of Managed Service for Apache Flink. As on AWS, a stack does not start its application.

use std::time::Duration;

use levada_broker::RouteError;
use levada_host::Failure;
use levada_host::stacks::{
    Physical, Provider, ResourceType, Schema, Shape, StackContext, TagList, invalid,
};
use levada_shapes::Convert as _;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::service::API;
use crate::shapes::{self, ApplicationDetail, ApplicationStatus, ConfigurationType};

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::new::<Application>(),
    Provider::new::<LoggingOption>(),
];

/// The service's length limit for an application name.
const NAME_LEN_MAX: usize = 128;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum status polls while an operation is in progress. After these ten minutes, the step fails with a retryable
/// error.
const POLLS_MAX: usize = 2_400;

async fn describe(cx: &StackContext<'_>, name: &str) -> Result<ApplicationDetail, Failure> {
    let output = cx
        .call(
            &API,
            "DescribeApplication",
            json!({"ApplicationName": name}),
        )
        .await?;
    Ok(output
        .parse::<shapes::DescribeApplicationResponse>()?
        .application_detail)
}

/// Describes an application once no operation is in progress. A completed deletion gives a not-found error.
async fn describe_when_idle(
    cx: &StackContext<'_>,
    name: &str,
) -> Result<ApplicationDetail, Failure> {
    for _ in 0..POLLS_MAX {
        let detail = describe(cx, name).await?;
        if matches!(
            detail.application_status,
            ApplicationStatus::Ready | ApplicationStatus::Running
        ) {
            return Ok(detail);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(RouteError::Unavailable.into())
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Application {
    application_name: Option<String>,
    #[serde(default)]
    application_configuration: Shape<shapes::ApplicationConfiguration>,
    application_description: Option<String>,
    application_mode: Option<String>,
    run_configuration: Option<RunConfiguration>,
    runtime_environment: String,
    service_execution_role: String,
    #[serde(default)]
    tags: TagList,
}

#[derive(Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "PascalCase")]
struct RunConfiguration {
    application_restore_configuration: Option<Shape<shapes::ApplicationRestoreConfiguration>>,
    flink_run_configuration: Option<Shape<shapes::FlinkRunConfiguration>>,
}

impl Application {
    /// Specifies the default of each removed group, because `UpdateApplication` retains omitted members.
    fn configuration_update(&self) -> shapes::ApplicationConfigurationUpdate {
        let mut configuration = self.application_configuration.0.clone();
        configuration.environment_properties.get_or_insert_default();
        configuration
            .application_snapshot_configuration
            .get_or_insert(shapes::ApplicationSnapshotConfiguration {
                snapshots_enabled: true,
                snapshot_mode: None,
            });
        let mut update: shapes::ApplicationConfigurationUpdate = configuration.convert();
        let flink = update
            .flink_application_configuration_update
            .get_or_insert_default();
        for kind in [
            &mut flink
                .checkpoint_configuration_update
                .get_or_insert_default()
                .configuration_type_update,
            &mut flink
                .monitoring_configuration_update
                .get_or_insert_default()
                .configuration_type_update,
            &mut flink
                .parallelism_configuration_update
                .get_or_insert_default()
                .configuration_type_update,
        ] {
            kind.get_or_insert(ConfigurationType::Default);
        }
        update
    }

    /// Updates the application, and waits for its job to restart if it is running.
    async fn update(
        &self,
        cx: &StackContext<'_>,
        before: &ApplicationDetail,
    ) -> Result<(), Failure> {
        let name = &before.application_name;
        let input = json!({
            "ApplicationName": name,
            "ApplicationConfigurationUpdate": self.configuration_update(),
            "CurrentApplicationVersionId": before.application_version_id,
            "RunConfigurationUpdate": self.run_configuration,
            "RuntimeEnvironmentUpdate": self.runtime_environment,
            "ServiceExecutionRoleUpdate": self.service_execution_role,
        });
        let operation = cx
            .call(&API, "UpdateApplication", input)
            .await?
            .text("/OperationId")?;
        describe_when_idle(cx, name).await?;
        let input = json!({"ApplicationName": name, "OperationId": operation});
        let output = cx.call(&API, "DescribeApplicationOperation", input).await?;
        match output
            .text("/ApplicationOperationInfoDetails/OperationFailureDetails/ErrorInfo/ErrorString")
        {
            Ok(reason) => Err(invalid(format!(
                "Failed to restart application {name}: {reason}"
            ))),
            Err(_) => Ok(()),
        }
    }
}

impl ResourceType for Application {
    const SCHEMA: Schema = Schema {
        name_property: Some("ApplicationName"),
        tags_property: Some("Tags"),
        replacing: &["ApplicationMode"],
        ignored: &[
            "ApplicationConfiguration.VpcConfigurations",
            "ApplicationMaintenanceConfiguration",
        ],
        ..Schema::new("AWS::KinesisAnalyticsV2::Application")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.application_name.as_deref(), NAME_LEN_MAX);
        describe(cx, &name).await?;
        Ok(Some(Physical::new(name)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = cx.name(self.application_name.as_deref(), NAME_LEN_MAX);
        let input = json!({
            "ApplicationName": name,
            "ApplicationConfiguration": self.application_configuration,
            "ApplicationDescription": self.application_description,
            "ApplicationMode": self.application_mode,
            "RuntimeEnvironment": self.runtime_environment,
            "ServiceExecutionRole": self.service_execution_role,
            "Tags": self.tags.pairs(),
        });
        cx.call(&API, "CreateApplication", input).await?;
        Ok(Physical::new(name))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let Some(old) = old else { return Ok(()) };
        let detail = describe_when_idle(cx, &physical.id).await?;
        if self.application_description.as_deref().unwrap_or_default()
            != detail
                .application_description
                .as_deref()
                .unwrap_or_default()
        {
            return Err(invalid(
                "ApplicationDescription cannot be updated. Change ApplicationName to replace the application.",
            ));
        }
        cx.update_tags(&detail.application_arn, &old.tags, &self.tags)
            .await?;
        if self.application_configuration != old.application_configuration
            || self.run_configuration != old.run_configuration
            || self.runtime_environment != old.runtime_environment
            || self.service_execution_role != old.service_execution_role
        {
            self.update(cx, &detail).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let detail = describe(cx, &physical.id).await?;
        if detail.application_status != ApplicationStatus::Deleting {
            let created = detail
                .create_timestamp
                .map(|time| time.as_millis() as f64 / 1_000.0);
            let input = json!({"ApplicationName": physical.id, "CreateTimestamp": created});
            cx.call(&API, "DeleteApplication", input).await?;
        }
        describe_when_idle(cx, &physical.id).await.map(drop)
    }
}

/// A placeholder, because applications write to Flink's log. CDK adds this resource to every application.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct LoggingOption {
    application_name: String,
}

impl ResourceType for LoggingOption {
    const SCHEMA: Schema = Schema {
        replacing: &["ApplicationName"],
        ignored: &["CloudWatchLoggingOption"],
        attributes: &["Id"],
        ..Schema::new("AWS::KinesisAnalyticsV2::ApplicationCloudWatchLoggingOption")
    };

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        describe(cx, &self.application_name).await?;
        let id = cx.name(None, NAME_LEN_MAX);
        Ok(Physical::new(&id).with("Id", id))
    }

    async fn delete(&self, _: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        Ok(())
    }
}
