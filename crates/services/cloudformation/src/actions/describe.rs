//! Describes stacks and their events, resources and exports.

use levada_host::Failure;
use levada_host::stacks::invalid;
use levada_types::{Timestamp, boxed};

use super::call::Call;
use crate::model::{Deployment, Event, Instance, Stack, current_instances};
use crate::shapes::{self as api, OnFailure, StackDriftStatus, StackResourceDriftStatus};
use crate::store::exports::Export;
use crate::store::table::{RowGroup, decode};

/// Replaces the value of a `NoEcho` parameter.
pub(super) const MASK: &str = "****";
const NOT_CHECKED: api::StackResourceDriftInformation = api::StackResourceDriftInformation {
    stack_resource_drift_status: StackResourceDriftStatus::NotChecked,
};

pub(super) fn non_empty<T>(items: Vec<T>) -> Option<Vec<T>> {
    (!items.is_empty()).then_some(items)
}

pub(super) fn parameters(deployment: &Deployment) -> Option<Vec<api::Parameter>> {
    let parameters = deployment.parameters.iter().map(|(name, parameter)| {
        let show = |value: &str| {
            if parameter.is_secret {
                MASK.to_owned()
            } else {
                value.to_owned()
            }
        };
        api::Parameter {
            parameter_key: Some(name.clone()),
            parameter_value: Some(show(&parameter.value)),
            resolved_value: parameter.resolved.as_deref().map(show),
            use_previous_value: None,
        }
    });
    non_empty(parameters.collect())
}

pub(super) fn tags(deployment: &Deployment) -> Vec<api::Tag> {
    deployment
        .tags
        .clone()
        .into_iter()
        .map(|(key, value)| api::Tag { key, value })
        .collect()
}

fn describe(stack: Stack) -> api::Stack {
    api::Stack {
        enable_termination_protection: (!stack.is_deleted()).then_some(stack.is_protected),
        stack_id: Some(stack.id.arn()),
        parent_id: stack.nesting.as_ref().map(|nesting| nesting.parent.arn()),
        root_id: stack.nesting.as_ref().map(|nesting| nesting.root.arn()),
        stack_name: stack.id.name,
        parameters: parameters(&stack.deployment),
        tags: Some(tags(&stack.deployment)),
        change_set_id: stack.operation.change_set_arn,
        description: stack.deployment.description,
        creation_time: Timestamp::from_millis(stack.created_ms),
        deletion_time: stack.deleted_ms.map(Timestamp::from_millis),
        last_updated_time: stack.updated_ms.map(Timestamp::from_millis),
        rollback_configuration: Some(api::RollbackConfiguration::default()),
        stack_status: stack.status,
        stack_status_reason: stack.reason,
        disable_rollback: Some(stack.operation.on_failure == Some(OnFailure::DoNothing)),
        notification_arns: Some(stack.deployment.notification_arns),
        timeout_in_minutes: stack.timeout_minutes,
        capabilities: non_empty(stack.deployment.capabilities),
        outputs: non_empty(stack.outputs),
        role_arn: stack.role_arn,
        drift_information: Some(api::StackDriftInformation {
            stack_drift_status: StackDriftStatus::NotChecked,
        }),
    }
}

#[boxed]
pub(super) async fn stacks(
    call: &Call<'_>,
    input: &api::DescribeStacksInput,
) -> Result<api::DescribeStacksOutput, Failure> {
    let (stacks, next_token) = match &input.stack_name {
        Some(name) => (vec![call.require(name, &[]).await?.stack], None),
        None => {
            call.permit_account()?;
            call.store
                .list(call.caller, input.next_token.as_deref(), false)
                .await?
        }
    };
    Ok(api::DescribeStacksOutput {
        stacks: Some(stacks.into_iter().map(describe).collect()),
        next_token,
    })
}

