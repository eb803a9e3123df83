//! A topic's access policy: the default for a new topic, its validation, and its updates by `AddPermission` and
//! `RemovePermission`.
//!
//! Policies are evaluated in another crate.

use levada_types::AccountId;
use levada_types::limits::{TOPIC_POLICY_BYTES_MAX, TOPIC_POLICY_STATEMENTS_MAX};
use levada_wire::statements::Statements;
use serde_json::{Value, json};

use super::attribute_error::AttributeError;
use super::{AddPermissionInput, RemovePermissionInput, SnsError, TopicArn};

/// The actions that a topic policy can allow, without `SNS:`. AWS accepts no wildcards.
const ACTIONS: &[&str] = &[
    "GetTopicAttributes",
    "SetTopicAttributes",
    "AddPermission",
    "RemovePermission",
    "DeleteTopic",
    "Subscribe",
    "ListSubscriptionsByTopic",
    "Publish",
    "Receive",
    "GetDataProtectionPolicy",
    "PutDataProtectionPolicy",
    "ListTagsForResource",
    "TagResource",
    "UntagResource",
];
/// The number of leading `ACTIONS` that the default policy grants to the owner.
const OWNER_ACTION_COUNT: usize = 8;
const ACTION_OUT_OF_SCOPE_ERROR: &str = "Policy statement action out of service scope!";
/// The error for an invalid account ID.
pub(super) const PRINCIPAL_NOT_FOUND_ERROR: &str = "Policy Error: PrincipalNotFound";

/// Returns the default policy of a topic, which gives its owner full access.
pub fn default_policy(arn: &TopicArn) -> String {
    let actions: Vec<String> = ACTIONS[..OWNER_ACTION_COUNT]
        .iter()
        .map(|action| format!("SNS:{action}"))
        .collect();
    json!({
        "Version": "2008-10-17",
        "Id": "__default_policy_ID",
        "Statement": [{
            "Sid": "__default_statement_ID",
            "Effect": "Allow",
            "Principal": { "AWS": "*" },
            "Action": actions,
            "Resource": arn.to_string(),
            "Condition": { "StringEquals": { "AWS:SourceOwner": arn.account.to_string() } },
        }],
    })
    .to_string()
}

/// Whether a policy can grant an action to other accounts. That holds for the actions in the default policy; all others
/// are restricted to the owner's account.
pub fn is_cross_account_action(action: &str) -> bool {
    ACTIONS[..OWNER_ACTION_COUNT].contains(&action)
}

/// Whether an action is valid in a topic policy. Action names are case-insensitive.
fn is_action(name: &str) -> bool {
    ACTIONS
        .iter()
        .any(|action| action.eq_ignore_ascii_case(name))
}

/// Validates a policy and returns its stored form. It must be a JSON object with statements that contain only topic
/// actions.
pub(super) fn read(text: &str) -> Result<String, AttributeError> {
    let reject = |reason: &'static str| AttributeError::Invalid(reason.into());
    if text.len() > TOPIC_POLICY_BYTES_MAX {
        // Not verified against AWS.
        return Err(reject("Policy Error: the policy is too long"));
    }
    // AWS gives no further detail for an unparsable policy.
    let statements = Statements::parse(text).ok_or_else(|| reject("Policy Error: null"))?;
    if statements.len() == 0 || !statements.iter().all(Value::is_object) {
        return Err(reject("Policy Error: null"));
    }
    if statements.len() > TOPIC_POLICY_STATEMENTS_MAX {
        // Not verified against AWS.
        return Err(reject("Policy Error: too many statements"));
    }
    let in_scope = |action: &Value| {
        let Some((service, name)) = action.as_str().and_then(|text| text.split_once(':')) else {
            return false;
        };
        service.eq_ignore_ascii_case("sns") && is_action(name)
    };
    for statement in statements.iter() {
        let all = match statement.get("Action") {
            None => true,
            Some(Value::Array(actions)) => actions.iter().all(in_scope),
            Some(action) => in_scope(action),
        };
        if !all {
            return Err(reject(ACTION_OUT_OF_SCOPE_ERROR));
        }
        if !has_valid_account_ids(statement) {
            return Err(reject(PRINCIPAL_NOT_FOUND_ERROR));
        }
    }
    Ok(statements.into_response_text(text))
}

