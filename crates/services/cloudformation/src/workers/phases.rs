//! The state machine of a stack. Each `*_IN_PROGRESS` status is a phase that can be repeated after a crash.

use std::convert::Infallible;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

use levada_broker::RouteError;
use levada_host::stacks::invalid;
use levada_host::{Failure, Host};
use levada_types::boxed;

use super::context::Phase;
use super::journal::Journal;
use super::{apply, delete, nested};
use crate::errors::{is_ambiguous, reason};
use crate::model::{Event, Requester, Stack};
use crate::shapes::{ExecutionStatus, OnFailure, Output, StackStatus as Status};
use crate::state::State;
use crate::store::stacks::Lease;
use crate::store::table::Store;

const CANCELLATION_POLL_INTERVAL: Duration = Duration::from_secs(1);
const CANCELLED: &str = "User Initiated";

/// The outputs of a phase that deploys a template, or the reason why a phase failed.
type Outcome = Result<Vec<Output>, String>;

/// Runs phases until the operation has finished.
#[boxed]
pub(super) async fn run(
    host: &Host,
    state: &State,
    journal: &Journal,
    lease: &Lease,
) -> Result<(), Failure> {
    let store = Store::new(host);
    let stored = store.reload(&lease.stack).await?.map(|stored| stored.stack);
    let Some(mut stack) =
        stored.filter(|stack| stack.is_busy() && stack.operation.number == lease.operation)
    else {
        return Ok(());
    };
    let mut has_failed = false;
    while stack.is_busy() {
        let outcome = match execute(host, state, journal, &stack).await {
            Err(failure) if is_ambiguous(&failure) => return Err(failure),
            result => result.map_err(reason),
        };
        has_failed |= outcome.is_err();
        stack = complete(host, journal, lease, outcome).await?;
    }
    let has_failed = has_failed || stack.status.name().contains("ROLLBACK");
    let counter = if has_failed {
        &state.metrics.failed
    } else {
        &state.metrics.succeeded
    };
    counter.fetch_add(1, Ordering::Relaxed);
    if stack.is_deleted() {
        store.purge_deleted(&stack.id.owner()).await?;
    }
    Ok(())
}

/// Executes one phase. A client error fails the phase. Any other error interrupts the operation.
#[boxed]
async fn execute(
    host: &Host,
    state: &State,
    journal: &Journal,
    stack: &Stack,
) -> Result<Vec<Output>, Failure> {
    host.broker().catch_up_catalog().await?;
    let requester = &stack.operation.requester;
    let phase = Phase {
        host,
        store: &Store::new(host),
        registry: &state.registry,
        state,
        journal,
        stack,
        requester: requester
            .assume(host, &stack.id, stack.role_arn.as_deref())
            .await?,
        inspector: Requester {
            is_node: true,
            ..requester.clone()
        },
        cancellation: OnceLock::new(),
    };
    match (stack.status, &stack.previous) {
        _ if phase.is_deploying() => tokio::select! {
            biased;
            never = watch_cancellation(&phase) => match never {},
            result = apply::run(&phase, &stack.deployment) => result,
        },
        (Status::UpdateRollbackInProgress, Some(previous)) => apply::run(&phase, previous).await,
        (Status::UpdateRollbackInProgress, None) => {
            Err(invalid("The stack has no previous template."))
        }
        (Status::UpdateCompleteCleanupInProgress, _) => {
            let deleted = delete::run(&phase).await;
            match nested::commit_all(&phase).await {
                Err(failure) if deleted.is_ok() || is_ambiguous(&failure) => Err(failure),
                _ => deleted.map(|()| Vec::new()),
            }
        }
        _ => delete::run(&phase).await.map(|()| Vec::new()),
    }
}

async fn watch_cancellation(phase: &Phase<'_>) -> Infallible {
    let mut is_cancelled = phase.stack.operation.is_cancelled;
    loop {
        if is_cancelled {
            phase.cancellation.get_or_init(|| CANCELLED);
        } else if phase
            .stack
            .operation
            .deadline_ms
            .is_some_and(|deadline| deadline <= phase.host.now_ms())
        {
            phase
                .cancellation
                .get_or_init(|| "Stack creation time exceeded the specified timeout. ");
        }
        tokio::time::sleep(CANCELLATION_POLL_INTERVAL).await;
        if let Ok(Some(stored)) = phase.store.reload(&phase.stack.id).await {
            is_cancelled = stored.stack.operation.is_cancelled;
        }
    }
}

