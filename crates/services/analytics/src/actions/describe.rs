//! Builds the `ApplicationDetail` of a row.

use levada_host::Host;

use levada_shapes::Timestamp;

use crate::code::{Code, CodeKind};
use crate::model::{Application, ApplicationKey, LoggingOption, Restore, RestoreSource};
use crate::shapes::{
    ApplicationCodeConfigurationDescription, ApplicationConfigurationDescription,
    ApplicationDetail, ApplicationMode, ApplicationRestoreConfiguration, ApplicationRestoreType,
    ApplicationSnapshotConfigurationDescription, ApplicationSystemRollbackConfigurationDescription,
    CloudWatchLoggingOptionDescription, CodeContentDescription, CodeContentType,
    EnvironmentPropertyDescriptions, FlinkRunConfiguration, PropertyGroup,
    RunConfigurationDescription, S3ApplicationCodeLocationDescription,
};

pub(super) fn conditional_token(row: &Application) -> String {
    format!("{:x}-{}", row.created_ms, row.version)
}

/// Describes an application. `sql` is its inline SQL, which is stored outside the row.
pub(super) fn application(
    host: &Host,
    key: &ApplicationKey,
    mut row: Application,
    sql: Option<String>,
) -> ApplicationDetail {
    let conditional_token = Some(conditional_token(&row));
    if let Some(group) = &mut row.flink.parallelism_configuration_description {
        group.current_parallelism = group.parallelism;
    }
    let groups: Vec<_> = row
        .properties
        .into_iter()
        .map(|(property_group_id, property_map)| PropertyGroup {
            property_group_id,
            property_map,
        })
        .collect();
    let configuration = ApplicationConfigurationDescription {
        application_code_configuration_description: row.code.map(|stored| code(stored, sql)),
        run_configuration_description: Some(run_configuration(row.restore)),
        flink_application_configuration_description: Some(row.flink),
        environment_property_descriptions: (!groups.is_empty()).then_some(
            EnvironmentPropertyDescriptions {
                property_group_descriptions: Some(groups),
            },
        ),
        application_snapshot_configuration_description: Some(
            ApplicationSnapshotConfigurationDescription {
                snapshots_enabled: !row.snapshots_disabled,
                snapshot_mode: row.snapshot_mode,
            },
        ),
        application_system_rollback_configuration_description: row.rollback_enabled.map(
            |rollback_enabled| ApplicationSystemRollbackConfigurationDescription {
                rollback_enabled,
            },
        ),
        application_encryption_configuration_description: host.report_unapplied(row.encryption),
    };
    ApplicationDetail {
        application_arn: key.arn(),
        application_description: row.description,
        application_name: row.name,
        runtime_environment: row.runtime,
        service_execution_role: Some(row.role_arn),
        application_status: row.status.into(),
        application_version_id: row.version,
        create_timestamp: Some(Timestamp::from_millis(row.created_ms)),
        last_update_timestamp: Some(Timestamp::from_millis(row.updated_ms)),
        application_version_create_timestamp: Some(Timestamp::from_millis(row.updated_ms)),
        application_configuration_description: Some(configuration),
        cloud_watch_logging_option_descriptions: (!row.logging.is_empty())
            .then(|| logging(row.logging)),
        conditional_token,
        application_mode: Some(ApplicationMode::Streaming),
    }
}

fn run_configuration(restore: Restore) -> RunConfigurationDescription {
    let (application_restore_type, snapshot_name) = match restore.from {
        RestoreSource::Nothing => (ApplicationRestoreType::SkipRestoreFromSnapshot, None),
        RestoreSource::Latest => (ApplicationRestoreType::RestoreFromLatestSnapshot, None),
        RestoreSource::Snapshot(name) => (
            ApplicationRestoreType::RestoreFromCustomSnapshot,
            Some(name),
        ),
    };
    RunConfigurationDescription {
        application_restore_configuration_description: Some(ApplicationRestoreConfiguration {
            application_restore_type,
            snapshot_name,
        }),
        flink_run_configuration_description: Some(FlinkRunConfiguration {
            allow_non_restored_state: Some(restore.allows_non_restored_state),
        }),
    }
}

fn code(code: Code, sql: Option<String>) -> ApplicationCodeConfigurationDescription {
    let mut content = CodeContentDescription::default();
    match (code.location, code.kind) {
        (Some(location), _) => {
            content.s3_application_code_location_description =
                Some(S3ApplicationCodeLocationDescription {
                    bucket_arn: location.bucket_arn,
                    file_key: location.key,
                    object_version: location.version,
                });
        }
        (None, CodeKind::Jar) => {
            content.code_md5 = Some(code.md5);
            content.code_size = Some(code.bytes);
        }
        (None, CodeKind::Sql) => content.text_content = sql,
    }
    ApplicationCodeConfigurationDescription {
        code_content_type: match code.kind {
            CodeKind::Sql => CodeContentType::Plaintext,
            CodeKind::Jar => CodeContentType::Zipfile,
        },
        code_content_description: Some(content),
    }
}

pub(super) fn logging(options: Vec<LoggingOption>) -> Vec<CloudWatchLoggingOptionDescription> {
    options
        .into_iter()
        .map(|option| CloudWatchLoggingOptionDescription {
            cloud_watch_logging_option_id: Some(option.id),
            log_stream_arn: option.log_stream_arn,
        })
        .collect()
}
