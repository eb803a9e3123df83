//! `[[remotes]]`: the endpoints that pipes can forward to.

use std::path::{Path, PathBuf};

use levada_host::remote::{CredentialSource, Credentials, Remote};
use levada_types::read_text;

use super::{ConfigError, values};

/// Reads an environment variable.
type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// One `[[remotes]]` table as it is written.
#[derive(Debug, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    name: String,
    endpoint: String,
    access_key: Option<String>,
    secret_key: Option<String>,
    #[serde(default, deserialize_with = "super::fields::path")]
    secret_key_file: Option<PathBuf>,
    secret_key_variable: Option<String>,
    profile: Option<String>,
    #[serde(default, deserialize_with = "super::fields::path")]
    credentials_file: Option<PathBuf>,
    role_arn: Option<String>,
    #[serde(default, deserialize_with = "super::fields::path")]
    web_identity_token_file: Option<PathBuf>,
    sts_endpoint: Option<String>,
    accounts: Vec<String>,
}

/// `trust` is the file with additional CA certificates.
pub(super) fn complete(
    tables: Vec<Table>,
    trust: Option<&Path>,
    variable: Variables<'_>,
) -> Result<Vec<Remote>, ConfigError> {
    let mut remotes: Vec<Remote> = Vec::new();
    for table in tables {
        let invalid = |problem: &str| {
            ConfigError::Inconsistent(format!("remote {:?}: {problem}", table.name))
        };
        if remotes.iter().any(|other| other.name == table.name) {
            return Err(invalid("the name is used twice"));
        }
        remotes.push(
            table
                .remote(trust, variable)
                .map_err(|problem| invalid(&problem))?,
        );
    }
    Ok(remotes)
}

impl Table {
    /// Errors quote no value, which could be secret.
    fn remote(&self, trust: Option<&Path>, variable: Variables<'_>) -> Result<Remote, String> {
        // Terraform accepts no other characters in an ARN's partition.
        if !self
            .name
            .split('-')
            .all(|word| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase()))
        {
            return Err("name must consist of lowercase letters and single hyphens".to_owned());
        }
        let accounts: Result<Vec<_>, _> = self
            .accounts
            .iter()
            .map(|text| values::account(text))
            .collect();
        let remote = Remote {
            name: self.name.clone(),
            url: self.endpoint.trim().to_owned(),
            credentials: self
                .credentials(variable)?
                .with_ca_bundle(trust.map(Path::to_owned)),
            sts_url: self.sts_endpoint.as_ref().map(|url| url.trim().to_owned()),
            accounts: accounts
                .ok()
                .filter(|accounts| !accounts.is_empty())
                .ok_or(
                    "accounts must list the 12-digit IDs of the local accounts that may use it",
                )?,
        };
        for (setting, url) in [
            ("endpoint", Some(&remote.url)),
            ("sts_endpoint", remote.sts_url.as_ref()),
        ] {
            let is_invalid = |url: &String| {
                let example = url
                    .replace("{service}", "sqs")
                    .replace("{region}", "us-east-1");
                url.contains(['@', '?']) || levada_outbound::Endpoint::parse(&example).is_err()
            };
            if url.is_some_and(is_invalid) {
                return Err(format!(
                    "{setting} must be a URL such as https://central.example.com, without credentials or a query"
                ));
            }
        }
        Ok(remote)
    }

    /// Files with temporary credentials are read at their first use, because another process may still have to write them.
    fn credentials(&self, variable: Variables<'_>) -> Result<CredentialSource, String> {
        let has_secret = self.secret_key.is_some()
            || self.secret_key_file.is_some()
            || self.secret_key_variable.is_some();
        let has_profile = self.profile.is_some() || self.credentials_file.is_some();
        let token_file = self.web_identity_token_file.clone();
        match (&self.access_key, has_profile, &self.role_arn) {
            (Some(access_key), false, None) if token_file.is_none() && self.sts_endpoint.is_none() => {
                let keys = [access_key.clone(), self.secret_key(variable)?].map(|key| key.trim().to_owned());
                if keys.iter().any(|key| key.is_empty() || key.contains(char::is_whitespace)) {
                    return Err("the access key and the secret key must each be one word".to_owned());
                }
                let [access_key, secret_key] = keys;
                Ok(Credentials { access_key, secret_key, session_token: None }.into())
            }
            (None, true, None) if !has_secret && token_file.is_none() => Ok(CredentialSource::profile(
                self.profile.as_deref(),
                self.credentials_file.as_deref(),
                &|name| variable(name).filter(|value| !value.is_empty()),
            )),
            (None, false, Some(role_arn)) if !has_secret => {
                let token_file = token_file.or_else(|| variable("AWS_WEB_IDENTITY_TOKEN_FILE").map(PathBuf::from));
                let token_file = token_file.ok_or("role_arn requires web_identity_token_file, or the variable AWS_WEB_IDENTITY_TOKEN_FILE")?;
                Ok(CredentialSource::web_identity(role_arn.trim(), &token_file))
            }
            _ => Err("set exactly one kind of credentials: access_key with a secret key, profile or credentials_file, or role_arn with web_identity_token_file. Only the last two use sts_endpoint".to_owned()),
        }
    }

    fn secret_key(&self, variable: Variables<'_>) -> Result<String, String> {
        match (
            &self.secret_key,
            &self.secret_key_file,
            &self.secret_key_variable,
        ) {
            (None, None, Some(name)) => variable(name).ok_or_else(|| {
                "the environment variable in secret_key_variable is not set".to_owned()
            }),
            (Some(key), None, None) => Ok(key.clone()),
            (None, Some(path), None) => read_text(path)
                .map_err(|error| format!("failed to read {}: {error}", path.display())),
            _ => Err("set one of secret_key, secret_key_file and secret_key_variable".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "name = 'central'\nendpoint = 'https://{service}.example.com'\naccess_key = 'id'\nsecret_key_variable = 'KEY'\naccounts = ['000000000000']";

    fn load(text: &str) -> Result<Vec<Remote>, ConfigError> {
        complete(vec![toml::from_str(text).unwrap()], None, &|name| {
            (name == "KEY").then(|| "hidden\n".to_owned())
        })
    }

    #[test]
    fn secret_can_come_from_a_variable_and_is_not_printed() {
        let remotes = load(TABLE).unwrap();
        let expected = Credentials {
            access_key: "id".to_owned(),
            secret_key: "hidden".to_owned(),
            session_token: None,
        };
        assert_eq!(remotes[0].credentials, expected.into());
        assert!(!format!("{remotes:?}").contains("hidden"));
    }

    #[test]
    fn error_names_the_invalid_setting() {
        for (valid, invalid, setting) in [
            ("central", "site1", "name"),
            ("//", "//user:hidden@", "endpoint"),
            ("KEY", "hidden", "secret_key_variable"),
            ("'000000000000'", "", "accounts"),
            ("access_key", "profile", "exactly one kind"),
            (
                "access_key = 'id'\nsecret_key_variable",
                "role_arn",
                "web_identity_token_file",
            ),
            (
                "access_key = 'id'\nsecret_key_variable",
                "profile = 'p'\nsts_endpoint",
                "sts_endpoint must",
            ),
        ] {
            let error = load(&TABLE.replace(valid, invalid))
                .unwrap_err()
                .to_string();
            assert!(
                error.contains(setting) && !error.contains("hidden"),
                "{error}"
            );
        }
    }
}
