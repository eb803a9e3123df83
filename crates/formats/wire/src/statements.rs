//! Edits the policy of a queue or topic for `AddPermission` and `RemovePermission`. Each label is one statement.
//!
//! This module treats a policy as JSON with a list of statements. The `levada-policy` crate evaluates it.

use levada_types::AccountId;
use serde_json::{Map, Value, json};

/// A policy document and its statements.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Statements {
    document: Map<String, Value>,
    list: Vec<Value>,
    /// Whether `Statement` was a single object instead of a list.
    was_single: bool,
}

impl Statements {
    /// An empty policy with this `Id`.
    pub fn new(id: String) -> Self {
        let mut document = Map::new();
        document.insert("Version".to_owned(), json!("2008-10-17"));
        document.insert("Id".to_owned(), Value::String(id));
        Self {
            document,
            list: Vec::new(),
            was_single: false,
        }
    }

    /// Parses a policy. Returns `None` if the text is not a policy document.
    pub fn parse(text: &str) -> Option<Self> {
        let Ok(Value::Object(mut document)) = crate::protocol::tree::from_slice(text.as_bytes())
        else {
            return None;
        };
        let (list, was_single) = match document.remove("Statement") {
            Some(Value::Array(list)) => (list, false),
            Some(one) => (vec![one], true),
            None => (Vec::new(), false),
        };
        Some(Self {
            document,
            list,
            was_single,
        })
    }

    /// The policy as AWS returns it: the original `text`, except that `Statement` is always a list.
    pub fn into_response_text(self, text: &str) -> String {
        if self.was_single {
            self.into_text()
        } else {
            text.to_owned()
        }
    }

    /// If `Statement` is a single object, returns the policy with it wrapped in a list, as AWS does. Otherwise returns
    /// `None`.
    pub fn with_statement_list(text: &str) -> Option<String> {
        let document: Value = serde_json::from_str(text).ok()?;
        let is_alone = document.get("Statement")?.is_object();
        is_alone.then(|| Self::parse(text).map(Self::into_text))?
    }

    /// The number of statements.
    #[expect(
        clippy::len_without_is_empty,
        reason = "callers only compare it with a limit"
    )]
    pub fn len(&self) -> usize {
        self.list.len()
    }

    /// The statements.
    pub fn iter(&self) -> impl Iterator<Item = &Value> {
        self.list.iter()
    }

    /// Whether a statement has this label.
    pub fn has(&self, label: &str) -> bool {
        self.list.iter().any(|s| has_label(s, label))
    }

    /// Removes the statements with this label. Returns whether there were any.
    pub fn remove(&mut self, label: &str) -> bool {
        let before = self.list.len();
        self.list.retain(|s| !has_label(s, label));
        self.list.len() != before
    }

    /// Adds a statement that allows the accounts to do the actions, which are written in full: `SQS:SendMessage`.
    pub fn allow(
        &mut self,
        label: &str,
        accounts: &[String],
        actions: Vec<String>,
        resource: &str,
    ) {
        let partition = resource.split(':').nth(1).unwrap_or("aws");
        let accounts = accounts
            .iter()
            .filter_map(|id| id.parse::<AccountId>().ok());
        let principals = accounts
            .map(|account| root_arn(partition, account))
            .collect();
        self.list.push(json!({
            "Sid": label,
            "Effect": "Allow",
            "Principal": { "AWS": one_or_many(principals) },
            "Action": one_or_many(actions),
            "Resource": resource,
        }));
    }

    /// The policy's text.
    pub fn into_text(mut self) -> String {
        self.document
            .insert("Statement".to_owned(), Value::Array(self.list));
        Value::Object(self.document).to_string()
    }
}

/// The ARN of an account's root user in the given AWS partition.
pub fn root_arn(partition: &str, account: AccountId) -> String {
    format!("arn:{partition}:iam::{account}:root")
}

fn has_label(statement: &Value, label: &str) -> bool {
    statement.get("Sid").and_then(Value::as_str) == Some(label)
}

/// AWS writes a one-element list as a plain string.
fn one_or_many(mut texts: Vec<String>) -> Value {
    match texts.len() {
        1 => Value::String(texts.remove(0)),
        _ => json!(texts),
    }
}
