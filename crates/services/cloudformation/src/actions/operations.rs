//! The actions that start or interrupt an operation.

use levada_host::Failure;
use levada_host::stacks::invalid;
use levada_types::boxed;

use super::call::{Call, USER_INITIATED, role_key};
use super::submission::submission;
use crate::errors::{is_ambiguous, reason};
use crate::limits::{NAME_LEN_MAX, RESOURCES_MAX};
use crate::model::{Deployment, Operation, Stack};
use crate::shapes::{
    CancelUpdateStackInput, ContinueUpdateRollbackInput, ContinueUpdateRollbackOutput,
    CreateStackInput, CreateStackOutput, DeleteStackInput, DeletionMode, DeploymentConfig,
    ErrorKind, OnFailure, RollbackStackInput, RollbackStackOutput, StackStatus as Status,
    UpdateStackInput, UpdateStackOutput, UpdateTerminationProtectionInput,
    UpdateTerminationProtectionOutput,
};

pub(crate) const NO_UPDATES: &str = "No updates are to be performed.";

pub(super) fn on_failure_override(
    flag: Option<bool>,
    config: Option<&DeploymentConfig>,
) -> Option<OnFailure> {
    flag.or_else(|| config?.disable_rollback)?
        .then_some(OnFailure::DoNothing)
}

pub(super) fn check_updatable(stack: &Stack) -> Result<(), Failure> {
    match stack.status {
        Status::CreateComplete
        | Status::CreateFailed
        | Status::UpdateComplete
        | Status::UpdateFailed
        | Status::UpdateRollbackComplete => Ok(()),
        status => Err(invalid(format!(
            "Stack:{} is in {status} state and can not be updated.",
            stack.id.arn()
        ))),
    }
}

/// Makes a deployment the target of the stack's new operation, and returns the operation's first status.
pub(super) fn set_deployment(stack: &mut Stack, deployment: Deployment) -> Status {
    let old = std::mem::replace(&mut stack.deployment, deployment);
    match stack.status {
        Status::ReviewInProgress => return Status::CreateInProgress,
        // Disable rollback, which would also delete the resources that the earlier failure preserved.
        Status::CreateFailed | Status::UpdateFailed => {
            stack.operation.on_failure = Some(OnFailure::DoNothing)
        }
        // After a nested stack's uncommitted (provisional) update, a rollback still returns to the deployment before
        // that update.
        _ => stack.previous = stack.previous.take().or(Some(old)),
    }
    Status::UpdateInProgress
}

/// Rejects a nested stack with the template and parameters of an ancestor, because it would nest itself without end.
async fn check_recursion(call: &Call<'_>, new: &Deployment) -> Result<(), Failure> {
    let mut nesting = call.nesting.clone();
    while let Some(position) = nesting
        && let Some(stack) = call
            .store
            .reload(&position.parent)
            .await?
            .map(|stored| stored.stack)
    {
        if stack.deployment.template == new.template
            && stack.deployment.parameters == new.parameters
        {
            return Err(invalid(format!(
                "The template nests itself: stack {} has the same template and parameters.",
                stack.id.name
            )));
        }
        nesting = stack.nesting;
    }
    Ok(())
}

#[boxed]
pub(crate) async fn create(
    call: &Call<'_>,
    input: &CreateStackInput,
) -> Result<CreateStackOutput, Failure> {
    let (submission, token) = (
        submission!(input, false),
        input.client_request_token.as_deref(),
    );
    if let Some(existing) = submission.find(call, None).await? {
        if call.is_retry(&existing.stack, token)? {
            return Ok(CreateStackOutput {
                stack_id: Some(existing.stack.id.arn()),
            });
        }
        return Err(ErrorKind::AlreadyExists
            .error(format!("Stack [{}] already exists", input.stack_name))
            .into());
    }
    let no_rollback = on_failure_override(input.disable_rollback, input.deployment_config.as_ref());
    if no_rollback.is_some() && input.on_failure.is_some() {
        return Err(invalid(
            "Either DisableRollback or OnFailure can be specified, not both.",
        ));
    }
    let old = call.new_stack(&input.stack_name)?;
    let prepared = submission.prepare(call, &old.stack).await?;
    check_recursion(call, &prepared.deployment).await?;
    let stack = Stack {
        deployment: prepared.deployment,
        role_arn: prepared.role_arn,
        is_protected: input.enable_termination_protection == Some(true),
        nesting: call.nesting.clone(),
        timeout_minutes: input.timeout_in_minutes,
        operation: Operation {
            on_failure: input.on_failure.or(no_rollback),
            retains_except_on_create: input.retain_except_on_create == Some(true),
            deadline_ms: input
                .timeout_in_minutes
                .map(|minutes| old.stack.created_ms + u64::from(minutes) * 60_000),
            ..call.operation(&old.stack, token)
        },
        ..old.stack.clone()
    };
    call.start(&old, stack, Status::CreateInProgress, &prepared.texts)
        .await?;
    Ok(CreateStackOutput {
        stack_id: Some(old.stack.id.arn()),
    })
}

