//! Validates, updates and describes a function's settings.

use std::collections::BTreeMap;

use levada_host::{Failure, Host};
use levada_shapes::Convert as _;
use levada_wire::lambda::LATEST;
use sha2::{Digest as _, Sha256};

use crate::actions::call::Call;
use crate::actions::layers;
use crate::error::invalid;
use crate::format::{offset_time, to_json};
use crate::limits::{MEMORY_MB_DEFAULT, TIMEOUT_SECS_DEFAULT};
use crate::model::function::Function;
use crate::model::name::{FunctionRef, ResourceKey};
use crate::model::version::Version;
use crate::shapes::{
    ApplicationLogLevel, Architecture, DurableConfig, EphemeralStorage, FunctionConfiguration,
    FunctionSettings, ImageConfig, ImageConfigResponse, LastUpdateStatus, Layer, LogFormat,
    LoggingConfig, PackageType, RuntimeVersionConfig, SnapStartApplyOn,
    SnapStartOptimizationStatus, SnapStartResponse, State, SystemLogLevel, TracingConfigResponse,
    TracingMode, VpcConfigResponse,
};

/// Maximum total size of a function's environment variables, encoded as JSON.
const ENVIRONMENT_BYTES_MAX: usize = 4 * 1_024;
const EPHEMERAL_STORAGE_MB_DEFAULT: u32 = 512;

/// Variables that the runtime sets. Source: "Defined runtime environment variables" in the Lambda guide.
const RESERVED_VARIABLES: &[&str] = &[
    "_HANDLER",
    "_X_AMZN_TRACE_ID",
    "AWS_ACCESS_KEY",
    "AWS_ACCESS_KEY_ID",
    "AWS_DEFAULT_REGION",
    "AWS_EXECUTION_ENV",
    "AWS_LAMBDA_FUNCTION_MEMORY_SIZE",
    "AWS_LAMBDA_FUNCTION_NAME",
    "AWS_LAMBDA_FUNCTION_VERSION",
    "AWS_LAMBDA_INITIALIZATION_TYPE",
    "AWS_LAMBDA_LOG_GROUP_NAME",
    "AWS_LAMBDA_LOG_STREAM_NAME",
    "AWS_LAMBDA_RUNTIME_API",
    "AWS_REGION",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "LAMBDA_RUNTIME_DIR",
    "LAMBDA_TASK_ROOT",
];

/// Rejects variables that are reserved, too large, or that no process can have. Errors never quote a value.
fn check_environment(variables: &BTreeMap<String, String>) -> Result<(), Failure> {
    let mut reserved = RESERVED_VARIABLES.to_vec();
    reserved.retain(|name| variables.contains_key(*name));
    let is_malformed = |(name, value): (&String, &String)| {
        name.is_empty() || name.contains(['=', '\0']) || value.contains('\0')
    };
    let bytes = to_json(variables).len();
    let reason = if !reserved.is_empty() {
        format!(
            "the environment variables you have provided contains reserved keys that are currently not supported for modification. Reserved keys used in this request: {}",
            reserved.join(", ")
        )
    } else if variables.iter().any(is_malformed) {
        "a name is empty or contains '=', or a name or value contains a NUL character.".to_owned()
    } else if bytes > ENVIRONMENT_BYTES_MAX {
        format!(
            "the environment variables you have provided exceeded the 4KB limit. Measured size: {bytes} bytes"
        )
    } else {
        return Ok(());
    };
    Err(invalid(format!(
        "Lambda was unable to configure your environment variables because {reason}"
    )))
}

/// Authorizes and validates the settings of a request, and resolves their layers.
pub(super) async fn prepare(
    call: &Call<'_>,
    mut settings: FunctionSettings,
) -> Result<FunctionSettings, Failure> {
    call.auth.settings(&settings).await?;
    layers::resolve(call, &mut settings).await?;
    settings.variables().map_or(Ok(()), check_environment)?;
    settings
        .dead_letter_config
        .take_if(|config| config.target_arn.is_none());
    Ok(settings)
}

/// Applies the members that are set in `update`.
pub(super) fn apply(settings: &mut FunctionSettings, update: &FunctionSettings) {
    // The following settings are replaced rather than merged, so that an empty structure resets them.
    settings
        .environment
        .take_if(|_| update.environment.is_some());
    settings
        .image_config
        .take_if(|_| update.image_config.is_some());
    settings.snap_start.take_if(|_| update.snap_start.is_some());
    settings
        .tracing_config
        .take_if(|_| update.tracing_config.is_some());
    settings.vpc_config.take_if(|_| update.vpc_config.is_some());
    levada_shapes::merge(settings, update);
}

