//! Change sets. They are computed during `CreateChangeSet`, so they are never pending.

use levada_host::Failure;
use levada_host::stacks::invalid;
use levada_types::{Timestamp, boxed};
use serde_json::json;

use super::call::{Call, USER_INITIATED};
use super::describe::{non_empty, parameters, tags};
use super::operations::{check_updatable, on_failure_override, set_deployment};
use super::submission::submission;
use crate::limits::{CHANGE_SET_BYTES_MAX, CHANGE_SETS_MAX};
use crate::model::{Blob, ChangeSet, ChangeSetDetail, Operation, Stack, new_uuid};
use crate::shapes::{
    ChangeSetStatus, ChangeSetSummary, ChangeSetType, CreateChangeSetInput, CreateChangeSetOutput,
    DeleteChangeSetInput, DeleteChangeSetOutput, DescribeChangeSetInput, DescribeChangeSetOutput,
    ErrorKind, ExecuteChangeSetInput, ExecuteChangeSetOutput, ExecutionStatus, ListChangeSetsInput,
    ListChangeSetsOutput, OnFailure, OnStackFailure, RollbackConfiguration, StackStatus,
};
use crate::store::stacks::StoredStack;
use crate::store::table::{RowGroup, decode};

/// The status reason of a change set without changes. Deployment tools match this text.
const NO_CHANGES: &str = "The submitted information didn't contain changes. Submit different information to create a change set.";

#[boxed]
pub(super) async fn create(
    call: &Call<'_>,
    input: &CreateChangeSetInput,
) -> Result<CreateChangeSetOutput, Failure> {
    let (submission, name) = (
        submission!(input, input.use_previous_template == Some(true)),
        &input.change_set_name,
    );
    let old = target_stack(call, input, submission.find(call, Some(name)).await?)?;
    let mut stack = old.stack.clone();
    let stack_id = Some(stack.id.arn());
    if let Some(existing) = stack
        .change_sets
        .iter()
        .find(|set| set.name == *name && !is_executed(set))
    {
        if input.client_token.is_some() && input.client_token == existing.client_token {
            return Ok(CreateChangeSetOutput {
                id: Some(existing.arn.clone()),
                stack_id,
            });
        }
        return Err(ErrorKind::AlreadyExists
            .error(format!("ChangeSet [{name}] already exists"))
            .into());
    }
    if stack.change_sets.len() >= CHANGE_SETS_MAX {
        let oldest = stack
            .change_sets
            .iter()
            .position(|set| set.status != ExecutionStatus::Available);
        let full = || {
            ErrorKind::LimitExceeded.error(format!(
                "A stack can have {CHANGE_SETS_MAX} change sets. Execute or delete one."
            ))
        };
        stack.change_sets.remove(oldest.ok_or_else(full)?);
    }
    let mut prepared = submission.prepare(call, &stack).await?;
    let status = if prepared.changes.is_some() {
        ExecutionStatus::Available
    } else {
        ExecutionStatus::Unavailable
    };
    let templates = prepared.deployment.blobs().cloned().collect();
    let no_rollback = on_failure_override(None, input.deployment_config.as_ref())
        .map(|_| OnStackFailure::DoNothing);
    let detail = ChangeSetDetail {
        deployment: prepared.deployment,
        role_arn: prepared.role_arn,
        on_failure: input.on_stack_failure.or(no_rollback),
        changes: prepared.changes.unwrap_or_default(),
    };
    let detail = json!(detail).to_string();
    if detail.len() > CHANGE_SET_BYTES_MAX {
        return Err(ErrorKind::LimitExceeded
            .error("The change set is too large. Make fewer changes at a time.")
            .into());
    }
    let arn = call.caller.regional_arn(
        "cloudformation",
        &format!("changeSet/{name}/{}", new_uuid()),
    );
    stack.change_sets.push(ChangeSet {
        arn: arn.clone(),
        name: name.clone(),
        description: input.description.clone(),
        client_token: input.client_token.clone(),
        created_ms: call.host.now_ms(),
        status,
        detail: Blob::from_text(&detail),
        templates,
    });
    prepared.texts.push(detail);
    let event = old
        .bytes
        .is_none()
        .then(|| stack.set_status(StackStatus::ReviewInProgress, USER_INITIATED));
    call.save_stack(&old, &stack, &prepared.texts, Vec::from_iter(event))
        .await?;
    Ok(CreateChangeSetOutput {
        id: Some(arn),
        stack_id,
    })
}

