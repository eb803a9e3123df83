//! Nested stacks. A child is an ordinary stack whose operations its parent starts and waits for.
//!
//! A child's update is provisional: it deletes nothing. The parent's cleanup commits it, and the parent's rollback reverts it,
//! so a failure anywhere in the tree leaves every replaced or removed resource intact.

use std::collections::BTreeMap;
use std::time::Duration;

use http::header::{CONTENT_TYPE, USER_AGENT};
use levada_host::stacks::{Handler, Physical, StackContext, invalid};
use levada_host::{Caller, Failure, Pending};
use levada_types::boxed;
use levada_wire::{AwsError, Protocol};
use serde_json::Value;

use super::context::Phase;
use crate::actions::call::Call;
use crate::actions::operations::NO_UPDATES;
use crate::errors::{is_ambiguous, retry};
use crate::limits::{NESTED_STACKS_MAX, STACK_DEPTH_MAX, STACK_NAME_LEN_MAX};
use crate::model::{Nesting, STACK_TYPE, Stack};
use crate::plan::nested::{OUTPUT_PREFIX, StackProperties};
use crate::session::{SERVICE_PRINCIPAL, StackSession};
use crate::shapes::{
    Action, CreateStackInput, DeleteStackInput, DeletionMode, OnFailure, Parameter, Request,
    StackStatus as Status, Tag, UpdateStackInput,
};
use crate::store::stacks::StoredStack;
use crate::store::table::{RowGroup, encode};

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);

pub(super) struct NestedStack<'a> {
    phase: &'a Phase<'a>,
    properties: StackProperties,
}

impl<'a> NestedStack<'a> {
    pub(super) fn new(phase: &'a Phase<'a>, properties: &Value) -> Result<Self, Failure> {
        let properties = StackProperties::parse(properties).map_err(invalid)?;
        Ok(Self { phase, properties })
    }

    /// The request for the child stack. Its client token identifies the parent's operation, so a step that is repeated
    /// after a crash starts nothing new.
    fn input(&self, stack_name: String) -> CreateStackInput {
        let (parent, properties) = (self.phase.stack, &self.properties);
        let parameters = properties.parameters.iter().map(|(key, value)| Parameter {
            parameter_key: Some(key.clone()),
            parameter_value: Some(value.clone()),
            ..Parameter::default()
        });
        let tags = properties.tags.0.clone().into_iter();
        let topics = properties.notification_arns.as_ref();
        CreateStackInput {
            stack_name,
            template_url: Some(properties.template_url.clone()),
            parameters: Some(parameters.collect()),
            tags: Some(tags.map(|(key, value)| Tag { key, value }).collect()),
            notification_arns: Some(
                topics
                    .unwrap_or(&parent.deployment.notification_arns)
                    .clone(),
            ),
            timeout_in_minutes: properties.timeout_in_minutes,
            capabilities: Some(parent.deployment.capabilities.clone()),
            disable_rollback: Some(parent.operation.on_failure == Some(OnFailure::DoNothing)),
            retain_except_on_create: Some(parent.operation.retains_except_on_create),
            client_request_token: Some(self.phase.lease_key()),
            ..CreateStackInput::default()
        }
    }

    async fn update(&self, arn: &str) -> Result<Stack, Failure> {
        let (before, input) = (wait(self.phase, arn).await?, self.input(arn.to_owned()));
        let request = Request::UpdateStack(UpdateStackInput {
            stack_name: input.stack_name,
            template_url: input.template_url,
            parameters: input.parameters,
            tags: input.tags,
            notification_arns: input.notification_arns,
            capabilities: input.capabilities,
            disable_rollback: input.disable_rollback,
            retain_except_on_create: input.retain_except_on_create,
            client_request_token: input.client_request_token,
            ..UpdateStackInput::default()
        });
        match send(self.phase, request).await {
            Err(failure) if failure == invalid(NO_UPDATES) => Ok(before.stack),
            Err(failure) => Err(failure),
            Ok(()) => wait_for_status(self.phase, arn, Status::UpdateComplete, "updated").await,
        }
    }

    async fn roll_back(&self, arn: &str) -> Result<Stack, Failure> {
        let child = wait(self.phase, arn).await?;
        if child.stack.previous.is_none() || child.stack.deleted_ms.is_some() {
            return Ok(child.stack);
        }
        resume(self.phase, &child, Status::UpdateRollbackInProgress).await?;
        wait_for_status(
            self.phase,
            arn,
            Status::UpdateRollbackComplete,
            "rolled back",
        )
        .await
    }
}

