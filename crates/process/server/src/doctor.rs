//! The checks of `levada doctor`: of a configuration, a data directory, and the admin documents of a running cluster.
//! The console also shows the cluster checks.

mod backups;
mod cluster;
mod deployment;
mod document;
mod dropped;
mod member_health;
mod memory;
mod outbox;
pub mod production;
mod quotas;
mod repair;
mod scrub;
mod startup;
mod tiering;
mod time_zones;
mod zones;

use std::net::ToSocketAddrs as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

pub use levada_cluster::{Finding, Severity, UNENCRYPTED_NOTICE, check_free_space, inspect};
use levada_gateway::{AdminCallers, AuthMode, Validity};

use crate::config::{Config, Delivery, Peers, Tls};
use crate::time_zones::Loader;

pub use self::cluster::{check_cluster, is_this_machine};
pub(crate) use self::deployment::add_to_reports;
pub(crate) use self::document::examine;
pub use self::document::{document, severity_label, worst};
pub use self::outbox::check_outbox;
pub use self::quotas::check_quotas;
pub use self::scrub::check_scrub;
pub use self::tiering::check_tiering;

/// A certificate that expires within this period should already have been renewed.
const EXPIRY_WARNING_PERIOD: Duration = Duration::from_secs(14 * 86_400);

/// Checks a configuration file as `levada serve` would read it. Also returns the configuration if it is valid.
pub fn check_config(
    path: Option<&Path>,
    variable: impl Fn(&str) -> Option<String>,
) -> (Vec<Finding>, Option<Config>) {
    let config = match Config::load(path, variable) {
        Ok(config) => config,
        Err(error) => return (vec![Finding::problem(error.to_string())], None),
    };
    let mut findings = startup::findings(&config);
    if let Some(tiering) = &config.tiering {
        findings.extend(
            tiering
                .open(&config.s3, &config.data_dir)
                .err()
                .map(Finding::problem),
        );
    }
    findings.extend(Loader::open(&config.time_zones).err().map(Finding::problem));
    if findings.iter().all(|f| f.severity < Severity::Problem) {
        let valid = format!(
            "the configuration is valid: client address {}, data directory {}",
            config.http_listen,
            config.data_dir.display()
        );
        findings.insert(0, Finding::ok(valid));
    }
    if !config.http_listen.ip().is_loopback() {
        findings.push(check_auth_mode(&config));
        if config.admin_callers == AdminCallers::All {
            findings.push(Finding::warning(
                "admin.callers is \"all\": anyone who can reach http.listen can remove nodes and read every message; prefer \"loopback\"",
            ));
        }
    }
    findings.extend(check_transports(&config.delivery));
    if let Some(tls) = &config.tls {
        findings.extend(check_tls(tls));
    }
    if let Some(peers) = &config.peers {
        findings.extend(check_peers(peers));
    }
    (findings, Some(config))
}

/// Reports whether callers from other machines must authenticate.
fn check_auth_mode(config: &Config) -> Finding {
    let listen = config.http_listen;
    match config.auth {
        Some(AuthMode::Open) => Finding::warning(format!(
            "http.listen is {listen} and auth is \"open\": requests are not authenticated; restrict network access to this address"
        )),
        Some(AuthMode::Report) => Finding::warning(format!(
            "http.listen is {listen} and auth is \"report\": all requests are allowed; run `levada auth mode enforce` once all clients have access keys"
        )),
        Some(AuthMode::Enforce) | None => Finding::ok(format!(
            "http.listen is {listen}: a new cluster will require access keys and IAM permissions"
        )),
    }
}

/// Reports the transports that are not configured. That is not an error, because a node without topics sends no email.
fn check_transports(delivery: &Delivery) -> Option<Finding> {
    let transports = [
        (delivery.mail.is_some(), "emails", "[delivery.mail]"),
        (delivery.sms.is_some(), "SMS messages", "[delivery.sms]"),
    ];
    let missing = transports.iter().filter(|(is_set, ..)| !is_set);
    let (kinds, settings): (Vec<_>, Vec<_>) = missing.map(|(_, k, s)| (*k, *s)).unzip();
    (!kinds.is_empty()).then(|| {
        Finding::ok(format!(
            "{} from SNS are not sent; they are stored in the outbox for one day. To send them, configure {}",
            kinds.join(" and "),
            settings.join(" and ")
        ))
    })
}

fn check_tls(tls: &Tls) -> Vec<Finding> {
    if tls.self_signed && !tls.certificate.exists() && !tls.key.exists() {
        return vec![Finding::ok(format!(
            "TLS at {}: a self-signed certificate will be created at {}",
            tls.listen,
            tls.certificate.display()
        ))];
    }
    check_certificate(&tls.certificate, &tls.key, "clients")
}

