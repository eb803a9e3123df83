//! Validates `AddPermission` and `RemovePermission`, and applies them to a queue's policy.

use levada_types::QueueArn;
use levada_wire::statements::Statements;

use super::attributes::{POLICY_ACTIONS_MAX, POLICY_STATEMENTS_MAX};
use super::{
    Action, AddPermissionRequest, RemovePermissionRequest, SqsError, SqsErrorKind, validate,
};

/// Maximum length of a permission label.
const LABEL_LEN_MAX: usize = 80;

impl AddPermissionRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        check_label(&self.label)?;
        if self.aws_account_ids.is_empty() {
            return Err(SqsError::missing_parameter("AWSAccountIds"));
        }
        if self.actions.is_empty() {
            return Err(SqsError::missing_parameter("ActionName"));
        }
        if self.actions.len() > POLICY_ACTIONS_MAX {
            let message = format!(
                "{} Actions were found, maximum allowed is {POLICY_ACTIONS_MAX}.",
                self.actions.len()
            );
            return Err(SqsError::new(SqsErrorKind::OverLimit, message));
        }
        self.actions.iter().try_for_each(|a| check_action(a))?;
        for account in &self.aws_account_ids {
            if account.parse::<levada_types::AccountId>().is_err() {
                let message = format!(
                    "Value [{account}] for parameter PrincipalId is invalid. Reason: Unable to verify."
                );
                return Err(SqsError::invalid_parameter(message));
            }
        }
        Ok(())
    }

    /// Returns `policy`, the queue's current policy, with the new statement added.
    pub fn add_to(&self, policy: Option<&str>, arn: &QueueArn) -> Result<String, SqsError> {
        let mut statements = match policy {
            Some(text) => parse(text)?,
            None => Statements::new(format!("{arn}/SQSDefaultPolicy")),
        };
        if statements.has(&self.label) {
            return Err(SqsError::invalid_value(
                &self.label,
                "Label",
                "Already exists.",
            ));
        }
        let actions = self.actions.iter().map(|a| format!("SQS:{a}")).collect();
        statements.allow(
            &self.label,
            &self.aws_account_ids,
            actions,
            &arn.to_string(),
        );
        if statements.len() > POLICY_STATEMENTS_MAX {
            let message = format!(
                "{} Statements were found, maximum allowed is {POLICY_STATEMENTS_MAX}.",
                statements.len()
            );
            return Err(SqsError::new(SqsErrorKind::OverLimit, message));
        }
        Ok(statements.into_text())
    }
}

impl RemovePermissionRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        check_label(&self.label)
    }

    /// The queue's policy without the statement; empty if none is left, which removes the attribute.
    pub fn remove_from(&self, policy: Option<&str>) -> Result<String, SqsError> {
        let mut statements = policy.map(parse).transpose()?.unwrap_or_default();
        if !statements.remove(&self.label) {
            return Err(SqsError::invalid_value(
                &self.label,
                "Label",
                "can't find label.",
            ));
        }
        if statements.len() == 0 {
            return Ok(String::new());
        }
        Ok(statements.into_text())
    }
}

fn check_action(name: &str) -> Result<(), SqsError> {
    if name == "*" {
        return Ok(());
    }
    let action = Action::from_name(name);
    let reason = match action.map(Action::permission) {
        Some(permission) if permission == action => return Ok(()),
        Some(None) => "Only the queue owner is allowed to invoke this action.",
        // A batch action cannot be granted: the corresponding single action covers it.
        Some(Some(_)) | None => "Please refer to the appropriate WSDL for a list of valid actions.",
    };
    Err(SqsError::invalid_value(
        format_args!("SQS:{name}"),
        "ActionName",
        reason,
    ))
}

/// A permission's label: 1 to 80 of `[A-Za-z0-9_-]`.
fn check_label(label: &str) -> Result<(), SqsError> {
    validate::required(label, "Label")?;
    let ok = label.len() <= LABEL_LEN_MAX
        && label
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'-');
    if ok {
        return Ok(());
    }
    let reason =
        "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length.";
    Err(SqsError::invalid_value(label, "Label", reason))
}

fn parse(text: &str) -> Result<Statements, SqsError> {
    Statements::parse(text).ok_or_else(|| SqsError::invalid_attribute_value("Policy"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn arn() -> QueueArn {
        "arn:aws:sqs:us-east-1:000000000001:q".parse().unwrap()
    }

    fn add(label: &str) -> AddPermissionRequest {
        AddPermissionRequest {
            queue_url: "/000000000001/q".into(),
            label: label.into(),
            aws_account_ids: vec!["000000000002".into()],
            actions: vec!["SendMessage".into(), "DeleteMessage".into()],
        }
    }

    #[test]
    fn permission_statement_can_be_added_then_removed() {
        let policy = add("a").add_to(None, &arn()).unwrap();
        let expected = json!({
            "Version": "2008-10-17",
            "Id": "arn:aws:sqs:us-east-1:000000000001:q/SQSDefaultPolicy",
            "Statement": [{
                "Sid": "a",
                "Effect": "Allow",
                "Principal": {"AWS": "arn:aws:iam::000000000002:root"},
                "Action": ["SQS:SendMessage", "SQS:DeleteMessage"],
                "Resource": "arn:aws:sqs:us-east-1:000000000001:q",
            }],
        });
        assert_eq!(serde_json::from_str::<Value>(&policy).unwrap(), expected);
        let again = add("a").add_to(Some(&policy), &arn()).unwrap_err();
        assert_eq!(
            again.message,
            "Value a for parameter Label is invalid. Reason: Already exists."
        );

        let remove = |label: &str| RemovePermissionRequest {
            queue_url: String::new(),
            label: label.into(),
        };
        let missing = remove("b").remove_from(Some(&policy)).unwrap_err();
        assert_eq!(
            missing.message,
            "Value b for parameter Label is invalid. Reason: can't find label."
        );
        assert_eq!(remove("a").remove_from(Some(&policy)).unwrap(), "");
        assert!(remove("a").remove_from(None).is_err());
    }

    #[test]
    fn policy_is_limited_to_twenty_statements() {
        let mut policy = add("l0").add_to(None, &arn()).unwrap();
        for n in 1..POLICY_STATEMENTS_MAX {
            policy = add(&format!("l{n}")).add_to(Some(&policy), &arn()).unwrap();
        }
        let over = add("over").add_to(Some(&policy), &arn()).unwrap_err();
        assert_eq!(over.kind, SqsErrorKind::OverLimit);
        assert_eq!(
            over.message,
            "21 Statements were found, maximum allowed is 20."
        );
    }
}
