//! A resource's policy as `AddPermission` and `RemovePermission` change it: one statement a label.
//!
//! What a policy means is another crate's; here it is JSON with a list of statements. Queues and topics both have
//! one.

use levada_types::AccountId;
use serde_json::{Map, Value, json};

/// A policy: its statements, and what else its document holds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Statements {
    document: Map<String, Value>,
    list: Vec<Value>,
    /// It was read with one statement that stood for itself.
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

    /// The policy that the text is; `None` if it is none.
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

    /// A policy as AWS answers it that was read from `text`: as it was set, but always with a list of statements.
    pub fn into_answered(self, text: &str) -> String {
        if self.was_single {
            self.into_text()
        } else {
            text.to_owned()
        }
    }

    /// The text of a policy whose only statement stands without a list, with one, as it is read of AWS; `None` of any other.
    pub fn listed(text: &str) -> Option<String> {
        let document: Value = serde_json::from_str(text).ok()?;
        let is_alone = document.get("Statement")?.is_object();
        is_alone.then(|| Self::parse(text).map(Self::into_text))?
    }

    /// How many there are.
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

    /// Whether one has this label.
    pub fn has(&self, label: &str) -> bool {
        self.list.iter().any(|s| has_label(s, label))
    }

    /// Takes those of this label away. Whether there were any.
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

/// The root user of an account, as policies of that partition of AWS name it.
pub fn root_arn(partition: &str, account: AccountId) -> String {
    format!("arn:{partition}:iam::{account}:root")
}

fn has_label(statement: &Value, label: &str) -> bool {
    statement.get("Sid").and_then(Value::as_str) == Some(label)
}

/// AWS writes a list of one as its element.
fn one_or_many(mut texts: Vec<String>) -> Value {
    match texts.len() {
        1 => Value::String(texts.remove(0)),
        _ => json!(texts),
    }
}