/// Checks a certificate and its key. `recipients` names those who would reject an invalid certificate.
fn check_certificate(certificate: &Path, key: &Path, recipients: &str) -> Vec<Finding> {
    let loaded = match levada_gateway::Tls::load(certificate, key) {
        Ok(loaded) => loaded,
        Err(error) => return vec![Finding::problem(error.to_string())],
    };
    let named = certificate.display();
    let now = SystemTime::now();
    let mut findings = vec![match (
        loaded.validity(now),
        loaded.validity(now + EXPIRY_WARNING_PERIOD),
    ) {
        (Validity::Expired, _) => Finding::problem(format!(
            "the certificate {named} has expired, so {recipients} will reject it; renew it"
        )),
        (Validity::NotYetValid, _) => Finding::problem(format!(
            "the certificate {named} is not yet valid, so {recipients} will reject it; check this machine's clock"
        )),
        (Validity::Valid, Validity::Expired) => Finding::warning(format!(
            "the certificate {named} expires in less than {} days; renew it (the node reloads certificates without a restart)",
            EXPIRY_WARNING_PERIOD.as_secs() / 86_400
        )),
        (Validity::Valid, _) => Finding::ok(format!(
            "the certificate {named} for {recipients} is valid and matches its key"
        )),
    }];
    let mode = std::fs::metadata(key).map(|key| key.permissions().mode());
    if mode.is_ok_and(|mode| mode & 0o004 != 0) {
        findings.push(Finding::warning(format!(
            "the private key {} is world-readable; restrict it with chmod o-r",
            key.display()
        )));
    }
    findings
}

fn check_peers(peers: &Peers) -> Vec<Finding> {
    let mut findings = Vec::new();
    for member in &peers.members {
        let found = member
            .to_socket_addrs()
            .map(|mut addresses| addresses.next());
        if !matches!(found, Ok(Some(_))) {
            findings.push(Finding::problem(format!(
                "cannot resolve the address of member {member}; check the host name and DNS"
            )));
        }
    }
    let count = peers.members.len();
    if count.is_multiple_of(2) {
        findings.push(Finding::warning(format!(
            "{count} members tolerate no more node failures than {} would; use 3 or 5 members",
            count - 1
        )));
    }
    if let Some(tls) = &peers.tls {
        findings.extend(check_certificate(&tls.certificate, &tls.key, "nodes"));
    }
    if let Some(Err(error)) = peers
        .secret
        .as_ref()
        .map(crate::peer_tls::secret_identities)
    {
        findings.push(Finding::problem(error.to_string()));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn worst(text: &str) -> (Severity, String) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.toml");
        std::fs::write(&path, text).unwrap();
        let (findings, _) = check_config(Some(&path), |_| None);
        let worst = findings.into_iter().max_by_key(|f| f.severity).unwrap();
        (worst.severity, worst.text)
    }

    #[test]
    fn unconfigured_transports_are_reported() {
        let message = |text: &str| {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("node.toml");
            std::fs::write(&path, text).unwrap();
            let (findings, _) = check_config(Some(&path), |_| None);
            let mut texts = findings.into_iter().map(|finding| finding.text);
            texts.find(|text| text.contains("outbox"))
        };
        let (mail, sms) = (
            "[delivery.mail]\nserver = \"127.0.0.1:25\"\nfrom = \"a@example.com\"\n",
            "[delivery.sms]\nurl = \"http://127.0.0.1:1/{to}/{message}\"\n",
        );
        let both = message("").unwrap();
        assert!(
            both.contains("configure [delivery.mail] and [delivery.sms]"),
            "{both}"
        );
        let texts = message(mail).unwrap();
        assert!(texts.starts_with("SMS messages from SNS"), "{texts}");
        assert_eq!(message(&format!("{mail}{sms}")), None);
    }

    #[test]
    fn configuration_findings_have_expected_severity_and_text() {
        assert_eq!(worst("").0, Severity::Ok);
        assert_eq!(worst("dta_dir = \"x\"").0, Severity::Problem);
        let (severity, message) = worst("auth = \"open\"\n[http]\nlisten = \"0.0.0.0:4566\"");
        assert_eq!(severity, Severity::Warning);
        assert!(
            message.contains("requests are not authenticated"),
            "{message}"
        );
        let two = "[peers]\nlisten = \"127.0.0.1:1\"\nmembers = [\"127.0.0.1:1\", \"127.0.0.1:2\"]";
        assert!(worst(two).1.contains("use 3 or 5"));
        let none = "[http.tls]\ncertificate = \"/nowhere/c.pem\"\nkey = \"/nowhere/k.pem\"";
        let (severity, message) = worst(none);
        assert_eq!(severity, Severity::Problem);
        assert!(message.contains("cannot read /nowhere/c.pem"), "{message}");
        let self_signed = "data_dir = \"/nowhere\"\n[http.tls]\nself_signed = true";
        assert_eq!(worst(self_signed).0, Severity::Ok);
        let unknown = "[peers]\nlisten = \"127.0.0.1:1\"\nmembers = [\"127.0.0.1:1\", \"nowhere.invalid:2\", \"127.0.0.1:3\"]";
        assert_eq!(worst(unknown).0, Severity::Problem);
    }
}
