//! Edits the resource policy of an event bus.

use levada_host::Failure;
use levada_policy::iam::Policy;
use levada_wire::AwsError;
use serde::Deserialize;
use serde_json::{Value, json};

use super::call::Call;
use crate::limits::POLICY_BYTES_MAX;
use crate::model::BusKey;
use crate::model::PUT_EVENTS;
use crate::shapes::{ErrorKind, PutPermissionRequest, RemovePermissionRequest};

pub(super) async fn put(call: Call<'_>, input: &PutPermissionRequest) -> Result<(), Failure> {
    let key = call.bus(input.event_bus_name.as_deref())?;
    call.modify_bus(&key, &|bus| {
        let policy = match (&input.policy, &input.statement_id) {
            (Some(policy), None)
                if input.principal.is_none()
                    && input.action.is_none()
                    && input.condition.is_none() =>
            {
                policy.clone()
            }
            (_, Some(id)) => {
                let mut statements = statements(bus.policy.as_deref());
                statements.retain(|statement| !has_id(statement, id));
                statements.push(new_statement(&key, input)?);
                document(&statements)
            }
            _ => return Err(invalid_combination()),
        };
        if policy.len() > POLICY_BYTES_MAX {
            return Err(ErrorKind::PolicyLengthExceeded.error(format!(
                "Maximum policy size of {POLICY_BYTES_MAX} bytes exceeded."
            )));
        }
        Policy::parse(&policy).map_err(|error| {
            ErrorKind::Validation.error(format!("The policy is not valid: {error}"))
        })?;
        bus.policy = Some(policy);
        Ok(())
    })
    .await
}

pub(super) async fn remove(call: Call<'_>, input: &RemovePermissionRequest) -> Result<(), Failure> {
    let key = call.bus(input.event_bus_name.as_deref())?;
    call.modify_bus(&key, &|bus| {
        let mut statements = statements(bus.policy.take().as_deref());
        if input.remove_all_permissions == Some(true) {
            return Ok(());
        }
        let Some(id) = &input.statement_id else {
            return Err(ErrorKind::Validation.error("Specify StatementId or RemoveAllPermissions."));
        };
        if statements.is_empty() {
            return Err(ErrorKind::ResourceNotFound.error("EventBus does not have a policy."));
        }
        let Some(position) = statements
            .iter()
            .position(|statement| has_id(statement, id))
        else {
            return Err(
                ErrorKind::ResourceNotFound.error("Statement with the provided id does not exist.")
            );
        };
        statements.remove(position);
        bus.policy = (!statements.is_empty()).then(|| document(&statements));
        Ok(())
    })
    .await
}

fn invalid_combination() -> AwsError {
    ErrorKind::Validation.error("Specify either Policy, or StatementId, Action and Principal.")
}

fn new_statement(bus: &BusKey, input: &PutPermissionRequest) -> Result<Value, AwsError> {
    let (action, account) = match (&input.policy, &input.action, &input.principal) {
        (None, Some(action), Some(account)) => (action, account),
        // An extension for `AWS::Events::EventBusPolicy`, which must add an arbitrary statement atomically.
        (Some(policy), None, None)
            if policy.len() <= POLICY_BYTES_MAX && input.condition.is_none() =>
        {
            let Ok([Value::Object(mut fields)]) = <[Value; 1]>::try_from(statements(Some(policy)))
            else {
                return Err(invalid_combination());
            };
            fields.insert("Sid".to_owned(), json!(input.statement_id));
            return Ok(fields.into());
        }
        _ => return Err(invalid_combination()),
    };
    if action != PUT_EVENTS {
        return Err(
            ErrorKind::Validation.error("Provided value in parameter 'action' is not supported.")
        );
    }
    let principal = match account.as_str() {
        "*" => json!("*"),
        _ => json!({ "AWS": format!("arn:{}:iam::{account}:root", bus.region.partition()) }),
    };
    let mut statement = json!({ "Sid": input.statement_id, "Effect": "Allow", "Principal": principal, "Action": action, "Resource": bus.arn() });
    if let (Some(condition), Some(fields)) = (&input.condition, statement.as_object_mut()) {
        fields.insert(
            "Condition".to_owned(),
            json!({ &condition.r#type: { &condition.key: condition.value } }),
        );
    }
    Ok(statement)
}

/// The statements of a policy.
fn statements(policy: Option<&str>) -> Vec<Value> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Document {
        statement: Value,
    }
    let document = policy.and_then(|text| serde_json::from_str::<Document>(text).ok());
    match document.map(|document| document.statement) {
        Some(Value::Array(statements)) => statements,
        single => single.into_iter().collect(),
    }
}

fn has_id(statement: &Value, id: &str) -> bool {
    statement.get("Sid").and_then(Value::as_str) == Some(id)
}

fn document(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}
