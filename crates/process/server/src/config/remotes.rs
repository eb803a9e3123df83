//! `[[remotes]]`: the endpoints that pipes can forward to.

use std::path::PathBuf;

use levada_host::remote::{Credentials, Remote};
use levada_types::text_file::text_of;

use super::{ConfigError, values};

/// Reads an environment variable.
type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// One `[[remotes]]` table as it is written.
#[derive(Debug, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    name: String,
    endpoint: String,
    access_key: String,
    secret_key: Option<String>,
    #[serde(default, deserialize_with = "super::fields::path")]
    secret_key_file: Option<PathBuf>,
    secret_key_variable: Option<String>,
    accounts: Vec<String>,
}

pub(super) fn complete(
    tables: Vec<Table>,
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
                .remote(variable)
                .map_err(|problem| invalid(&problem))?,
        );
    }
    Ok(remotes)
}

impl Table {
    /// Errors quote no value, which could be secret.
    fn remote(&self, variable: Variables<'_>) -> Result<Remote, String> {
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
            credentials: Credentials {
                access_key: self.access_key.trim().to_owned(),
                secret_key: self.secret_key(variable)?.trim().to_owned(),
                session_token: None,
            },
            accounts: accounts
                .ok()
                .filter(|accounts| !accounts.is_empty())
                .ok_or(
                    "accounts must list the 12-digit IDs of the local accounts that may use it",
                )?,
        };
        if [
            &remote.credentials.access_key,
            &remote.credentials.secret_key,
        ]
        .iter()
        .any(|key| key.is_empty() || key.contains(char::is_whitespace))
        {
            return Err("the access key and the secret key must each be one word".to_owned());
        }
        if remote.url.contains(['@', '?']) || remote.endpoint("sqs", "us-east-1").is_err() {
            return Err("endpoint must be a URL such as https://central.example.com, without credentials or a query".to_owned());
        }
        Ok(remote)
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
            (None, Some(path), None) => {
                let failed = |error: &dyn std::fmt::Display| {
                    format!("failed to read {}: {error}", path.display())
                };
                text_of(std::fs::read(path).map_err(|error| failed(&error))?)
                    .map_err(|error| failed(&error))
            }
            _ => Err("set one of secret_key, secret_key_file and secret_key_variable".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "name = 'central'\nendpoint = 'https://{service}.example.com'\naccess_key = 'id'\nsecret_key_variable = 'KEY'\naccounts = ['000000000000']";

    fn load(text: &str) -> Result<Vec<Remote>, ConfigError> {
        complete(vec![toml::from_str(text).unwrap()], &|name| {
            (name == "KEY").then(|| "hidden\n".to_owned())
        })
    }

    #[test]
    fn secret_can_come_from_a_variable_and_is_not_printed() {
        let remotes = load(TABLE).unwrap();
        assert_eq!(remotes[0].credentials.secret_key, "hidden");
        assert!(!format!("{remotes:?}").contains("hidden"));
    }

    #[test]
    fn error_names_the_invalid_setting() {
        for (valid, invalid, setting) in [
            ("central", "site1", "name"),
            ("//", "//user:hidden@", "endpoint"),
            ("KEY", "hidden", "secret_key_variable"),
            ("'000000000000'", "", "accounts"),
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
