//! Obtains a profile's credentials: static keys or a credential process, followed by the roles to assume.

use std::process::Stdio;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use levada_types::calendar::rfc3339_ms;
use serde::Deserialize;
use tokio::io::AsyncReadExt as _;

use crate::error::Error;
use crate::limits::{FILE_BYTES_MAX, PROCESS_TIMEOUT, ROLES_MAX};
use crate::message::{QueryService, Request};
use crate::profile::{Profile, Section, Sections};
use crate::sign::Credentials;
use crate::transport::Transport;

/// Keys that select a kind of credentials that is not supported.
const UNSUPPORTED: [&str; 5] = [
    "sso_session",
    "sso_start_url",
    "login_session",
    "credential_source",
    "web_identity_token_file",
];
/// The parameters of `AssumeRole`, and the profile's keys for them.
const ROLE_PARAMETERS: [(&str, &str); 4] = [
    ("RoleArn", "role_arn"),
    ("RoleSessionName", "role_session_name"),
    ("ExternalId", "external_id"),
    ("DurationSeconds", "duration_seconds"),
];

/// Credentials, and when they expire.
pub(crate) type Expiring = (Credentials, Option<SystemTime>);

/// How credentials are obtained.
pub(crate) enum Chain {
    Keys(Credentials),
    Process(String),
    Role { source: Box<Self>, role: Section },
}

impl Chain {
    /// Follows `source_profile`s. Returns `None` for a profile without credentials.
    pub(crate) fn of(profile: &Profile, sections: &Sections) -> Result<Option<Self>, Error> {
        Self::follow(profile, sections, &profile.name, 0)
    }

    fn follow(
        profile: &Profile,
        sections: &Sections,
        name: &str,
        depth: usize,
    ) -> Result<Option<Self>, Error> {
        let invalid = |cause: &str| Error::Invalid(format!("profile {name:?}: {cause}"));
        let unsupported = |key: &str| {
            invalid(&format!(
                "{key} is not supported; use access keys, credential_process, or role_arn with source_profile"
            ))
        };
        let section = profile.section(sections, name)?;
        let get = |key: &str| section.get(key).cloned();
        let is_role = section.contains_key("role_arn");
        // A source's keys win over its role, so a profile can be its own source.
        match (get("aws_access_key_id"), get("aws_secret_access_key")) {
            _ if is_role && depth == 0 => {}
            (None, None) => {}
            (Some(access_key), Some(secret_key)) => {
                let session_token = get("aws_session_token").or_else(|| get("aws_security_token"));
                return Ok(Some(Self::Keys(Credentials {
                    access_key,
                    secret_key,
                    session_token,
                })));
            }
            _ => {
                return Err(invalid(
                    "set both aws_access_key_id and aws_secret_access_key",
                ));
            }
        }
        if let Some(command) = get("credential_process").filter(|_| !is_role) {
            return Ok(Some(Self::Process(command)));
        }
        if let Some(key) = UNSUPPORTED.iter().find(|key| section.contains_key(**key)) {
            return Err(unsupported(key));
        }
        if !is_role {
            return Ok(None);
        }
        if section.contains_key("mfa_serial") {
            return Err(unsupported("mfa_serial"));
        }
        if depth == ROLES_MAX {
            return Err(invalid(&format!(
                "source_profile forms a cycle, or a chain of more than {ROLES_MAX} roles"
            )));
        }
        let source =
            get("source_profile").ok_or_else(|| invalid("role_arn requires source_profile"))?;
        let source = Self::follow(profile, sections, &source, depth + 1)?
            .ok_or_else(|| invalid("the profile specified by source_profile has no credentials"))?;
        let mut role = section.clone();
        role.entry("role_session_name".to_owned())
            .or_insert_with(|| "levada".to_owned());
        Ok(Some(Self::Role {
            source: Box::new(source),
            role,
        }))
    }

    /// Runs the process, if any, and assumes each role at the transport's endpoint.
    #[levada_types::boxed]
    pub(crate) async fn fetch(self, transport: &Transport) -> Result<Expiring, Error> {
        match self {
            Self::Keys(credentials) => Ok((credentials, None)),
            Self::Process(command) => tokio::time::timeout(PROCESS_TIMEOUT, run_process(&command))
                .await
                .unwrap_or_else(|_| Err("timed out".into()))
                .map_err(|cause| Error::Invalid(format!("credential_process failed: {cause}"))),
            Self::Role { source, role } => {
                assume_role(transport, &source.fetch(transport).await?.0, &role).await
            }
        }
    }
}

async fn assume_role(
    transport: &Transport,
    source: &Credentials,
    role: &Section,
) -> Result<Expiring, Error> {
    let parameters: Vec<_> = ROLE_PARAMETERS
        .iter()
        .filter_map(|(name, key)| Some((*name, role.get(*key)?)))
        .collect();
    let request = Request::query(QueryService::Sts, "AssumeRole", &parameters);
    let response = transport.send(&request, Some(source)).await?;
    let document = response.xml()?;
    let member = |name| document.text(name).ok_or_else(|| response.unexpected());
    let credentials = Credentials {
        access_key: member("AccessKeyId")?,
        secret_key: member("SecretAccessKey")?,
        session_token: Some(member("SessionToken")?),
    };
    let expiry = parse_time(&member("Expiration")?).ok_or_else(|| response.unexpected())?;
    Ok((credentials, Some(expiry)))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ProcessOutput {
    version: u32,
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    expiration: Option<String>,
}

async fn run_process(command: &str) -> Result<Expiring, Box<dyn std::error::Error + Send + Sync>> {
    // It inherits standard input and standard error, so that it can prompt.
    let mut child = tokio::process::Command::new("/bin/sh")
        .args(["-c", command])
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut output = Vec::new();
    if let Some(stdout) = child.stdout.take() {
        stdout.take(FILE_BYTES_MAX).read_to_end(&mut output).await?;
    }
    let status = child.wait().await?;
    if !status.success() {
        return Err(status.to_string().into());
    }
    // The parser's own error could quote a secret.
    let output = serde_json::from_slice::<ProcessOutput>(&output)
        .ok()
        .filter(|output| output.version == 1)
        .ok_or("expected JSON with Version 1, AccessKeyId and SecretAccessKey")?;
    let expiry = output
        .expiration
        .map(|time| parse_time(&time).ok_or("Expiration is not an RFC 3339 time"));
    let credentials = Credentials {
        access_key: output.access_key_id,
        secret_key: output.secret_access_key,
        session_token: output.session_token.filter(|token| !token.is_empty()),
    };
    Ok((credentials, expiry.transpose()?))
}

fn parse_time(text: &str) -> Option<SystemTime> {
    Some(UNIX_EPOCH + Duration::from_millis(rfc3339_ms(text)?.try_into().ok()?))
}