#[boxed]
pub(crate) async fn update(
    call: &Call<'_>,
    input: &UpdateStackInput,
) -> Result<UpdateStackOutput, Failure> {
    let (submission, token) = (
        submission!(input, input.use_previous_template == Some(true)),
        input.client_request_token.as_deref(),
    );
    let old = submission
        .find(call, None)
        .await?
        .ok_or_else(|| call.not_found(&input.stack_name))?;
    if !call.is_retry(&old.stack, token)? {
        check_updatable(&old.stack)?;
        let prepared = submission.prepare(call, &old.stack).await?;
        prepared.changes.ok_or_else(|| invalid(NO_UPDATES))?;
        let mut stack = Stack {
            role_arn: prepared.role_arn,
            updated_ms: Some(call.host.now_ms()),
            operation: Operation {
                on_failure: on_failure_override(
                    input.disable_rollback,
                    input.deployment_config.as_ref(),
                ),
                retains_except_on_create: input.retain_except_on_create == Some(true),
                ..call.operation(&old.stack, token)
            },
            ..old.stack.clone()
        };
        let status = set_deployment(&mut stack, prepared.deployment);
        call.start(&old, stack, status, &prepared.texts).await?;
    }
    Ok(UpdateStackOutput {
        stack_id: Some(old.stack.id.arn()),
    })
}

#[boxed]
pub(crate) async fn delete(call: &Call<'_>, input: &DeleteStackInput) -> Result<(), Failure> {
    let Some(old) = call
        .find(&input.stack_name, &[role_key(input.role_arn.as_deref())])
        .await?
    else {
        return Ok(());
    };
    let (mut stack, name) = (old.stack.clone(), &old.stack.id.name);
    if matches!(
        stack.status,
        Status::DeleteInProgress | Status::DeleteComplete
    ) {
        return Ok(());
    }
    if stack.is_protected || is_root_protected(call, &stack).await? {
        return Err(invalid(format!(
            "Stack [{name}] cannot be deleted while TerminationProtection is enabled"
        )));
    }
    let operation = Operation {
        skipped: logical_ids(input.retain_resources.as_deref())?,
        is_forced: input.deletion_mode == Some(DeletionMode::ForceDeleteStack),
        ..call.operation(&stack, input.client_request_token.as_deref())
    };
    if !operation.skipped.is_empty() && stack.status != Status::DeleteFailed {
        return Err(invalid(
            "When you delete a stack, specify which resources to retain only when the stack is in the DELETE_FAILED state.",
        ));
    }
    call.use_role(&mut stack, input.role_arn.as_deref()).await?;
    if stack.status == Status::CreateInProgress {
        let running = &mut stack.operation;
        (running.is_cancelled, running.on_failure, running.requester) =
            (true, Some(OnFailure::Delete), operation.requester);
        return call.save_stack(&old, &stack, &[], Vec::new()).await;
    }
    if stack.is_busy() {
        return Err(invalid(format!(
            "Stack [{name}] cannot be deleted while in status {}",
            stack.status
        )));
    }
    (stack.operation, stack.deleted_ms) = (operation, Some(call.host.now_ms()));
    match call.store.export_writes(&old.stack, &stack).await {
        Ok(_) => {
            call.start(&old, stack, Status::DeleteInProgress, &[])
                .await?
        }
        Err(failure) if is_ambiguous(&failure) => return Err(failure),
        // AWS accepts the request, and reports an export that is in use in the stack's status reason.
        Err(in_use) => {
            let mut stack = old.stack.clone();
            let started = stack.set_status(Status::DeleteInProgress, USER_INITIATED);
            let cancelled = stack.set_status(
                old.stack.status,
                Some(&format!("Delete canceled. {}", reason(in_use))),
            );
            call.save_stack(&old, &stack, &[], vec![started, cancelled])
                .await?;
        }
    }
    call.wait_briefly(&old.stack.id).await;
    Ok(())
}