impl Handler for NestedStack<'_> {
    fn find<'a>(&'a self, cx: &'a StackContext<'a>) -> Pending<'a, Option<Physical>> {
        Box::pin(async move {
            let child = find(self.phase, &cx.name(None, STACK_NAME_LEN_MAX)).await?;
            Ok(child.map(|child| physical(child.stack)))
        })
    }

    fn create<'a>(&'a self, cx: &'a StackContext<'a>) -> Pending<'a, Physical> {
        Box::pin(async move {
            if self.phase.stack.depth() >= STACK_DEPTH_MAX {
                return Err(invalid(format!(
                    "Stacks can be nested at most {STACK_DEPTH_MAX} levels deep."
                )));
            }
            let name = cx.name(None, STACK_NAME_LEN_MAX);
            count_nested_stack(self.phase, &name).await?;
            send(self.phase, Request::CreateStack(self.input(name.clone()))).await?;
            self.find(cx).await?.ok_or_else(|| child_not_found(&name))
        })
    }

    fn configure<'a>(
        &'a self,
        _: &'a StackContext<'a>,
        child: Physical,
        old: Option<&'a Value>,
    ) -> Pending<'a, Physical> {
        Box::pin(async move {
            Ok(physical(match old {
                None => {
                    wait_for_status(self.phase, &child.id, Status::CreateComplete, "created")
                        .await?
                }
                Some(_) if self.phase.is_deploying() => self.update(&child.id).await?,
                Some(_) => self.roll_back(&child.id).await?,
            }))
        })
    }

    fn delete<'a>(&'a self, _: &'a StackContext<'a>, child: &'a Physical) -> Pending<'a, ()> {
        Box::pin(async move {
            let input = DeleteStackInput {
                stack_name: child.id.clone(),
                deletion_mode: self
                    .phase
                    .stack
                    .operation
                    .is_forced
                    .then_some(DeletionMode::ForceDeleteStack),
                ..DeleteStackInput::default()
            };
            send(self.phase, Request::DeleteStack(input)).await?;
            match wait_for_status(self.phase, &child.id, Status::DeleteComplete, "deleted").await {
                Err(failure) if failure != child_not_found(&child.id) => Err(failure),
                _ => Ok(()),
            }
        })
    }
}

/// Lets each child delete the resources that its provisional update replaced or removed.
#[boxed]
pub(super) async fn commit_all(phase: &Phase<'_>) -> Result<(), Failure> {
    let mut children = phase.store.instances(&phase.stack.id).await?;
    children.retain(|instance| instance.type_name == STACK_TYPE);
    let mut result = Ok(());
    for child in children.into_iter().filter_map(|child| child.physical) {
        match retry(&|| commit(phase, &child.id)).await {
            Err(failure) if is_ambiguous(&failure) => return Err(failure),
            committed => result = result.and(committed),
        }
    }
    result
}

#[boxed]
async fn commit(phase: &Phase<'_>, arn: &str) -> Result<(), Failure> {
    let child = wait(phase, arn).await?;
    if child.stack.status == Status::UpdateComplete && child.stack.previous.is_some() {
        resume(phase, &child, Status::UpdateCompleteCleanupInProgress).await?;
        wait(phase, arn).await?;
    }
    Ok(())
}

/// Starts the cleanup or the rollback of a child's update.
#[boxed]
async fn resume(phase: &Phase<'_>, child: &StoredStack, status: Status) -> Result<(), Failure> {
    let caller = caller(phase).await?;
    let call = Call::new(phase.host, &caller, phase.state, Action::UpdateStack);
    let mut stack = child.stack.clone();
    stack.operation = call.operation(&stack, None);
    stack.operation.retains_except_on_create = phase.stack.operation.retains_except_on_create;
    if status == Status::UpdateCompleteCleanupInProgress {
        stack.committed = stack.operation.number;
    }
    call.start(child, stack, status, &[]).await
}

async fn caller(phase: &Phase<'_>) -> Result<Caller, Failure> {
    StackSession::new(phase.host, &phase.stack.id, &phase.requester)
        .caller()
        .await
}