/// Whether a statement's principals have well-formed account IDs. Their existence is not checked.
fn has_valid_account_ids(statement: &Value) -> bool {
    let names = ["Principal", "NotPrincipal"].map(|of| statement.get(of)?.get("AWS"));
    let is_valid = |name: &Value| {
        let Some(name) = name.as_str() else {
            return true;
        };
        let account = match name.split(':').collect::<Vec<_>>()[..] {
            ["arn", _, _, _, account, ..] => account,
            _ if name.bytes().all(|b| b.is_ascii_digit()) => name,
            _ => return true,
        };
        account.parse::<AccountId>().is_ok()
    };
    names.into_iter().flatten().all(|names| match names {
        Value::Array(names) => names.iter().all(is_valid),
        name => is_valid(name),
    })
}

/// Checks that `AddPermission` can grant the action.
pub(super) fn check_grantable(action: &str) -> Result<(), SnsError> {
    if is_action(action) {
        Ok(())
    } else {
        Err(SnsError::invalid_parameter(ACTION_OUT_OF_SCOPE_ERROR))
    }
}

impl AddPermissionInput {
    /// Returns `policy`, the topic's current or default policy, with the new statement added.
    pub fn add_to(&self, policy: &str, arn: &TopicArn) -> Result<String, SnsError> {
        let mut statements = parse(policy)?;
        if statements.has(&self.label) {
            return Err(SnsError::invalid_parameter("Statement already exists"));
        }
        if statements.len() >= TOPIC_POLICY_STATEMENTS_MAX {
            // Not verified against AWS.
            return Err(SnsError::invalid_parameter(
                "Policy Error: too many statements",
            ));
        }
        let actions = self.action_name.iter();
        let actions = actions.map(|action| format!("SNS:{action}")).collect();
        statements.allow(&self.label, &self.aws_account_id, actions, &arn.to_string());
        Ok(statements.into_text())
    }
}

impl RemovePermissionInput {
    /// Returns `policy` without the statement. An unknown label changes nothing.
    pub fn remove_from(&self, policy: &str) -> Result<String, SnsError> {
        let mut statements = parse(policy)?;
        statements.remove(&self.label);
        Ok(statements.into_text())
    }
}