/// Stores the outcome of a phase.
#[boxed]
async fn complete(
    host: &Host,
    journal: &Journal,
    lease: &Lease,
    mut outcome: Outcome,
) -> Result<Stack, Failure> {
    let store = Store::new(host);
    for _ in 0..levada_host::limits::CHANGE_ATTEMPTS_MAX {
        let stored = store
            .reload(&lease.stack)
            .await?
            .ok_or(RouteError::Unavailable)?;
        let mut stack = stored.stack.clone();
        let event = advance(&mut stack, outcome.clone(), host.now_ms());
        match store.writes(&stored, &stack, &[]).await {
            Ok(writes) => {
                if journal.append(writes, vec![event]).await? {
                    return Ok(stack);
                }
            }
            Err(failure) if is_ambiguous(&failure) => return Err(failure),
            Err(export_conflict) => outcome = Err(reason(export_conflict)),
        }
    }
    Err(RouteError::Overloaded.into())
}

fn advance(stack: &mut Stack, mut outcome: Outcome, now_ms: u64) -> Event {
    if matches!(
        stack.status,
        Status::CreateInProgress | Status::UpdateInProgress
    ) {
        if stack.operation.is_cancelled {
            outcome = Err(CANCELLED.to_owned());
        }
        if let Ok(outputs) = &outcome {
            stack.outputs.clone_from(outputs);
            if stack.operation.is_provisional {
                stack.operation.requester = Requester::default();
                let warning = stack.deployment.warning.clone();
                return stack.set_status(Status::UpdateComplete, warning.as_deref());
            }
            stack.committed = stack.operation.number;
        }
        for change_set in &mut stack.change_sets {
            change_set.status = if outcome.is_ok() {
                ExecutionStatus::ExecuteComplete
            } else {
                ExecutionStatus::ExecuteFailed
            };
        }
    }
    // A provisional update has replaced the outputs.
    if let (Status::UpdateRollbackInProgress, Some(_), Ok(outputs)) =
        (stack.status, &stack.nesting, &outcome)
    {
        stack.outputs.clone_from(outputs);
    }
    let status = next_status(stack.status, outcome.is_ok(), stack.operation.on_failure);
    let mut reason = outcome.err();
    match status {
        Status::CreateComplete | Status::UpdateComplete => {
            stack.previous = None;
            reason = reason.or_else(|| stack.deployment.warning.clone());
        }
        Status::UpdateRollbackComplete => {
            if let Some(previous) = stack.previous.take() {
                stack.deployment = previous;
            }
        }
        Status::DeleteInProgress => stack.deleted_ms = Some(now_ms),
        Status::DeleteComplete => stack.change_sets.clear(),
        _ => {}
    }
    let event = stack.set_status(status, reason.as_deref());
    if !stack.is_busy() {
        stack.operation.requester = Requester::default();
    }
    event
}

fn next_status(status: Status, has_succeeded: bool, on_failure: Option<OnFailure>) -> Status {
    match (status, has_succeeded, on_failure) {
        (Status::CreateInProgress, true, _) => Status::CreateComplete,
        (Status::CreateInProgress, false, Some(OnFailure::DoNothing)) => Status::CreateFailed,
        (Status::CreateInProgress, false, Some(OnFailure::Delete)) => Status::DeleteInProgress,
        (Status::CreateInProgress, false, _) => Status::RollbackInProgress,
        (Status::RollbackInProgress, true, _) => Status::RollbackComplete,
        (Status::RollbackInProgress, false, _) => Status::RollbackFailed,
        (Status::UpdateInProgress, true, _) => Status::UpdateCompleteCleanupInProgress,
        (Status::UpdateInProgress, false, Some(OnFailure::DoNothing)) => Status::UpdateFailed,
        (Status::UpdateInProgress, false, _) => Status::UpdateRollbackInProgress,
        (Status::UpdateCompleteCleanupInProgress, ..) => Status::UpdateComplete,
        (Status::UpdateRollbackInProgress, true, _) => {
            Status::UpdateRollbackCompleteCleanupInProgress
        }
        (Status::UpdateRollbackInProgress, false, _) => Status::UpdateRollbackFailed,
        (Status::UpdateRollbackCompleteCleanupInProgress, ..) => Status::UpdateRollbackComplete,
        (_, true, _) => Status::DeleteComplete,
        (_, false, _) => Status::DeleteFailed,
    }
}
