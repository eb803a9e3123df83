//! The `LEVADA_*` variables, which override the file, and command-line options, which override both.

use std::cell::RefCell;

use super::file::File;
use super::values;
use super::variables::Variables;
use super::{
    ConfigError, DELETED_NAME_WAIT_SECS_MAX, ON_DEMAND_WINDOW_SECS_MAX, PARTITIONS_MAX, delivery,
};

/// Variables that commands read, and that are not node settings.
const COMMAND_VARIABLES: [&str; 5] = [
    "LEVADA_BACKUP_KEY",
    "LEVADA_ENDPOINT",
    "LEVADA_KUBERNETES_SERVICE",
    "LEVADA_KUBERNETES_DOMAIN",
    "LEVADA_KUBERNETES_PEERS_PORT",
];
/// The minimum similarity for suggesting a known variable instead of an unknown one.
const SIMILARITY_MIN: f64 = 0.5;
/// Names that users commonly try instead of `LEVADA_HTTP_LISTEN`.
const HTTP_LISTEN_MISNOMERS: [&str; 3] = ["LEVADA_PORT", "LEVADA_HTTP_PORT", "LEVADA_HOST"];

/// A command-line option that overrides a variable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OptionOverride {
    /// The option, such as `--listen`.
    pub option: &'static str,
    /// The variable, such as `LEVADA_HTTP_LISTEN`.
    pub variable: &'static str,
    /// Its value.
    pub value: String,
}