#[boxed]
pub(super) async fn stack_summaries(
    call: &Call<'_>,
    input: &api::ListStacksInput,
) -> Result<api::ListStacksOutput, Failure> {
    call.permit_account()?;
    let filter = input.stack_status_filter.as_deref().unwrap_or_default();
    let is_included = |status| filter.is_empty() || filter.contains(&status);
    let (stacks, next_token) = call
        .store
        .list(
            call.caller,
            input.next_token.as_deref(),
            is_included(api::StackStatus::DeleteComplete),
        )
        .await?;
    let summaries = stacks
        .into_iter()
        .filter(|stack| is_included(stack.status))
        .map(describe)
        .map(|stack| api::StackSummary {
            stack_id: stack.stack_id,
            parent_id: stack.parent_id,
            root_id: stack.root_id,
            stack_name: stack.stack_name,
            template_description: stack.description,
            creation_time: stack.creation_time,
            last_updated_time: stack.last_updated_time,
            deletion_time: stack.deletion_time,
            stack_status: stack.stack_status,
            stack_status_reason: stack.stack_status_reason,
            drift_information: Some(api::StackDriftInformationSummary {
                stack_drift_status: StackDriftStatus::NotChecked,
            }),
        });
    Ok(api::ListStacksOutput {
        stack_summaries: Some(summaries.collect()),
        next_token,
    })
}

#[boxed]
pub(super) async fn policy(
    call: &Call<'_>,
    input: &api::GetStackPolicyInput,
) -> Result<api::GetStackPolicyOutput, Failure> {
    call.require(&input.stack_name, &[]).await?;
    Ok(api::GetStackPolicyOutput::default())
}

#[boxed]
pub(super) async fn events(
    call: &Call<'_>,
    input: &api::DescribeStackEventsInput,
) -> Result<api::DescribeStackEventsOutput, Failure> {
    let id = call.require(&input.stack_name, &[]).await?.stack.id;
    let (rows, next_token) = call
        .store
        .response_page(&RowGroup::events(&id), input.next_token.as_deref())
        .await?;
    let mut events = Vec::new();
    for (_, bytes) in rows {
        let event: Event = decode(&bytes)?;
        events.push(api::StackEvent {
            stack_id: id.arn(),
            stack_name: id.name.clone(),
            event_id: event.id,
            logical_resource_id: Some(event.logical_id),
            physical_resource_id: Some(event.physical_id),
            resource_type: Some(event.type_name),
            timestamp: Timestamp::from_millis(event.time_ms),
            resource_status: Some(event.status),
            resource_status_reason: event.reason,
            resource_properties: event.properties,
            client_request_token: event.client_token,
        });
    }
    Ok(api::DescribeStackEventsOutput {
        stack_events: Some(events),
        next_token,
    })
}

async fn stack_with_instances(
    call: &Call<'_>,
    name: &str,
) -> Result<(Stack, Vec<Instance>), Failure> {
    let stack = call.require(name, &[]).await?.stack;
    let instances = call.store.instances(&stack.id).await?;
    Ok((
        stack,
        current_instances(&instances)
            .into_values()
            .cloned()
            .collect(),
    ))
}

#[boxed]
pub(super) async fn resource(
    call: &Call<'_>,
    input: &api::DescribeStackResourceInput,
) -> Result<api::DescribeStackResourceOutput, Failure> {
    let (name, id) = (&input.stack_name, &input.logical_resource_id);
    let (stack, instances) = stack_with_instances(call, name).await?;
    let instance = instances
        .into_iter()
        .find(|instance| instance.logical_id == *id);
    let instance = instance
        .ok_or_else(|| invalid(format!("Resource {id} does not exist for stack {name}")))?;
    let metadata = &instance.definition.metadata;
    let detail = api::StackResourceDetail {
        stack_id: Some(stack.id.arn()),
        stack_name: Some(stack.id.name),
        metadata: Some(if metadata.is_null() {
            "{}".to_owned()
        } else {
            metadata.to_string()
        }),
        physical_resource_id: instance.physical_id(),
        logical_resource_id: instance.logical_id,
        resource_type: instance.type_name,
        last_updated_timestamp: Timestamp::from_millis(instance.updated_ms),
        resource_status: instance.status,
        resource_status_reason: instance.reason,
        drift_information: Some(NOT_CHECKED),
    };
    Ok(api::DescribeStackResourceOutput {
        stack_resource_detail: Some(detail),
    })
}

