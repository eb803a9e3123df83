//! `[sns]` and `[delivery]`: the outbound transports, and the destinations that they may reach.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use levada_outbound::Allowed;
use levada_sns::transport::{MailSecurity, PushAddresses};

use super::values::{self, ParseResult};
use super::variables::Variables;
use super::{ConfigError, fields};

/// The settings of outbound delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// Whether messages that are delivered only to queues are also signed.
    pub sign_for_queues: bool,
    /// Non-public networks and hosts that endpoints may be in.
    pub allow: Vec<Allowed>,
    /// Whether endpoints may be on this machine.
    pub allow_loopback: bool,
    /// A PEM file with certificates to trust in addition to the system's.
    pub trust: Option<PathBuf>,
    /// The mail server, if there is one.
    pub mail: Option<Mail>,
    /// The SMS gateway, if there is one.
    pub sms: Option<Sms>,
    /// The addresses of the mobile push platforms.
    pub push: PushAddresses,
    /// The URL of an external Lambda endpoint, if there is one.
    pub lambda: Option<String>,
    /// Whether messages that were sent by email, to phones and to functions are also stored in the outbox.
    pub keep_copies: bool,
}

/// The SMTP server and the sender address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mail {
    /// Its host name or address.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// How the connection is secured.
    pub security: MailSecurity,
    /// The user name and password, if the server requires them.
    pub credentials: Option<(String, Secret)>,
    /// The sender address.
    pub from: String,
}

/// The SMS gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sms {
    /// Its URL, which can contain an API key.
    pub url: Secret,
    /// The HTTP method, such as POST.
    pub method: String,
    /// Request headers, such as the gateway's API key.
    pub headers: BTreeMap<String, Secret>,
    /// The request body.
    pub body: SmsBody,
    /// A regular expression that the response must match for a message to count as accepted. Without it, any 2xx status
    /// counts.
    pub success: Option<String>,
}

/// The body of a request to the SMS gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SmsBody {
    /// No body: the URL contains all parameters.
    None,
    /// A form.
    Form(BTreeMap<String, String>),
    /// A JSON document.
    Json(serde_json::Value),
}

/// A string that is redacted in debug output.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

/// `[sns]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct SnsTable {
    #[serde(deserialize_with = "fields::flag")]
    pub(super) sign_for_queues: Option<bool>,
}

/// `[delivery]`
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Table {
    #[serde(deserialize_with = "allowed")]
    allow: Vec<Allowed>,
    #[serde(deserialize_with = "fields::flag")]
    allow_loopback: Option<bool>,
    #[serde(deserialize_with = "fields::path")]
    trust: Option<PathBuf>,
    #[serde(deserialize_with = "fields::flag")]
    keep_copies: Option<bool>,
    mail: MailTable,
    sms: SmsTable,
    push: PushTable,
    lambda: LambdaTable,
}

#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
struct MailTable {
    server: Option<String>,
    security: Option<String>,
    user: Option<String>,
    password: Option<String>,
    from: Option<String>,
}

#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
struct SmsTable {
    url: Option<String>,
    method: Option<String>,
    headers: BTreeMap<String, String>,
    form: Option<BTreeMap<String, String>>,
    json: Option<toml::Table>,
    success: Option<String>,
}

#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
struct PushTable {
    fcm: Option<String>,
    google_tokens: Option<String>,
    apns: Option<String>,
    apns_sandbox: Option<String>,
    adm: Option<String>,
    amazon_tokens: Option<String>,
}

#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
struct LambdaTable {
    endpoint: Option<String>,
}

fn allowed<'de, D: serde::Deserializer<'de>>(d: D) -> Result<Vec<Allowed>, D::Error> {
    let texts = <Vec<String> as serde::Deserialize>::deserialize(d)?;
    let one = |text: &String| text.parse().map_err(serde::de::Error::custom);
    texts.iter().map(one).collect()
}