/// Overrides the file's settings with environment variables.
pub(super) fn overlay(
    file: &mut File,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<(), ConfigError> {
    let of = Variables(variable);
    of.set("LEVADA_DATA_DIR", &mut file.data_dir, values::path)?;
    of.set("LEVADA_TEMPLATE", &mut file.template, values::path)?;
    of.set("LEVADA_ACCOUNT", &mut file.account, values::account)?;
    of.set("LEVADA_REGION", &mut file.region, values::region)?;
    of.set("LEVADA_PUBLIC_URL", &mut file.public_url, values::base_url)?;
    let count = values::within(1, PARTITIONS_MAX);
    of.set("LEVADA_PARTITIONS", &mut file.partitions, count)?;
    of.set_listen("LEVADA_HTTP_LISTEN", &mut file.http.listen)?;
    let mut origins = None;
    of.set("LEVADA_HTTP_CORS_ORIGINS", &mut origins, values::origins)?;
    if let Some(origins) = origins {
        file.http.cors_origins = origins;
    }
    let tls = &mut file.http.tls;
    of.set_listen("LEVADA_HTTP_TLS_LISTEN", &mut tls.listen)?;
    let certificate = &mut tls.certificate;
    of.set("LEVADA_HTTP_TLS_CERTIFICATE", certificate, values::path)?;
    of.set("LEVADA_HTTP_TLS_KEY", &mut tls.key, values::path)?;
    let self_signed = &mut tls.self_signed;
    of.set("LEVADA_HTTP_TLS_SELF_SIGNED", self_signed, values::flag)?;
    let peers = &mut file.peers;
    of.set_listen("LEVADA_PEERS_LISTEN", &mut peers.listen)?;
    of.set("LEVADA_PEERS_ADDRESS", &mut peers.address, values::member)?;
    of.set("LEVADA_PEERS_REJOIN", &mut peers.rejoin, values::flag)?;
    of.set("LEVADA_PEERS_ZONE", &mut peers.zone, values::zone)?;
    let (delay, secs) = (&mut peers.repair_after_secs, values::within(0, u32::MAX));
    of.set("LEVADA_PEERS_REPAIR_AFTER_SECS", delay, secs)?;
    let (rate, mib) = (&mut peers.repair_mib_per_sec, values::within(1, u32::MAX));
    of.set("LEVADA_PEERS_REPAIR_MIB_PER_SEC", rate, mib)?;
    let secret_file = &mut peers.secret_file;
    of.set("LEVADA_PEERS_SECRET_FILE", secret_file, values::path)?;
    of.set("LEVADA_PEERS_SECRET", &mut peers.secret, values::text)?;
    let tls = &mut peers.tls;
    let certificate = &mut tls.certificate;
    of.set("LEVADA_PEERS_TLS_CERTIFICATE", certificate, values::path)?;
    of.set("LEVADA_PEERS_TLS_KEY", &mut tls.key, values::path)?;
    of.set("LEVADA_PEERS_TLS_CA", &mut tls.ca, values::path)?;
    of.set("LEVADA_PEERS_TLS_NAME", &mut tls.name, values::text)?;
    let plain = &mut tls.allow_plain;
    of.set("LEVADA_PEERS_TLS_ALLOW_PLAIN", plain, values::flag)?;
    let mut members = None;
    of.set("LEVADA_PEERS_MEMBERS", &mut members, values::members)?;
    if let Some(members) = members {
        peers.members = members;
    }
    let secs = values::within(0, DELETED_NAME_WAIT_SECS_MAX);
    let wait = &mut file.sqs.deleted_name_wait_secs;
    of.set("LEVADA_SQS_DELETED_NAME_WAIT_SECS", wait, secs)?;
    let kinesis = &mut file.kinesis;
    of.set("LEVADA_KINESIS_LIMITS", &mut kinesis.limits, values::flag)?;
    let secs = values::within(1, ON_DEMAND_WINDOW_SECS_MAX);
    let window = &mut kinesis.on_demand_window_secs;
    of.set("LEVADA_KINESIS_ON_DEMAND_WINDOW_SECS", window, secs)?;
    let signs = &mut file.sns.sign_for_queues;
    of.set("LEVADA_SNS_SIGN_FOR_QUEUES", signs, values::flag)?;
    delivery::overlay(&mut file.delivery, &of)?;
    of.set("LEVADA_AUTH", &mut file.auth, values::auth)?;
    let root = &mut file.root;
    of.set("LEVADA_ROOT_ACCESS_KEY", &mut root.access_key, values::text)?;
    of.set("LEVADA_ROOT_SECRET_KEY", &mut root.secret_key, values::text)?;
    super::sso::overlay(&mut file.sso, &of)?;
    let callers = &mut file.admin.callers;
    of.set("LEVADA_ADMIN_CALLERS", callers, values::admin_callers)?;
    let token = &mut file.admin.backup_token;
    of.set("LEVADA_ADMIN_BACKUP_TOKEN", token, values::text)?;
    of.set("LEVADA_AUDIT_FILE", &mut file.audit.file, values::path)?;
    of.set(
        "LEVADA_AUDIT_STREAM",
        &mut file.audit.stream,
        values::stream_name,
    )?;
    of.set(
        "LEVADA_PAUSE_WORKERS",
        &mut file.pause_workers,
        values::flag,
    )?;
    of.set(
        "LEVADA_MEMORY_LIMIT",
        &mut file.memory_limit,
        values::memory_limit,
    )?;
    let zones = &mut file.time_zone_dir;
    of.set("LEVADA_TIME_ZONE_DIR", zones, values::path)?;
    of.set(
        "LEVADA_RUN_FUNCTIONS",
        &mut file.run_functions,
        values::flag,
    )?;
    of.set(
        "LEVADA_DOWNLOAD_SDKS",
        &mut file.download_sdks,
        values::flag,
    )?;
    of.set(
        "LEVADA_FUNCTION_SANDBOX",
        &mut file.function_sandbox,
        values::text,
    )?;
    of.set("LEVADA_DEV_INIT_DIR", &mut file.dev.init_dir, values::path)?;
    let remote_code = &mut file.dev.allow_remote_code;
    of.set("LEVADA_DEV_ALLOW_REMOTE_CODE", remote_code, values::flag)?;
    let console = &mut file.console;
    of.set("LEVADA_CONSOLE_ENABLED", &mut console.enabled, values::flag)?;
    of.set("LEVADA_CONSOLE_CHANGES", &mut console.changes, values::flag)?;
    let s3 = &mut file.s3;
    of.set("LEVADA_S3_BUILT_IN", &mut s3.built_in, values::flag)?;
    of.set(
        "LEVADA_S3_MAX_BYTES",
        &mut s3.max_bytes,
        super::tiering::size,
    )?;
    of.set("LEVADA_S3_ENDPOINT", &mut s3.endpoint, values::base_url)?;
    of.set("LEVADA_S3_REGION", &mut s3.region, values::region)?;
    of.set("LEVADA_S3_ACCESS_KEY", &mut s3.access_key, values::text)?;
    of.set("LEVADA_S3_SECRET_KEY", &mut s3.secret_key, values::text)?;
    let rules = |text: &str| Ok(text.split(',').map(str::to_owned).collect());
    of.set("LEVADA_S3_BUCKETS", &mut s3.buckets, rules)?;
    super::tiering::overlay(&mut file.tiering, &of)?;
    super::scrub::overlay(&mut file.scrub, &of)?;
    super::upgrade::overlay(&mut file.upgrade, &of)?;
    super::trace::overlay(&mut file.trace, &of)?;
    let flink = &mut file.flink;
    of.set("LEVADA_FLINK_REST", &mut flink.rest, values::flink_address)?;
    let gateway = &mut flink.sql_gateway;
    of.set("LEVADA_FLINK_SQL_GATEWAY", gateway, values::flink_address)?;
    let encryption = &mut file.encryption;
    let key_file = &mut encryption.key_file;
    of.set("LEVADA_ENCRYPTION_KEY_FILE", key_file, values::path)?;
    of.set("LEVADA_ENCRYPTION_KEY", &mut encryption.key, values::text)?;
    let key_file = &mut encryption.old_key_file;
    of.set("LEVADA_ENCRYPTION_OLD_KEY_FILE", key_file, values::path)?;
    let kms_key = &mut encryption.kms_key;
    of.set("LEVADA_ENCRYPTION_KMS_KEY", kms_key, values::text)?;
    let endpoint = &mut encryption.kms_endpoint;
    of.set("LEVADA_ENCRYPTION_KMS_ENDPOINT", endpoint, values::base_url)?;
    of.set("LEVADA_ENCRYPTION_DISK", &mut encryption.disk, values::flag)?;
    let token = &mut file.admin.metrics_token;
    of.set("LEVADA_ADMIN_METRICS_TOKEN", token, values::text)?;
    let token = &mut file.admin.store_token;
    of.set("LEVADA_ADMIN_STORE_TOKEN", token, values::text)?;
    of.set("LEVADA_LOG", &mut file.log.filter, values::text)?;
    of.set("LEVADA_LOG_LEVEL", &mut file.log.filter, values::text)?;
    of.set(
        "LEVADA_LOG_FORMAT",
        &mut file.log.format,
        values::log_format,
    )
}

/// Applies command-line options in order. An error names the invalid option.
pub(super) fn overlay_options(
    file: &mut File,
    options: &[OptionOverride],
) -> Result<(), ConfigError> {
    for option_override in options {
        let value = |variable: &str| {
            (variable == option_override.variable).then(|| option_override.value.clone())
        };
        overlay(file, &value).map_err(|error| match error {
            ConfigError::Variable {
                value, expected, ..
            } => ConfigError::Option {
                name: option_override.option,
                value,
                expected,
            },
            other => other,
        })?;
    }
    Ok(())
}

/// The variables of this process.
pub fn variables() -> impl Iterator<Item = (String, String)> {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    std::env::vars_os().map(move |(name, value)| (text(name), text(value)))
}

/// Lists the unknown `LEVADA_*` variables, each with the one that was probably meant. Omits those that Kubernetes and
/// Docker set in every container for a service named levada.
pub fn unknown_variables(variables: impl IntoIterator<Item = (String, String)>) -> Option<String> {
    let known = known_variables();
    let unknown = variables.into_iter().filter(|(name, value)| {
        name.starts_with("LEVADA_") && !known.contains(name) && !is_service_link(name, value)
    });
    let mut descriptions: Vec<String> = unknown
        .map(|(name, _)| match nearest(&name, &known) {
            Some(suggestion) => format!("{name} (did you mean {suggestion}?)"),
            None => name,
        })
        .collect();
    descriptions.sort();
    (!descriptions.is_empty()).then(|| {
        format!(
            "ignoring unknown environment variables: {}",
            descriptions.join(", ")
        )
    })
}

/// Collects the known variables by recording which ones [`overlay`] reads.
fn known_variables() -> Vec<String> {
    let known = RefCell::new(COMMAND_VARIABLES.map(str::to_owned).to_vec());
    let record_name = |name: &str| {
        known.borrow_mut().push(name.to_owned());
        None
    };
    // No variable has a value, so this cannot fail.
    let result = overlay(&mut File::default(), &record_name);
    debug_assert!(result.is_ok());
    known.into_inner()
}

/// Whether a variable is a container service link, such as `LEVADA_SERVICE_HOST`, `LEVADA_PORT` or
/// `LEVADA_PORT_4566_TCP_ADDR`. This includes services with longer names, such as `levada-peers`.
fn is_service_link(name: &str, value: &str) -> bool {
    let is_of_port = |rest: &str| rest.starts_with(|c: char| c.is_ascii_digit());
    name.ends_with("_SERVICE_HOST")
        || name.ends_with("_SERVICE_PORT")
        || name.contains("_SERVICE_PORT_")
        || name.split("_PORT_").skip(1).any(is_of_port)
        || (name.ends_with("_PORT") && value.contains("://"))
}

fn nearest<'a>(name: &str, known: &'a [String]) -> Option<&'a str> {
    if HTTP_LISTEN_MISNOMERS.contains(&name) {
        return Some("LEVADA_HTTP_LISTEN");
    }
    // The common prefix would make all names seem similar.
    let name = name.trim_start_matches("LEVADA_");
    let similarity = |known: &'a String| {
        let own = known.trim_start_matches("LEVADA_");
        (strsim::sorensen_dice(name, own), known.as_str())
    };
    let (similarity, nearest) = known
        .iter()
        .map(similarity)
        .max_by(|(a, _), (b, _)| a.total_cmp(b))?;
    (similarity >= SIMILARITY_MIN).then_some(nearest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unknown(variables: &[(&str, &str)]) -> Option<String> {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        unknown_variables(variables.iter().map(owned))
    }

    #[test]
    fn misspelled_variable_is_reported_with_a_suggestion() {
        for (name, suggestion) in [
            ("LEVADA_HTTP_LISTN", "LEVADA_HTTP_LISTEN"),
            ("LEVADA_DATADIR", "LEVADA_DATA_DIR"),
            ("LEVADA_DATA", "LEVADA_DATA_DIR"),
            ("LEVADA_LISTEN", "LEVADA_HTTP_LISTEN"),
            ("LEVADA_PEER_MEMBERS", "LEVADA_PEERS_MEMBERS"),
            ("LEVADA_LOGLEVEL", "LEVADA_LOG_LEVEL"),
            ("LEVADA_PORT", "LEVADA_HTTP_LISTEN"),
        ] {
            let message = unknown(&[(name, "x"), ("PATH", "/bin")]).unwrap();
            assert!(
                message.ends_with(&format!(": {name} (did you mean {suggestion}?)")),
                "{message}"
            );
        }
        let message = unknown(&[("LEVADA_Z", ""), ("LEVADA_COLOUR", "blue")]).unwrap();
        assert!(message.ends_with(": LEVADA_COLOUR, LEVADA_Z"), "{message}");
    }

    #[test]
    fn known_variables_and_service_links_are_not_reported() {
        let known = known_variables();
        assert!(known.len() > 40);
        assert_eq!(
            unknown_variables(known.into_iter().map(|name| (name, String::new()))),
            None
        );
        assert_eq!(
            unknown(&[
                ("LEVADA_SERVICE_HOST", "10.0.0.1"),
                ("LEVADA_SERVICE_PORT", "4566"),
                ("LEVADA_SERVICE_PORT_HTTP", "4566"),
                ("LEVADA_PORT", "tcp://10.0.0.1:4566"),
                ("LEVADA_PORT_4566_TCP", "tcp://10.0.0.1:4566"),
                ("LEVADA_PORT_4566_TCP_ADDR", "10.0.0.1"),
                ("LEVADA_PEERS_SERVICE_HOST", "10.0.0.2"),
                ("LEVADA_PEERS_PORT_7100_TCP_PROTO", "tcp"),
            ]),
            None
        );
    }
}