#[boxed]
pub(super) async fn resources(
    call: &Call<'_>,
    input: &api::DescribeStackResourcesInput,
) -> Result<api::DescribeStackResourcesOutput, Failure> {
    let name = match (&input.stack_name, &input.physical_resource_id) {
        (Some(name), None) => name.clone(),
        (None, Some(physical_id)) => containing_stack_name(call, physical_id).await?,
        _ => return Err(invalid("Specify either StackName or PhysicalResourceId.")),
    };
    let (stack, mut instances) = stack_with_instances(call, &name).await?;
    instances.retain(|instance| {
        input
            .logical_resource_id
            .as_ref()
            .is_none_or(|id| *id == instance.logical_id)
    });
    let resources = instances.into_iter().map(|instance| api::StackResource {
        stack_id: Some(stack.id.arn()),
        stack_name: Some(stack.id.name.clone()),
        physical_resource_id: instance.physical_id(),
        logical_resource_id: instance.logical_id,
        resource_type: instance.type_name,
        timestamp: Timestamp::from_millis(instance.updated_ms),
        resource_status: instance.status,
        resource_status_reason: instance.reason,
        drift_information: Some(NOT_CHECKED),
    });
    Ok(api::DescribeStackResourcesOutput {
        stack_resources: Some(resources.collect()),
    })
}

/// The name of the stack that contains a resource.
async fn containing_stack_name(call: &Call<'_>, physical_id: &str) -> Result<String, Failure> {
    call.permit_account()?;
    let mut after: Option<String> = None;
    loop {
        let (stacks, next) = call
            .store
            .list(call.caller, after.as_deref(), false)
            .await?;
        for stack in stacks {
            let instances = call.store.instances(&stack.id).await?;
            if instances.iter().any(|instance| {
                instance.is_usable() && instance.physical_id().as_deref() == Some(physical_id)
            }) {
                return Ok(stack.id.name);
            }
        }
        after =
            Some(next.ok_or_else(|| invalid(format!("Stack for {physical_id} does not exist")))?);
    }
}

#[boxed]
pub(super) async fn resource_summaries(
    call: &Call<'_>,
    input: &api::ListStackResourcesInput,
) -> Result<api::ListStackResourcesOutput, Failure> {
    let (_, instances) = stack_with_instances(call, &input.stack_name).await?;
    let summaries = instances
        .into_iter()
        .map(|instance| api::StackResourceSummary {
            physical_resource_id: instance.physical_id(),
            logical_resource_id: instance.logical_id,
            resource_type: instance.type_name,
            last_updated_timestamp: Timestamp::from_millis(instance.updated_ms),
            resource_status: instance.status,
            resource_status_reason: instance.reason,
            drift_information: Some(api::StackResourceDriftInformationSummary {
                stack_resource_drift_status: StackResourceDriftStatus::NotChecked,
            }),
        });
    Ok(api::ListStackResourcesOutput {
        stack_resource_summaries: Some(summaries.collect()),
    })
}

#[boxed]
pub(super) async fn exports(
    call: &Call<'_>,
    input: &api::ListExportsInput,
) -> Result<api::ListExportsOutput, Failure> {
    call.permit_account()?;
    let (rows, next_token) = call
        .store
        .response_page(&RowGroup::exports(call.caller), input.next_token.as_deref())
        .await?;
    let mut exports = Vec::new();
    for (name, bytes) in rows {
        let export: Export = decode(&bytes)?;
        exports.push(api::Export {
            exporting_stack_id: Some(export.stack.arn()),
            name: Some(name),
            value: Some(export.value),
        });
    }
    Ok(api::ListExportsOutput {
        exports: Some(exports),
        next_token,
    })
}

#[boxed]
pub(super) async fn imports(
    call: &Call<'_>,
    input: &api::ListImportsInput,
) -> Result<api::ListImportsOutput, Failure> {
    call.permit_account()?;
    let export = call.store.export(call.caller, &input.export_name).await?;
    let imports = export.and_then(|export| non_empty(Vec::from_iter(export.importers)));
    let imports = imports.ok_or_else(|| {
        invalid(format!(
            "Export '{}' is not imported by any stack.",
            input.export_name
        ))
    })?;
    Ok(api::ListImportsOutput {
        imports: Some(imports),
    })
}