#[boxed]
async fn send(phase: &Phase<'_>, request: Request) -> Result<(), Failure> {
    let (parent, caller) = (phase.stack, caller(phase).await?);
    let mut call = Call::new(phase.host, &caller, phase.state, request.action());
    call.nesting = Some(Nesting {
        parent: parent.id.clone(),
        root: parent
            .nesting
            .as_ref()
            .map_or(&parent.id, |nesting| &nesting.root)
            .clone(),
        depth: parent.depth() + 1,
    });
    call.origin = Some(origin(phase));
    // The audit record omits the parameters, which can be secret.
    let (name, url) = match &request {
        Request::CreateStack(input) => (&input.stack_name, input.template_url.as_ref()),
        Request::UpdateStack(input) => (&input.stack_name, input.template_url.as_ref()),
        Request::DeleteStack(input) => (&input.stack_name, None),
        _ => return Err(AwsError::internal_failure().into()),
    };
    let members = [("StackName", name)]
        .into_iter()
        .chain(url.map(|url| ("TemplateURL", url)));
    let audited = http::Request::post("/")
        .header(CONTENT_TYPE, Protocol::Json11.content_type())
        .header(USER_AGENT, SERVICE_PRINCIPAL)
        .header(
            "x-amz-target",
            format!("CloudFormation.{}", request.action()),
        )
        .body(encode(&BTreeMap::from_iter(members)))
        .map_err(|_| AwsError::internal_failure())?;
    let execution = Box::pin(async {
        let response = crate::actions::execute(&call, &request).await?;
        Ok(response.encode(Protocol::Json11, ""))
    });
    phase
        .host
        .audited(&caller, audited, execution)
        .await
        .map(drop)
}

/// The lease key of the top-level operation that this nested operation belongs to.
fn origin(phase: &Phase<'_>) -> String {
    let origin = phase.stack.operation.origin.clone();
    origin.unwrap_or_else(|| phase.lease_key())
}

/// Counts a new child toward the limit of the client's operation. A child that is rolled back still counts.
#[boxed]
async fn count_nested_stack(phase: &Phase<'_>, name: &str) -> Result<(), Failure> {
    let group = RowGroup::children(&origin(phase));
    phase.store.commit(&[group.put(name, &true)]).await?;
    if phase.store.all(&group).await?.len() > NESTED_STACKS_MAX {
        return Err(invalid(format!(
            "One operation can create at most {NESTED_STACKS_MAX} nested stacks, on all levels together."
        )));
    }
    Ok(())
}

#[boxed]
async fn find(phase: &Phase<'_>, name_or_arn: &str) -> Result<Option<StoredStack>, Failure> {
    phase.store.find(&phase.stack.id.owner(), name_or_arn).await
}

/// Waits for a child's operation, and passes the parent's cancellation on to it.
#[boxed]
async fn wait(phase: &Phase<'_>, arn: &str) -> Result<StoredStack, Failure> {
    let mut interval = POLL_INTERVAL_MIN;
    loop {
        let child = retry(&|| find(phase, arn))
            .await?
            .ok_or_else(|| child_not_found(arn))?;
        let mut stack = child.stack.clone();
        if !stack.is_busy() {
            return Ok(child);
        }
        let is_own = stack.operation.client_token == Some(phase.lease_key());
        // After a crash, the parent can start its rollback without having waited for the child.
        let is_abandoned = phase.cancellation.get().is_some() || !phase.is_deploying();
        if is_own && is_abandoned && !stack.operation.is_cancelled {
            stack.operation.is_cancelled = true;
            let owner = stack.id.owner();
            let call = Call::new(phase.host, &owner, phase.state, Action::CancelUpdateStack);
            // The next iteration retries.
            let _ = call.save_stack(&child, &stack, &[], Vec::new()).await;
        }
        tokio::time::sleep(interval).await;
        interval = POLL_INTERVAL_MAX.min(2 * interval);
    }
}

/// Waits for a child's operation, and reports its errors unless it ends in `status`.
#[boxed]
async fn wait_for_status(
    phase: &Phase<'_>,
    arn: &str,
    status: Status,
    verb: &str,
) -> Result<Stack, Failure> {
    let child = wait(phase, arn).await?.stack;
    if child.status == status {
        return Ok(child);
    }
    let mut reasons = phase.store.failure_reasons(&child).await?.into_iter();
    // Without a client token, omit the reason: it could come from the events of an earlier operation.
    let first = reasons
        .next()
        .filter(|_| child.operation.client_token.is_some());
    let reason = first.or(child.reason).unwrap_or_default();
    Err(invalid(format!(
        "Embedded stack {arn} was not successfully {verb}: {reason}"
    )))
}

fn child_not_found(name: &str) -> Failure {
    invalid(format!("Stack [{name}] does not exist"))
}

fn physical(child: Stack) -> Physical {
    let outputs = child.outputs.into_iter().filter_map(|output| {
        Some((
            format!("{OUTPUT_PREFIX}{}", output.output_key?),
            output.output_value?.into(),
        ))
    });
    Physical {
        id: child.id.arn(),
        attributes: outputs.collect(),
    }
}