/// Whether the root stack's termination protection blocks this deletion. It covers nested stacks, unless their parent
/// deletes them.
async fn is_root_protected(call: &Call<'_>, stack: &Stack) -> Result<bool, Failure> {
    let (Some(nesting), None) = (&stack.nesting, &call.nesting) else {
        return Ok(false);
    };
    let root = call.store.reload(&nesting.root).await?;
    Ok(root.is_some_and(|root| root.stack.is_protected))
}

fn logical_ids(ids: Option<&[String]>) -> Result<std::collections::BTreeSet<String>, Failure> {
    let ids = ids.unwrap_or_default();
    let is_valid = |id: &String| {
        id.len() <= NAME_LEN_MAX && id.bytes().all(|byte| byte.is_ascii_alphanumeric())
    };
    if ids.len() > RESOURCES_MAX || !ids.iter().all(is_valid) {
        return Err(invalid(format!(
            "Specify at most {RESOURCES_MAX} valid logical IDs."
        )));
    }
    Ok(ids.iter().cloned().collect())
}

fn check_status(call: &Call<'_>, stack: &Stack, allowed: &[Status]) -> Result<(), Failure> {
    if allowed.contains(&stack.status) {
        return Ok(());
    }
    Err(invalid(format!(
        "{} cannot be called from current stack status",
        call.action
    )))
}

#[boxed]
pub(super) async fn cancel_update(
    call: &Call<'_>,
    input: &CancelUpdateStackInput,
) -> Result<(), Failure> {
    let old = call.require(&input.stack_name, &[]).await?;
    let mut stack = old.stack.clone();
    if stack.operation.is_cancelled && input.client_request_token.is_some() {
        return Ok(());
    }
    check_status(call, &stack, &[Status::UpdateInProgress])?;
    stack.operation.is_cancelled = true;
    call.save_stack(&old, &stack, &[], Vec::new()).await
}

#[boxed]
pub(super) async fn continue_rollback(
    call: &Call<'_>,
    input: &ContinueUpdateRollbackInput,
) -> Result<ContinueUpdateRollbackOutput, Failure> {
    let (role_arn, token) = (
        input.role_arn.as_deref(),
        input.client_request_token.as_deref(),
    );
    let old = call
        .require(&input.stack_name, &[role_key(role_arn)])
        .await?;
    let mut stack = old.stack.clone();
    if !call.is_retry(&stack, token)? {
        check_status(call, &stack, &[Status::UpdateRollbackFailed])?;
        call.use_role(&mut stack, role_arn).await?;
        stack.operation = Operation {
            skipped: logical_ids(input.resources_to_skip.as_deref())?,
            retains_except_on_create: stack.operation.retains_except_on_create,
            ..call.operation(&stack, token)
        };
        call.start(&old, stack, Status::UpdateRollbackInProgress, &[])
            .await?;
    }
    Ok(ContinueUpdateRollbackOutput {})
}

#[boxed]
pub(super) async fn roll_back(
    call: &Call<'_>,
    input: &RollbackStackInput,
) -> Result<RollbackStackOutput, Failure> {
    let (role_arn, token) = (
        input.role_arn.as_deref(),
        input.client_request_token.as_deref(),
    );
    let old = call
        .require(&input.stack_name, &[role_key(role_arn)])
        .await?;
    let mut stack = old.stack.clone();
    if !call.is_retry(&stack, token)? {
        check_status(call, &stack, &[Status::CreateFailed, Status::UpdateFailed])?;
        call.use_role(&mut stack, role_arn).await?;
        stack.operation = Operation {
            retains_except_on_create: input.retain_except_on_create == Some(true),
            ..call.operation(&stack, token)
        };
        let status = if stack.previous.is_some() {
            Status::UpdateRollbackInProgress
        } else {
            Status::RollbackInProgress
        };
        call.start(&old, stack, status, &[]).await?;
    }
    Ok(RollbackStackOutput {
        stack_id: Some(old.stack.id.arn()),
    })
}

#[boxed]
pub(super) async fn set_protection(
    call: &Call<'_>,
    input: &UpdateTerminationProtectionInput,
) -> Result<UpdateTerminationProtectionOutput, Failure> {
    let old = call.require(&input.stack_name, &[]).await?;
    if old.stack.deleted_ms.is_some() {
        check_status(call, &old.stack, &[Status::DeleteFailed])?;
    }
    let stack = Stack {
        is_protected: input.enable_termination_protection,
        ..old.stack.clone()
    };
    call.save_stack(&old, &stack, &[], Vec::new()).await?;
    Ok(UpdateTerminationProtectionOutput {
        stack_id: Some(stack.id.arn()),
    })
}