/// Describes `version`, or `$LATEST` without one, as List actions do.
pub(super) fn summarize(
    host: &Host,
    target: &FunctionRef,
    function: &Function,
    version: Option<&Version>,
) -> FunctionConfiguration {
    let snapshot = version.map_or(function, |version| &version.function);
    let number = version.map(|version| version.number.to_string());
    let revision = function
        .revision(number.as_deref())
        .unwrap_or(&snapshot.revision);
    let description = version.and_then(|version| version.description.clone());
    let settings = &snapshot.settings;
    let stored: FunctionConfiguration = settings.convert();
    let storage_mb = stored.ephemeral_storage.map_or(0, |storage| storage.size);
    let tracing_mode = stored.tracing_config.and_then(|config| config.mode);
    let image = settings
        .image_config
        .clone()
        .filter(|image| *image != ImageConfig::default());
    FunctionConfiguration {
        function_name: Some(target.key.name.clone()),
        function_arn: Some(target.arn()),
        version: number.or(Some(LATEST.to_owned())),
        revision_id: Some(revision.to_owned()),
        code_sha256: Some(snapshot.code_sha256.clone()),
        code_size: Some(snapshot.code_bytes),
        last_modified: Some(offset_time(snapshot.updated_ms)),
        description: Some(description.or(stored.description).unwrap_or_default()),
        architectures: stored.architectures.or(Some(vec![Architecture::X86_64])),
        memory_size: stored.memory_size.or(Some(MEMORY_MB_DEFAULT)),
        timeout: stored.timeout.or(Some(TIMEOUT_SECS_DEFAULT)),
        package_type: stored.package_type.or(Some(PackageType::Zip)),
        ephemeral_storage: Some(EphemeralStorage {
            size: storage_mb.max(EPHEMERAL_STORAGE_MB_DEFAULT),
        }),
        tracing_config: Some(TracingConfigResponse {
            mode: tracing_mode.or(Some(TracingMode::PassThrough)),
        }),
        logging_config: Some(logging(
            &target.key,
            stored.logging_config.unwrap_or_default(),
        )),
        snap_start: Some(snap_start(settings, version.is_some())),
        vpc_config: host.report_unapplied(stored.vpc_config).map(vpc),
        tenancy_config: host.report_unapplied(stored.tenancy_config),
        durable_config: stored.durable_config.map(|config| DurableConfig {
            kms_key_arn: host.report_unapplied(config.kms_key_arn),
            ..config
        }),
        image_config_response: image.map(|image| ImageConfigResponse {
            image_config: Some(image),
        }),
        // An empty value removes these settings.
        layers: layer_list(settings).filter(|layers| !layers.is_empty()),
        dead_letter_config: settings.dead_letter_arn().and(stored.dead_letter_config),
        file_system_configs: stored.file_system_configs.filter(|list| !list.is_empty()),
        kms_key_arn: host
            .report_unapplied(stored.kms_key_arn)
            .filter(|arn| !arn.is_empty()),
        ..stored
    }
}

/// Like [`summarize`], with the members that List actions omit.
pub(super) fn describe(
    host: &Host,
    target: &FunctionRef,
    function: &Function,
    version: Option<&Version>,
) -> FunctionConfiguration {
    let summary = summarize(host, target, function, version);
    // The supervisor provides the runtime, so report one constant version for each runtime.
    let runtime_version_config = summary.runtime.as_ref().map(|runtime| {
        let (region, digest) = (
            &target.key.region,
            levada_types::hex(&Sha256::digest(runtime)),
        );
        let arn = format!(
            "arn:{}:lambda:{region}::runtime:{digest}",
            region.partition()
        );
        RuntimeVersionConfig {
            runtime_version_arn: Some(arn),
        }
    });
    FunctionConfiguration {
        state: Some(State::Active),
        last_update_status: Some(LastUpdateStatus::Successful),
        runtime_version_config,
        ..summary
    }
}

fn logging(key: &ResourceKey, stored: LoggingConfig) -> LoggingConfig {
    let is_json = stored.log_format == Some(LogFormat::Json);
    let application_level = stored
        .application_log_level
        .unwrap_or(ApplicationLogLevel::Info);
    LoggingConfig {
        log_format: stored.log_format.or(Some(LogFormat::Text)),
        log_group: stored
            .log_group
            .or_else(|| Some(format!("/aws/lambda/{}", key.name))),
        application_log_level: is_json.then_some(application_level),
        system_log_level: is_json
            .then_some(stored.system_log_level.unwrap_or(SystemLogLevel::Info)),
    }
}

fn snap_start(settings: &FunctionSettings, is_published: bool) -> SnapStartResponse {
    let apply_on = settings
        .snap_start
        .as_ref()
        .and_then(|config| config.apply_on);
    let status = match apply_on {
        Some(SnapStartApplyOn::PublishedVersions) if is_published => {
            SnapStartOptimizationStatus::On
        }
        _ => SnapStartOptimizationStatus::Off,
    };
    SnapStartResponse {
        apply_on: apply_on.or(Some(SnapStartApplyOn::None)),
        optimization_status: Some(status),
    }
}

fn vpc(mut config: VpcConfigResponse) -> VpcConfigResponse {
    config.subnet_ids.get_or_insert_default();
    config.security_group_ids.get_or_insert_default();
    config.vpc_id.get_or_insert_default();
    config.ipv6_allowed_for_dual_stack.get_or_insert_default();
    config
}

fn layer_list(settings: &FunctionSettings) -> Option<Vec<Layer>> {
    let mut sizes = settings.layer_sizes.iter().flatten().copied();
    let layers = settings.layers.as_ref()?.iter().map(|arn| Layer {
        arn: Some(arn.clone()),
        code_size: sizes.next().or(Some(0)),
    });
    Some(layers.collect())
}