fn target_stack(
    call: &Call<'_>,
    input: &CreateChangeSetInput,
    found: Option<StoredStack>,
) -> Result<StoredStack, Failure> {
    let (stack_name, name) = (&input.stack_name, &input.change_set_name);
    let is_new = found
        .as_ref()
        .is_none_or(|stored| stored.stack.status == StackStatus::ReviewInProgress);
    match (
        input.change_set_type.unwrap_or(ChangeSetType::Update),
        found,
    ) {
        (ChangeSetType::Import, _) => Err(invalid("Stacks cannot import existing resources.")),
        (ChangeSetType::Create, None) => call.new_stack(stack_name),
        (ChangeSetType::Create, Some(stored)) if is_new => Ok(stored),
        (ChangeSetType::Create, _) => Err(invalid(format!(
            "Stack [{stack_name}] already exists and cannot be created again with the changeSet [{name}]."
        ))),
        _ if input.on_stack_failure == Some(OnStackFailure::Delete) => Err(invalid(
            "OnStackFailure can be DELETE only if ChangeSetType is CREATE.",
        )),
        (ChangeSetType::Update, Some(stored)) if !is_new => {
            check_updatable(&stored.stack).map(|()| stored)
        }
        (ChangeSetType::Update, _) => Err(call.not_found(stack_name)),
    }
}

/// Whether a change set was executed. If so, it is not listed, and its name can be reused.
fn is_executed(set: &ChangeSet) -> bool {
    matches!(
        set.status,
        ExecutionStatus::ExecuteComplete | ExecutionStatus::ExecuteFailed
    )
}

/// Authorizes the action, and returns the stack and the index of the change set.
#[boxed]
async fn find(
    call: &Call<'_>,
    name_or_arn: &str,
    stack_name: Option<&str>,
) -> Result<Option<(StoredStack, usize)>, Failure> {
    let is_arn = name_or_arn.starts_with("arn:");
    let indexed = call
        .store
        .get(&RowGroup::change_sets(call.caller), name_or_arn)
        .await?;
    let indexed: Option<String> = indexed.as_deref().map(decode).transpose()?;
    let Some(stack_name) = indexed.as_deref().or(stack_name) else {
        call.permit_account()?;
        return if is_arn {
            Ok(None)
        } else {
            Err(invalid(
                "StackName must be specified if ChangeSetName is not specified as an ARN.",
            ))
        };
    };
    let name = name_or_arn.split('/').nth(usize::from(is_arn));
    let stored = call
        .require(stack_name, &[("cloudformation:ChangeSetName", name)])
        .await?;
    let index = stored
        .stack
        .change_sets
        .iter()
        .rposition(|set| set.arn == name_or_arn || set.name == name_or_arn);
    Ok(index.map(|index| (stored, index)))
}

/// Like [`find`], for a change set that must exist.
pub(super) async fn require(
    call: &Call<'_>,
    name: &str,
    stack_name: Option<&str>,
) -> Result<(StoredStack, usize, ChangeSetDetail), Failure> {
    let missing =
        || ErrorKind::ChangeSetNotFound.error(format!("ChangeSet [{name}] does not exist"));
    let (stored, index) = find(call, name, stack_name).await?.ok_or_else(missing)?;
    let detail = call
        .store
        .text(&stored.stack.id, &stored.stack.change_sets[index].detail)
        .await?;
    Ok((stored, index, decode(detail.as_bytes())?))
}

fn summary(stack: &Stack, set: &ChangeSet) -> ChangeSetSummary {
    let is_empty = set.status == ExecutionStatus::Unavailable;
    ChangeSetSummary {
        stack_id: Some(stack.id.arn()),
        stack_name: Some(stack.id.name.clone()),
        change_set_id: Some(set.arn.clone()),
        change_set_name: Some(set.name.clone()),
        execution_status: Some(set.status),
        status: Some(if is_empty {
            ChangeSetStatus::Failed
        } else {
            ChangeSetStatus::CreateComplete
        }),
        status_reason: is_empty.then(|| NO_CHANGES.to_owned()),
        creation_time: Some(Timestamp::from_millis(set.created_ms)),
        description: set.description.clone(),
        include_nested_stacks: Some(false),
    }
}