/// Overrides the file's settings with environment variables.
pub(super) fn overlay(table: &mut Table, variables: &Variables<'_>) -> Result<(), ConfigError> {
    let mut allow = None;
    variables.set("LEVADA_DELIVERY_ALLOW", &mut allow, allowed_of)?;
    if let Some(allow) = allow {
        table.allow = allow;
    }
    let loopback = &mut table.allow_loopback;
    variables.set("LEVADA_DELIVERY_ALLOW_LOOPBACK", loopback, values::flag)?;
    variables.set("LEVADA_DELIVERY_TRUST", &mut table.trust, values::path)?;
    let copies = &mut table.keep_copies;
    variables.set("LEVADA_DELIVERY_KEEP_COPIES", copies, values::flag)?;
    let (mail, sms, push) = (&mut table.mail, &mut table.sms, &mut table.push);
    for (name, to) in [
        ("LEVADA_MAIL_SERVER", &mut mail.server),
        ("LEVADA_MAIL_SECURITY", &mut mail.security),
        ("LEVADA_MAIL_USER", &mut mail.user),
        ("LEVADA_MAIL_PASSWORD", &mut mail.password),
        ("LEVADA_MAIL_FROM", &mut mail.from),
        ("LEVADA_SMS_URL", &mut sms.url),
        ("LEVADA_SMS_METHOD", &mut sms.method),
        ("LEVADA_SMS_SUCCESS", &mut sms.success),
        ("LEVADA_PUSH_FCM", &mut push.fcm),
        ("LEVADA_PUSH_GOOGLE_TOKENS", &mut push.google_tokens),
        ("LEVADA_PUSH_APNS", &mut push.apns),
        ("LEVADA_PUSH_APNS_SANDBOX", &mut push.apns_sandbox),
        ("LEVADA_PUSH_ADM", &mut push.adm),
        ("LEVADA_PUSH_AMAZON_TOKENS", &mut push.amazon_tokens),
        ("LEVADA_LAMBDA_ENDPOINT", &mut table.lambda.endpoint),
    ] {
        variables.set(name, to, values::text)?;
    }
    Ok(())
}

fn allowed_of(text: &str) -> ParseResult<Vec<Allowed>> {
    let one = |text: &str| text.trim().parse();
    let all: Result<_, _> = text.split(',').map(one).collect();
    all.map_err(|_| {
        "a comma-separated list of IP addresses, host names or networks such as 10.0.0.0/8"
            .to_owned()
    })
}

/// Fills in the defaults. If only this machine can reach the node, loopback endpoints are allowed, because its users
/// are local.
pub(super) fn complete(
    sns: SnsTable,
    table: Table,
    is_reachable: bool,
) -> Result<Delivery, ConfigError> {
    if let Some(endpoint) = &table.lambda.endpoint {
        check_url("delivery.lambda.endpoint", endpoint)?;
    }
    Ok(Delivery {
        sign_for_queues: sns.sign_for_queues.unwrap_or(true),
        allow: table.allow,
        allow_loopback: table.allow_loopback.unwrap_or(!is_reachable),
        trust: table.trust,
        mail: mail(table.mail)?,
        sms: sms(table.sms)?,
        push: push(table.push)?,
        lambda: table.lambda.endpoint,
        keep_copies: table.keep_copies.unwrap_or(false),
    })
}

fn inconsistent(text: String) -> ConfigError {
    ConfigError::Inconsistent(text)
}

fn check_url(key: &str, url: &str) -> Result<(), ConfigError> {
    match levada_outbound::Endpoint::parse(url) {
        Ok(_) => Ok(()),
        Err(error) => Err(inconsistent(format!("{key} is {url:?}: {error}"))),
    }
}

fn mail(table: MailTable) -> Result<Option<Mail>, ConfigError> {
    let Some(server) = table.server else {
        if table.from.is_some() || table.user.is_some() || table.security.is_some() {
            return Err(inconsistent(
                "delivery.mail.server is not set, but other delivery.mail settings are; set it to an SMTP server such as mail.example.com:587".to_owned(),
            ));
        }
        return Ok(None);
    };
    let host_and_port = server
        .rsplit_once(':')
        .filter(|_| values::is_host_and_port(&server))
        .and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
    let Some((host, port)) = host_and_port else {
        return Err(inconsistent(format!(
            "delivery.mail.server is {server:?}: expected a host and a port such as mail.example.com:587"
        )));
    };
    let security = match table.security.as_deref() {
        None | Some("starttls") => MailSecurity::StartTls,
        Some("tls") => MailSecurity::Tls,
        Some("none") => MailSecurity::None,
        Some(other) => {
            return Err(inconsistent(format!(
                "delivery.mail.security is {other:?}: expected \"starttls\", \"tls\" or \"none\""
            )));
        }
    };
    let from = table.from.ok_or_else(|| {
        inconsistent("delivery.mail.server requires delivery.mail.from; set it to the sender's email address".to_owned())
    })?;
    let credentials = match (table.user, table.password) {
        (Some(user), Some(password)) => Some((user, Secret(password))),
        (None, None) => None,
        _ => {
            return Err(inconsistent(
                "delivery.mail.user and delivery.mail.password must be set together; set both or neither"
                    .to_owned(),
            ));
        }
    };
    Ok(Some(Mail {
        host,
        port,
        security,
        credentials,
        from,
    }))
}

