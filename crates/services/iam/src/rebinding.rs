//! Binds a grant to the identity of its user or role, rather than to the name.
//!
//! Before a principal is deleted, its ARN is replaced by its unique id in every policy that allows it something; before a user is
//! renamed, by its new ARN. A later principal of the old name therefore inherits nothing. Source: the IAM user guide, "AWS JSON policy
//! elements: Principal".

use levada_broker::{Broker, PolicyEdit, QuotaMode, RouteError};
use levada_engine::proto::ValueWrite;
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use serde_json::Value;

use crate::authorization::renamed_arn;
use crate::call::Call;
use crate::shapes::{Action, Request};

/// Kinds of catalog values that hold grants.
const GRANT_ROW_KINDS: [&str; 4] = ["function", "iam/role", "kms/grant", "kms/key"];
/// The reserved tag that holds a table's policy.
const TABLE_TAG: &str = "aws:levada:policy";

/// The replacement of one principal in policies.
pub(crate) struct Rebinding {
    from: String,
    to: String,
    /// Whether a user is renamed, in which case Deny statements are rewritten too. After a deletion they keep the name,
    /// which is safer.
    is_rename: bool,
}

impl Rebinding {
    /// Whether an action can free a principal's name.
    pub(crate) fn applies_to(action: Action) -> bool {
        matches!(
            action,
            Action::DeleteRole | Action::DeleteUser | Action::UpdateUser
        )
    }

    /// Returns the replacement that the request needs, if any.
    pub(crate) fn for_request(call: &Call, request: &Request) -> Option<Self> {
        let user = |name| {
            let user = call.tx.user(name).ok()?;
            Some((call.arn("user", &user.path, &user.name), user.id))
        };
        let (from, to) = match request {
            Request::DeleteRole(input) => {
                let role = call.tx.role(&input.role_name).ok()?;
                (call.arn("role", &role.path, &role.name), role.id)
            }
            Request::DeleteUser(input) => user(&input.user_name)?,
            Request::UpdateUser(input) => (user(&input.user_name)?.0, renamed_arn(call, request)?),
            _ => return None,
        };
        let is_rename = request.action() == Action::UpdateUser;
        (from != to).then_some(Self {
            from,
            to,
            is_rename,
        })
    }

    /// Rewrites the policies of all accounts. It is idempotent, so a request that fails halfway can be repeated.
    pub(crate) async fn apply(&self, broker: &Broker) -> Result<(), RouteError> {
        // An account at its storage quota must not block the deletion of a user that its policies name. Only a rename
        // can grow a policy.
        let admission = if self.to.len() > self.from.len() {
            QuotaMode::Enforced
        } else {
            QuotaMode::Exempt
        };
        let broker = &broker.with_quota_mode(admission);
        let edit = PolicyEdit {
            is_candidate: &|text| self.may_occur_in(text),
            apply: &|text| self.edit_text(text),
            table_tag: TABLE_TAG,
        };
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            broker.catch_up_catalog().await?;
            if broker.edit_resource_policies(&edit).await? && self.edit_values(broker).await? {
                return Ok(());
            }
        }
        Err(RouteError::Overloaded)
    }

    /// Whether `text` may mention the principal. Only the name is searched for, because JSON encoders differ in how
    /// they escape an ARN.
    fn may_occur_in(&self, text: &str) -> bool {
        text.contains(self.from.rsplit('/').next().unwrap_or_default()) || text.contains("\\u00")
    }

    /// Returns false if a write was rejected. Rows are edited as JSON, which preserves fields that a newer version
    /// wrote.
    async fn edit_values(&self, broker: &Broker) -> Result<bool, RouteError> {
        for kind in GRANT_ROW_KINDS {
            for (name, _) in broker.catalog().values(kind, "", None, usize::MAX) {
                if let Some((bytes, version)) = broker.catalog().value(kind, &name)
                    && str::from_utf8(&bytes).is_ok_and(|text| self.may_occur_in(text))
                    && let Ok(mut row) = serde_json::from_slice(&bytes)
                    && self.edit_row(&mut row)
                {
                    let write = ValueWrite {
                        kind: kind.to_owned(),
                        name,
                        value: Some(row.to_string().into()),
                        if_version: Some(version),
                    };
                    if broker.catalog().set_values(vec![write]).await?.is_err() {
                        return Ok(false);
                    }
                }
            }
        }
        Ok(true)
    }

    fn edit_row(&self, row: &mut Value) -> bool {
        let mut is_changed = false;
        for (field, value) in row.as_object_mut().into_iter().flatten() {
            is_changed |= match (field.as_str(), value) {
                ("policy" | "trust", Value::String(text)) => self.edit_text(text),
                ("grantee" | "retiring", value) => self.edit_principals(value),
                (_, value) => self.edit_statements(value),
            };
        }
        is_changed
    }

    fn edit_text(&self, text: &mut String) -> bool {
        let Ok(mut policy) = serde_json::from_str(text) else {
            return false;
        };
        let is_changed = self.edit_statements(&mut policy);
        if is_changed {
            *text = policy.to_string();
        }
        is_changed
    }

    /// Edits the statements anywhere within `value`.
    fn edit_statements(&self, value: &mut Value) -> bool {
        let elements: &[&str] = match value.get("Effect").and_then(Value::as_str) {
            None => return edit_children(value, &|child| self.edit_statements(child)),
            Some(_) if self.is_rename => &["Principal", "NotPrincipal"],
            Some("Allow") => &["Principal"],
            Some(_) => &[],
        };
        let mut is_changed = false;
        for element in elements {
            if let Some(principals) = value
                .get_mut(element)
                .and_then(|kinds| kinds.get_mut("AWS"))
            {
                is_changed |= self.edit_principals(principals);
            }
        }
        is_changed
    }

    fn edit_principals(&self, value: &mut Value) -> bool {
        if value.as_str() == Some(&self.from) {
            *value = self.to.as_str().into();
            return true;
        }
        edit_children(value, &|child| self.edit_principals(child))
    }
}

/// Edits every element or member, and returns whether any changed.
fn edit_children(value: &mut Value, edit: &dyn Fn(&mut Value) -> bool) -> bool {
    let step = |is_changed, child| edit(child) | is_changed;
    match value {
        Value::Array(elements) => elements.iter_mut().fold(false, step),
        Value::Object(members) => members.values_mut().fold(false, step),
        _ => false,
    }
}