fn parse(policy: &str) -> Result<Statements, SnsError> {
    Statements::parse(policy).ok_or_else(|| SnsError::invalid_parameter("Policy Error: null"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arn() -> TopicArn {
        TopicArn::parse("arn:aws:sns:us-east-1:000000000001:t", "TopicArn").unwrap()
    }

    fn add(label: &str, accounts: &[&str], actions: &[&str]) -> AddPermissionInput {
        let texts = |list: &[&str]| list.iter().map(|&text| text.to_owned()).collect();
        AddPermissionInput {
            topic_arn: arn().to_string(),
            label: label.into(),
            aws_account_id: texts(accounts),
            action_name: texts(actions),
        }
    }

    #[test]
    fn default_policy_passes_validation() {
        let policy = default_policy(&arn());
        assert_eq!(read(&policy).as_ref(), Ok(&policy));
        let value: Value = serde_json::from_str(&policy).unwrap();
        let statement = &value["Statement"][0];
        assert_eq!(statement["Action"].as_array().unwrap().len(), 8);
        assert_eq!(statement["Action"][7], "SNS:Publish");
        assert_eq!(
            statement["Condition"]["StringEquals"]["AWS:SourceOwner"],
            "000000000001"
        );
    }

    #[test]
    fn only_default_policy_actions_can_be_shared() {
        for (action, shared) in [
            ("Publish", true),
            ("DeleteTopic", true),
            ("TagResource", false),
            ("PutDataProtectionPolicy", false),
        ] {
            assert_eq!(is_cross_account_action(action), shared, "{action}");
        }
    }

    #[test]
    fn permission_statement_can_be_added_then_removed() {
        let first = default_policy(&arn());
        let second = add("one", &["000000000002"], &["Publish"])
            .add_to(&first, &arn())
            .unwrap();
        let third = add(
            "two",
            &["000000000002", "000000000003"],
            &["Publish", "Subscribe"],
        )
        .add_to(&second, &arn())
        .unwrap();
        let value: Value = serde_json::from_str(&third).unwrap();
        assert_eq!(
            value["Statement"][1],
            json!({
                "Sid": "one", "Effect": "Allow", "Action": "SNS:Publish",
                "Principal": {"AWS": "arn:aws:iam::000000000002:root"},
                "Resource": "arn:aws:sns:us-east-1:000000000001:t",
            })
        );
        assert_eq!(
            value["Statement"][2]["Action"],
            json!(["SNS:Publish", "SNS:Subscribe"])
        );
        let again = add("two", &["000000000002"], &["Publish"]).add_to(&third, &arn());
        assert_eq!(
            again.unwrap_err().message,
            "Invalid parameter: Statement already exists"
        );
        let remove = |label: &str, from: &str| {
            let request = RemovePermissionInput {
                topic_arn: String::new(),
                label: label.into(),
            };
            request.remove_from(from).unwrap()
        };
        assert_eq!(remove("two", &third), second);
        assert_eq!(remove("nobody", &second), second);
    }

    #[test]
    fn invalid_topic_policy_is_rejected() {
        let error_of = |text: &str| match read(text).unwrap_err() {
            AttributeError::Invalid(reason) => reason.into_owned(),
            AttributeError::Unknown(name) => panic!("{name}"),
        };
        for bad in [
            "",
            "[]",
            "x",
            "{}",
            r#"{"Statement":[]}"#,
            r#"{"Statement":["a"]}"#,
        ] {
            assert_eq!(error_of(bad), "Policy Error: null", "{bad}");
        }
        for bad in ["*", "SNS:*", "sqs:SendMessage", "SNS:CreateTopic"] {
            let policy = json!({"Statement": {"Effect": "Allow", "Action": bad}}).to_string();
            assert_eq!(error_of(&policy), ACTION_OUT_OF_SCOPE_ERROR, "{bad}");
        }
        for good in ["sns:publish", "SNS:Subscribe"] {
            let policy = json!({"Statement": [{"Effect": "Allow", "Action": [good]}]}).to_string();
            assert!(read(&policy).is_ok(), "{good}");
        }
        let of = |principal: &Value| {
            let statement =
                json!({"Effect": "Allow", "Action": "SNS:Publish", "Principal": principal});
            json!({ "Statement": [statement] }).to_string()
        };
        for bad in ["123", "arn:aws:iam::123:root", "arn:aws:iam::*:root"] {
            for principal in [json!({"AWS": bad}), json!({"AWS": ["000000000002", bad]})] {
                assert_eq!(
                    error_of(&of(&principal)),
                    PRINCIPAL_NOT_FOUND_ERROR,
                    "{bad}"
                );
            }
        }
        for good in [
            json!("*"),
            json!({"AWS": "*"}),
            json!({"AWS": "000000000002"}),
            json!({"AWS": ["arn:aws-cn:iam::000000000002:user/ann"]}),
            json!({"AWS": "AIDACKCEVSQ6C2EXAMPLE"}),
            json!({"Service": "s3.amazonaws.com"}),
        ] {
            assert!(read(&of(&good)).is_ok(), "{good}");
        }
        let statement = json!({"Effect": "Allow", "Action": "SNS:Publish"});
        let many = |n: usize| json!({"Statement": vec![statement.clone(); n]}).to_string();
        assert!(read(&many(TOPIC_POLICY_STATEMENTS_MAX)).is_ok());
        assert!(read(&many(TOPIC_POLICY_STATEMENTS_MAX + 1)).is_err());
    }

    #[test]
    fn single_statement_is_returned_as_list() {
        let statement = json!({"Effect": "Allow", "Action": "SNS:Publish"});
        let single = json!({"Id": "a", "Statement": statement}).to_string();
        let listed = json!({"Id": "a", "Statement": [statement]});
        assert_eq!(read(&single), Ok(listed.to_string()));
        // Otherwise the policy is returned exactly as set.
        let spaced = serde_json::to_string_pretty(&listed).unwrap();
        assert_eq!(read(&spaced), Ok(spaced));
    }
}
