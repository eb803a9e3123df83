//! Obtains a profile's credentials: static keys, a credential process or a web identity token, followed by the roles to assume.

use std::process::Stdio;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use levada_types::calendar::rfc3339_ms;
use serde::Deserialize;
use tokio::io::AsyncReadExt as _;

use crate::error::Error;
use crate::limits::{FILE_BYTES_MAX, PROCESS_TIMEOUT, ROLES_MAX};
use crate::message::{QueryService, Request};
use crate::profile::{Profile, Section, Sections, read_text};
use crate::sign::Credentials;
use crate::transport::Transport;

/// Keys that select a kind of credentials that is not supported.
const UNSUPPORTED: [&str; 4] = [
    "sso_session",
    "sso_start_url",
    "login_session",
    "credential_source",
];
/// The key for the file with an OpenID Connect token.
pub(crate) const TOKEN_FILE: &str = "web_identity_token_file";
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
    WebIdentity(Section),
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
                "{key} is not supported; use access keys, credential_process, or role_arn with source_profile or {TOKEN_FILE}"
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
        let mut role = section.clone();
        role.entry("role_session_name".to_owned())
            .or_insert_with(|| "levada".to_owned());
        match (section.contains_key(TOKEN_FILE), is_role) {
            // The default profile's token may be meant for AWS, and anyone who receives it can use it there.
            (true, _) if !profile.is_selected => {
                return Err(invalid(&format!(
                    "{TOKEN_FILE} is used only if the profile is selected"
                )));
            }
            (true, true) => return Ok(Some(Self::WebIdentity(role))),
            (true, false) => return Err(invalid(&format!("{TOKEN_FILE} requires role_arn"))),
            (false, false) => return Ok(None),
            (false, true) => {}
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
            Self::WebIdentity(role) => {
                // The platform replaces the file before its token expires.
                let path = role.get(TOKEN_FILE).cloned().unwrap_or_default();
                let failed = format!("failed to read the web identity token {path}");
                let token = tokio::task::spawn_blocking(move || read_text(path.as_ref())).await;
                let token = token.unwrap_or_else(|error| Err(error.into()));
                let token = token.map_err(|error| Error::Invalid(format!("{failed}: {error}")))?;
                assume_role(transport, Proof::Token(token.trim()), &role).await
            }
            Self::Role { source, role } => {
                let (source, _) = source.fetch(transport).await?;
                assume_role(transport, Proof::Credentials(&source), &role).await
            }
        }
    }
}

/// What authenticates a request to assume a role.
pub(crate) enum Proof<'a> {
    Credentials(&'a Credentials),
    Token(&'a str),
}

pub(crate) async fn assume_role(
    transport: &Transport,
    proof: Proof<'_>,
    role: &Section,
) -> Result<Expiring, Error> {
    let mut parameters: Vec<_> = ROLE_PARAMETERS
        .iter()
        .filter_map(|(name, key)| Some((*name, role.get(*key)?.as_str())))
        .collect();
    let (action, signer) = match proof {
        Proof::Credentials(source) => ("AssumeRole", Some(source)),
        Proof::Token(token) => {
            parameters.retain(|(name, _)| *name != "ExternalId");
            parameters.push(("WebIdentityToken", token));
            ("AssumeRoleWithWebIdentity", None)
        }
    };
    let request = Request::query(QueryService::Sts, action, &parameters);
    let response = transport.send(&request, signer).await?;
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