#[boxed]
pub(super) async fn describe(
    call: &Call<'_>,
    input: &DescribeChangeSetInput,
) -> Result<DescribeChangeSetOutput, Failure> {
    let (StoredStack { stack, .. }, index, detail) =
        require(call, &input.change_set_name, input.stack_name.as_deref()).await?;
    let (summary, deployment) = (
        summary(&stack, &stack.change_sets[index]),
        detail.deployment,
    );
    Ok(DescribeChangeSetOutput {
        change_set_name: summary.change_set_name,
        change_set_id: summary.change_set_id,
        stack_id: summary.stack_id,
        stack_name: summary.stack_name,
        description: summary.description,
        creation_time: summary.creation_time,
        execution_status: summary.execution_status,
        status: summary.status,
        include_nested_stacks: summary.include_nested_stacks,
        parameters: parameters(&deployment),
        tags: non_empty(tags(&deployment)),
        status_reason: summary.status_reason.or(deployment.warning),
        notification_arns: Some(deployment.notification_arns),
        capabilities: Some(deployment.capabilities),
        rollback_configuration: Some(RollbackConfiguration::default()),
        changes: Some(detail.changes),
        on_stack_failure: detail.on_failure,
    })
}

#[boxed]
pub(super) async fn list(
    call: &Call<'_>,
    input: &ListChangeSetsInput,
) -> Result<ListChangeSetsOutput, Failure> {
    let stack = call.require(&input.stack_name, &[]).await?.stack;
    let sets = stack.change_sets.iter().filter(|set| !is_executed(set));
    Ok(ListChangeSetsOutput {
        summaries: Some(sets.map(|set| summary(&stack, set)).collect()),
    })
}

#[boxed]
pub(super) async fn execute(
    call: &Call<'_>,
    input: &ExecuteChangeSetInput,
) -> Result<ExecuteChangeSetOutput, Failure> {
    let (old, index, detail) =
        require(call, &input.change_set_name, input.stack_name.as_deref()).await?;
    let (set, token) = (
        &old.stack.change_sets[index],
        input.client_request_token.as_deref(),
    );
    if old.stack.operation.change_set_arn.as_ref() == Some(&set.arn)
        && call.is_retry(&old.stack, token)?
    {
        return Ok(ExecuteChangeSetOutput {});
    }
    if set.status != ExecutionStatus::Available {
        return Err(invalid_status(set, "executed"));
    }
    let on_failure = detail
        .on_failure
        .and_then(|action| OnFailure::from_name(action.name()));
    let mut stack = Stack {
        role_arn: detail.role_arn,
        updated_ms: Some(call.host.now_ms()),
        operation: Operation {
            change_set_arn: Some(set.arn.clone()),
            on_failure: on_failure_override(input.disable_rollback, None).or(on_failure),
            retains_except_on_create: input.retain_except_on_create == Some(true),
            ..call.operation(&old.stack, token)
        },
        ..old.stack.clone()
    };
    stack.change_sets[index].status = ExecutionStatus::ExecuteInProgress;
    call.store
        .check_quota(&stack.id, detail.deployment.resource_bytes)
        .await?;
    let status = set_deployment(&mut stack, detail.deployment);
    call.start(&old, stack, status, &[]).await?;
    call.wait_briefly(&old.stack.id).await;
    Ok(ExecuteChangeSetOutput {})
}

#[boxed]
pub(super) async fn delete(
    call: &Call<'_>,
    input: &DeleteChangeSetInput,
) -> Result<DeleteChangeSetOutput, Failure> {
    if let Some((old, index)) =
        find(call, &input.change_set_name, input.stack_name.as_deref()).await?
    {
        let mut stack = old.stack.clone();
        let set = stack.change_sets.remove(index);
        if set.status == ExecutionStatus::ExecuteInProgress {
            return Err(invalid_status(&set, "deleted"));
        }
        call.save_stack(&old, &stack, &[], Vec::new()).await?;
    }
    Ok(DeleteChangeSetOutput {})
}

fn invalid_status(set: &ChangeSet, verb: &str) -> Failure {
    let status = match set.status {
        ExecutionStatus::Unavailable => "status of [FAILED]".to_owned(),
        status => format!("execution status of [{status}]"),
    };
    ErrorKind::InvalidChangeSetStatus
        .error(format!(
            "ChangeSet [{}] cannot be {verb} in its current {status}",
            set.arn
        ))
        .into()
}
