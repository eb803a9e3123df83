//! The resource-based policy of a function, version, alias or layer version.

use std::collections::BTreeMap;

use levada_host::Failure;
use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::error::{conflict, invalid, not_found};
use crate::format::to_json;

pub(crate) const INVOKE_ACTION: &str = "lambda:InvokeFunction";
pub(crate) const INVOKE_URL_ACTION: &str = "lambda:InvokeFunctionUrl";
pub(crate) const URL_AUTH_TYPE_KEY: &str = "lambda:FunctionUrlAuthType";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Principal {
    #[serde(rename = "*")]
    Everyone,
    #[serde(rename = "AWS")]
    Aws(String),
    Service(String),
}

impl Principal {
    fn parse(text: &str) -> Result<Self, Failure> {
        let is_account = text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit());
        let domains = [".amazonaws.com", ".amazonaws.com.cn", ".amazon.com"];
        match text {
            "*" => Ok(Self::Everyone),
            _ if is_account => Ok(Self::Aws(format!("arn:aws:iam::{text}:root"))),
            _ if text.starts_with("arn:") => Ok(Self::Aws(text.to_owned())),
            _ if domains.iter().any(|domain| text.ends_with(domain)) => {
                Ok(Self::Service(text.to_owned()))
            }
            _ => Err(invalid(
                "The provided principal was invalid. Please check the principal and try again.",
            )),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Statement {
    sid: String,
    effect: String,
    principal: Principal,
    action: String,
    resource: String,
    /// The condition values, by operator and key. They are untyped because older versions stored any JSON value, and
    /// dropping a condition would grant more access.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    condition: BTreeMap<String, BTreeMap<String, Value>>,
}

impl Statement {
    pub(crate) fn allow(
        sid: String,
        principal: &str,
        action: String,
        resource: String,
    ) -> Result<Self, Failure> {
        Ok(Self {
            sid,
            effect: "Allow".to_owned(),
            principal: Principal::parse(principal)?,
            action,
            resource,
            condition: BTreeMap::new(),
        })
    }

    /// Adds a condition if `value` is set.
    pub(crate) fn when(mut self, operator: &str, key: &str, value: Option<impl ToString>) -> Self {
        if let Some(value) = value {
            let keys = self.condition.entry(operator.to_owned()).or_default();
            keys.insert(key.to_owned(), value.to_string().into());
        }
        self
    }

    pub(crate) fn url_auth_type(&self) -> Option<&str> {
        self.condition
            .values()
            .find_map(|keys| keys.get(URL_AUTH_TYPE_KEY)?.as_str())
    }

    fn allows_public_url(&self) -> bool {
        let mut conditions = self.condition.values().flatten();
        self.principal == Principal::Everyone
            && matches!(&*self.action, INVOKE_URL_ACTION | "lambda:*" | "*")
            && conditions.all(|(key, value)| key == URL_AUTH_TYPE_KEY && value == "NONE")
    }
}

/// Statements in insertion order. They are stored as an object keyed by statement id.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Policy(Vec<Statement>);

pub(crate) fn policy_not_found() -> Failure {
    not_found("No policy is associated with the given resource.")
}

impl Policy {
    pub(crate) const EMPTY: &Self = &Self(Vec::new());

    pub(crate) fn statement(&self, id: &str) -> Option<&Statement> {
        self.0.iter().find(|statement| statement.sid == id)
    }

    /// Whether anonymous callers may invoke the function's URL.
    pub(crate) fn allows_public_url(&self) -> bool {
        self.0.iter().any(Statement::allows_public_url)
    }

    /// The policy document, unless there are no statements.
    pub(crate) fn document(&self) -> Option<String> {
        (!self.0.is_empty()).then(|| {
            let statements = to_json(&self.0);
            format!(r#"{{"Version":"2012-10-17","Id":"default","Statement":{statements}}}"#)
        })
    }

    pub(crate) fn add(&mut self, statement: &Statement) -> Result<(), Failure> {
        let id = &statement.sid;
        if self.statement(id).is_some() {
            return Err(conflict(format!(
                "The statement id ({id}) provided already exists. Please provide a new statement id, or remove the existing statement."
            )));
        }
        self.0.push(statement.clone());
        Ok(())
    }

    pub(crate) fn remove(&mut self, id: &str) -> Result<(), Failure> {
        if self.0.is_empty() {
            return Err(policy_not_found());
        }
        self.statement(id)
            .ok_or_else(|| not_found(format!("Statement {id} is not found in resource policy.")))?;
        self.0.retain(|statement| statement.sid != id);
        Ok(())
    }
}

impl Serialize for Policy {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|statement| (&statement.sid, statement)))
    }
}

impl<'de> Deserialize<'de> for Policy {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Policy {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("statements by id")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((IgnoredAny, statement)) = map.next_entry()? {
            self.0.push(statement);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_url_requires_an_unrestricted_grant() {
        let grant = |principal| {
            Statement::allow("id".into(), principal, INVOKE_URL_ACTION.into(), "*".into())
                .unwrap()
                .when("StringEquals", URL_AUTH_TYPE_KEY, Some("NONE"))
        };
        assert!(grant("*").allows_public_url());
        assert!(!grant("000000000001").allows_public_url());
        let restricted = grant("*").when("StringEquals", "aws:PrincipalOrgID", Some("o-1"));
        assert!(!restricted.allows_public_url());
    }
}
