//! `PutResourcePolicy`, `GetResourcePolicy`, `DeleteResourcePolicy`.

use levada_broker::Table;
use levada_engine::proto::TableRow;
use levada_host::Failure;
use levada_policy::iam::Policy;
use levada_wire::message::deduplication::hash;

use super::context::{Context, arn_of};
use super::reserved::{POLICY, policy_of_table};
use crate::codec::{
    DynamoDbError, DynamoDbErrorKind, ResourcePolicyRequest, ResourcePolicyResponse,
};

/// The maximum size of a policy, including whitespace. Source: the API reference.
const POLICY_BYTES_MAX: usize = 20 * 1_024;
/// The `ExpectedRevisionId` that matches a table without a policy.
const NO_POLICY: &str = "NO_POLICY";

type PolicyResult = Result<ResourcePolicyResponse, Failure>;

pub(super) async fn put(cx: &Context<'_>, request: ResourcePolicyRequest) -> PolicyResult {
    let text = request.policy.as_deref().unwrap_or_default();
    let is_confirmed = request.confirm_remove_self_resource_access == Some(true);
    let edit = |table: &Table| {
        let mut row = row_if_revision_matches(table, &request)?;
        attach(&mut row, text)?;
        if !is_confirmed
            && cx
                .check(
                    table.account,
                    &table.row.name,
                    Some(text),
                    Some(&table.row.tags),
                )
                .is_err()
        {
            return Err(DynamoDbError::invalid(
                "The new resource policy will not allow you to update the resource policy in the future. Set ConfirmRemoveSelfResourceAccess to attach it anyway",
            ));
        }
        Ok(row)
    };
    let (_, after) = cx.change(request.resource_arn.as_deref(), edit).await?;
    Ok(ResourcePolicyResponse {
        policy: None,
        revision_id: revision(&after),
    })
}

pub(super) async fn get(cx: &Context<'_>, request: ResourcePolicyRequest) -> PolicyResult {
    let table = cx.current(request.resource_arn.as_deref()).await?;
    let policy = policy_of_table(&table).ok_or_else(|| not_found(&table))?;
    Ok(ResourcePolicyResponse {
        policy: Some(policy.to_owned()),
        revision_id: revision(&table),
    })
}

pub(super) async fn delete(cx: &Context<'_>, request: ResourcePolicyRequest) -> PolicyResult {
    let edit = |table: &Table| {
        let mut row = row_if_revision_matches(table, &request)?;
        row.tags.remove(POLICY);
        Ok(row)
    };
    let (before, _) = cx.change(request.resource_arn.as_deref(), edit).await?;
    Ok(ResourcePolicyResponse {
        policy: None,
        revision_id: revision(&before),
    })
}

/// Validates a policy and attaches it.
pub(super) fn attach(row: &mut TableRow, text: &str) -> Result<(), DynamoDbError> {
    if text.len() > POLICY_BYTES_MAX {
        return Err(DynamoDbError::invalid(format_args!(
            "Maximum policy size of {POLICY_BYTES_MAX} bytes exceeded"
        )));
    }
    let invalid = |why| DynamoDbError::invalid(format_args!("Invalid policy document: {why}"));
    Policy::parse(text).map_err(invalid)?;
    row.tags.insert(POLICY.to_owned(), text.to_owned());
    Ok(())
}

/// Returns the table's row, unless the policy's revision differs from the request's `ExpectedRevisionId`.
fn row_if_revision_matches(
    table: &Table,
    request: &ResourcePolicyRequest,
) -> Result<TableRow, DynamoDbError> {
    match &request.expected_revision_id {
        Some(expected) if expected != revision(table).as_deref().unwrap_or(NO_POLICY) => {
            Err(not_found(table))
        }
        _ => Ok(table.row.clone()),
    }
}

fn revision(table: &Table) -> Option<String> {
    policy_of_table(table).map(|text| levada_types::hex(&hash(text.as_bytes())))
}

fn not_found(table: &Table) -> DynamoDbError {
    let arn = arn_of(table);
    DynamoDbError::new(
        DynamoDbErrorKind::PolicyNotFound,
        format!("Resource-based policy not found for the provided ResourceArn: {arn}"),
    )
}