fn sms(table: SmsTable) -> Result<Option<Sms>, ConfigError> {
    let Some(url) = table.url else {
        return Ok(None);
    };
    let body = match (table.form, table.json) {
        (Some(form), None) => SmsBody::Form(form),
        (None, Some(json)) => SmsBody::Json(serde_json::to_value(json).unwrap_or_default()),
        (None, None) if url.contains("{message}") => SmsBody::None,
        (None, None) => SmsBody::Json(serde_json::json!({
            "to": "{to}", "message": "{message}", "sender": "{sender}",
        })),
        (Some(_), Some(_)) => {
            return Err(inconsistent(
                "delivery.sms.form and delivery.sms.json cannot both be set; choose one format for the request body".to_owned(),
            ));
        }
    };
    let default_method = if body == SmsBody::None { "GET" } else { "POST" };
    let headers = table.headers.into_iter();
    Ok(Some(Sms {
        url: Secret(url),
        method: table.method.unwrap_or_else(|| default_method.to_owned()),
        headers: headers.map(|(name, value)| (name, Secret(value))).collect(),
        body,
        success: table.success,
    }))
}

fn push(table: PushTable) -> Result<PushAddresses, ConfigError> {
    let own = PushAddresses::default();
    let one = |key: &str, set: Option<String>, default: String| match set {
        None => Ok(default),
        Some(url) => check_url(&format!("delivery.push.{key}"), &url).map(|()| url),
    };
    Ok(PushAddresses {
        fcm: one("fcm", table.fcm, own.fcm)?,
        google_tokens: one("google_tokens", table.google_tokens, own.google_tokens)?,
        apns: one("apns", table.apns, own.apns)?,
        apns_sandbox: one("apns_sandbox", table.apns_sandbox, own.apns_sandbox)?,
        adm: one("adm", table.adm, own.adm)?,
        amazon_tokens: one("amazon_tokens", table.amazon_tokens, own.amazon_tokens)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    fn load(text: &str) -> Result<Delivery, String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.toml");
        std::fs::write(&path, text).unwrap();
        let config = Config::load(Some(&path), |_| None);
        config.map(|c| c.delivery).map_err(|e| e.to_string())
    }

    #[test]
    fn loopback_endpoints_are_allowed_by_default_only_on_a_local_node() {
        assert!(load("").unwrap().allow_loopback);
        let open = "[http]\nlisten = \"0.0.0.0:4566\"\n";
        assert!(!load(open).unwrap().allow_loopback);
        let configured =
            format!("{open}[delivery]\nallow_loopback = true\nallow = [\"10.0.0.0/8\"]\n");
        let configured = load(&configured).unwrap();
        assert!(configured.allow_loopback);
        assert_eq!(configured.allow, ["10.0.0.0/8".parse().unwrap()]);
        assert!(
            !load("[delivery]\nallow_loopback = false\n")
                .unwrap()
                .allow_loopback
        );
    }

    #[test]
    fn transport_settings_are_parsed() {
        let all = load(
            r#"
[delivery.mail]
server = "mail:587"
user = "u"
password = "p"
from = "topics@example.com"
[delivery.sms]
url = "https://sms.example/send"
headers = { "X-Key" = "k" }
[delivery.push]
fcm = "http://127.0.0.1:1"
[delivery.lambda]
endpoint = "http://127.0.0.1:9001"
[delivery]
keep_copies = true
"#,
        )
        .unwrap();
        assert!(all.keep_copies && !load("").unwrap().keep_copies);
        let mail = all.mail.unwrap();
        assert_eq!(
            (&*mail.host, mail.port, mail.security),
            ("mail", 587, MailSecurity::StartTls)
        );
        assert!(!format!("{:?}", mail.credentials).contains("\"p\""));
        let sms = all.sms.unwrap();
        assert_eq!(sms.method, "POST");
        assert!(matches!(sms.body, SmsBody::Json(_)));
        assert_eq!(all.push.fcm, "http://127.0.0.1:1");
        assert_eq!(all.push.adm, PushAddresses::default().adm);
        let get = load("[delivery.sms]\nurl = \"http://g/?t={to}&m={message}\"\n").unwrap();
        assert_eq!(get.sms.unwrap().method, "GET");
    }

    #[test]
    fn invalid_settings_are_reported() {
        for (text, error_text) in [
            ("[delivery]\nallow = [\"10.0.0.0/40\"]", "10.0.0.0/40"),
            ("[delivery.mail]\nfrom = \"a@b\"", "delivery.mail.server"),
            ("[delivery.mail]\nserver = \"m:25\"", "delivery.mail.from"),
            (
                "[delivery.mail]\nserver = \"m\"\nfrom = \"a@b\"",
                "a host and a port",
            ),
            (
                "[delivery.mail]\nserver = \"m:25\"\nfrom = \"a@b\"\nsecurity = \"x\"",
                "starttls",
            ),
            (
                "[delivery.mail]\nserver = \"m:25\"\nfrom = \"a@b\"\nuser = \"u\"",
                "must be set together",
            ),
            (
                "[delivery.lambda]\nendpoint = \"x\"",
                "delivery.lambda.endpoint",
            ),
            ("[delivery.push]\nfcm = \"ftp://x\"", "delivery.push.fcm"),
        ] {
            let error = load(text).unwrap_err();
            assert!(error.contains(error_text), "{error}");
        }
    }
}
