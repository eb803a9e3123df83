//! Validates a request's configuration, and applies it to an application's row.

use levada_shapes::Convert as _;
use levada_wire::AwsError;

use crate::limits::SETTINGS_BYTES_MAX;
use crate::model::{Application, Restore, RestoreSource};
use crate::shapes::{
    ApplicationConfigurationUpdate, ApplicationRestoreConfiguration, ApplicationRestoreType,
    CheckpointConfigurationDescription, ConfigurationType, ErrorKind,
    FlinkApplicationConfigurationDescription, FlinkRunConfiguration, KeyType, LogLevel,
    MetricsLevel, MonitoringConfigurationDescription, ParallelismConfigurationDescription,
    RuntimeEnvironment,
};

const DEFAULT_TYPE: Option<ConfigurationType> = Some(ConfigurationType::Default);

/// The values that AWS's API reference gives for `ConfigurationType` `DEFAULT_TYPE`.
pub(super) fn flink_defaults() -> FlinkApplicationConfigurationDescription {
    FlinkApplicationConfigurationDescription {
        checkpoint_configuration_description: Some(CheckpointConfigurationDescription {
            configuration_type: DEFAULT_TYPE,
            checkpointing_enabled: Some(true),
            checkpoint_interval: Some(60_000),
            min_pause_between_checkpoints: Some(5_000),
        }),
        monitoring_configuration_description: Some(MonitoringConfigurationDescription {
            configuration_type: DEFAULT_TYPE,
            metrics_level: Some(MetricsLevel::Application),
            log_level: Some(LogLevel::Info),
        }),
        parallelism_configuration_description: Some(ParallelismConfigurationDescription {
            configuration_type: DEFAULT_TYPE,
            parallelism: Some(1),
            parallelism_per_kpu: Some(1),
            current_parallelism: None,
            auto_scaling_enabled: Some(false),
        }),
    }
}

/// Applies everything in `update` except the code.
pub(super) fn apply(
    row: &mut Application,
    update: &ApplicationConfigurationUpdate,
) -> Result<(), AwsError> {
    if let Some(flink) = &update.flink_application_configuration_update {
        let mut custom = std::mem::replace(&mut row.flink, flink_defaults());
        flink.merge_into(&mut custom);
        // As at AWS, a configuration section whose type is DEFAULT ignores its other members.
        custom
            .checkpoint_configuration_description
            .take_if(|group| group.configuration_type == DEFAULT_TYPE);
        custom
            .monitoring_configuration_description
            .take_if(|group| group.configuration_type == DEFAULT_TYPE);
        custom
            .parallelism_configuration_description
            .take_if(|group| group.configuration_type == DEFAULT_TYPE);
        levada_shapes::merge(&mut row.flink, &custom);
    }
    if let Some(properties) = &update.environment_property_updates {
        let groups = properties.property_groups.iter().cloned();
        row.properties = groups
            .map(|group| (group.property_group_id, group.property_map))
            .collect();
    }
    if let Some(snapshots) = &update.application_snapshot_configuration_update {
        row.snapshots_disabled = !snapshots.snapshots_enabled_update;
        row.snapshot_mode = snapshots.snapshot_mode_update.or(row.snapshot_mode);
    }
    if let Some(rollback) = &update.application_system_rollback_configuration_update {
        if rollback.rollback_enabled_update {
            let message =
                "RollbackEnabled is not supported. After a failed update the application is READY.";
            return Err(ErrorKind::UnsupportedOperation.error(message));
        }
        row.rollback_enabled = Some(false);
    }
    if let Some(encryption) = &update.application_encryption_configuration_update {
        if encryption.key_type_update == KeyType::CustomerManagedKey {
            let message = "CUSTOMER_MANAGED_KEY is not supported. Configure encryption in Flink.";
            return Err(ErrorKind::UnsupportedOperation.error(message));
        }
        row.encryption = Some(encryption.convert());
    }
    Ok(())
}

/// Applies the members of a run configuration that are set.
pub(super) fn apply_restore(
    restore: &mut Restore,
    source: Option<&ApplicationRestoreConfiguration>,
    flink: Option<&FlinkRunConfiguration>,
) -> Result<(), AwsError> {
    if let Some(source) = source {
        restore.from = match (source.application_restore_type, &source.snapshot_name) {
            (ApplicationRestoreType::SkipRestoreFromSnapshot, _) => RestoreSource::Nothing,
            (ApplicationRestoreType::RestoreFromLatestSnapshot, _) => RestoreSource::Latest,
            (ApplicationRestoreType::RestoreFromCustomSnapshot, Some(name)) => {
                RestoreSource::Snapshot(name.clone())
            }
            (ApplicationRestoreType::RestoreFromCustomSnapshot, None) => {
                let message = "RESTORE_FROM_CUSTOM_SNAPSHOT requires SnapshotName.";
                return Err(ErrorKind::InvalidArgument.error(message));
            }
        };
    }
    if let Some(allow) = flink.and_then(|flink| flink.allow_non_restored_state) {
        restore.allows_non_restored_state = allow;
    }
    Ok(())
}

pub(super) fn check_runtime(runtime: RuntimeEnvironment) -> Result<(), AwsError> {
    if !runtime.name().starts_with("FLINK-") {
        let message = format!("{runtime} is not supported. Use a FLINK runtime, also for SQL.");
        return Err(ErrorKind::UnsupportedOperation.error(message));
    }
    Ok(())
}

pub(super) fn check_size(row: &Application) -> Result<(), AwsError> {
    let settings = (
        &row.description,
        &row.flink,
        &row.properties,
        &row.tags,
        &row.logging,
    );
    let bytes = serde_json::to_vec(&settings).map_or(0, |json| json.len());
    if bytes > SETTINGS_BYTES_MAX {
        return Err(ErrorKind::InvalidArgument.error(format!(
            "The application's settings have {bytes} bytes. The limit is {SETTINGS_BYTES_MAX}."
        )));
    }
    Ok(())
}
