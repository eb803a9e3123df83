//! `[sso]`: single sign-on with an OpenID Connect provider.

use levada_host::{Sso, Token};
use levada_types::AccountId;
use serde::Deserialize;

use super::variables::Variables;
use super::{ConfigError, values};

/// `[sso]` as it is written.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Table {
    issuer: Option<String>,
    client_id: Option<String>,
    client_secret: Option<String>,
    cli_client_id: Option<String>,
    scopes: Option<Vec<String>>,
    accounts: Option<Vec<String>>,
}

pub(super) fn overlay(table: &mut Table, variables: &Variables<'_>) -> Result<(), ConfigError> {
    let list = |text: &str| {
        let items = text.split([',', ' ']).filter(|item| !item.is_empty());
        Ok(items.map(str::to_owned).collect())
    };
    variables.set("LEVADA_SSO_ISSUER", &mut table.issuer, values::text)?;
    variables.set("LEVADA_SSO_CLIENT_ID", &mut table.client_id, values::text)?;
    variables.set(
        "LEVADA_SSO_CLIENT_SECRET",
        &mut table.client_secret,
        values::text,
    )?;
    variables.set(
        "LEVADA_SSO_CLI_CLIENT_ID",
        &mut table.cli_client_id,
        values::text,
    )?;
    variables.set("LEVADA_SSO_SCOPES", &mut table.scopes, list)?;
    variables.set("LEVADA_SSO_ACCOUNTS", &mut table.accounts, list)
}

pub(super) fn complete(
    table: Table,
    default_account: AccountId,
) -> Result<Option<Sso>, ConfigError> {
    if table == Table::default() {
        return Ok(None);
    }
    let invalid = |text: &str| ConfigError::Inconsistent(text.to_owned());
    let trim = |text: Option<String>| Some(text?.trim().to_owned()).filter(|text| !text.is_empty());
    let is_issuer = |url: &String| {
        url.starts_with("https://")
            && !url.contains(['?', '#', '@'])
            && !url.contains("/.well-known/")
            && levada_outbound::Endpoint::parse(url).is_ok()
    };
    let issuer = trim(table.issuer).filter(is_issuer).ok_or_else(|| {
        invalid(
            "sso.issuer must be the provider's https:// URL, as in the `iss` claim of its tokens",
        )
    })?;
    let client_id = trim(table.client_id).ok_or_else(|| {
        invalid("sso.client_id is not set; register Levada with the provider, and set it to the client ID")
    })?;
    let mut scopes = table
        .scopes
        .unwrap_or_else(|| vec!["email".into(), "profile".into()]);
    scopes.retain(|scope| scope != "openid");
    scopes.insert(0, "openid".into());
    let accounts = table
        .accounts
        .unwrap_or_else(|| vec![default_account.to_string()]);
    let accounts: Result<Vec<_>, _> = accounts.iter().map(|text| values::account(text)).collect();
    let mut accounts = accounts
        .ok()
        .filter(|accounts| !accounts.is_empty())
        .ok_or_else(|| {
            invalid(
                "sso.accounts must list the 12-digit IDs of the accounts whose roles are offered",
            )
        })?;
    accounts.sort();
    accounts.dedup();
    Ok(Some(Sso {
        issuer,
        cli_client_id: trim(table.cli_client_id).unwrap_or_else(|| client_id.clone()),
        client_id,
        client_secret: trim(table.client_secret).map(Token),
        scopes,
        accounts,
    }))
}

/// The URL of the Kubernetes API server, from the variables that every pod has.
pub(super) fn kubernetes_api(variable: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    let (host, port) = (
        variable("KUBERNETES_SERVICE_HOST")?,
        variable("KUBERNETES_SERVICE_PORT")?,
    );
    Some(match host.contains(':') {
        true => format!("https://[{host}]:{port}"),
        false => format!("https://{host}:{port}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_the_invalid_setting() {
        for (text, setting) in [
            ("client_id = 'c'", "sso.issuer"),
            ("issuer = 'http://a'\nclient_id = 'c'", "sso.issuer"),
            (
                "issuer = 'https://a/.well-known/openid-configuration'\nclient_id = 'c'",
                "sso.issuer",
            ),
            ("issuer = 'https://a'", "sso.client_id"),
            (
                "issuer = 'https://a'\nclient_id = 'c'\naccounts = []",
                "sso.accounts",
            ),
        ] {
            let error = complete(toml::from_str(text).unwrap(), AccountId::DEFAULT).unwrap_err();
            assert!(error.to_string().starts_with(setting), "{error}");
        }
    }
}
