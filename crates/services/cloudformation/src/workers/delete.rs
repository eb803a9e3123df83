//! Deletes resources in reverse order of their dependencies.
//!
//! A rollback deletes only instances that were created after the stack's last successful deployment.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use levada_host::Failure;
use levada_host::stacks::{Optional as _, invalid};
use levada_types::boxed;

use super::context::{CONCURRENT_STEPS_MAX, Phase, failure_summary};
use super::policies;
use super::step::Step;
use crate::errors::{reason, retry};
use crate::graph::{Dependencies, Schedule};
use crate::model::{Instance, Retention};
use crate::plan::definition::replacing_changes;
use crate::registry::is_custom;
use crate::shapes::{Action, ResourceStatus as Status, StackStatus};

#[boxed]
pub(super) async fn run(phase: &Phase<'_>) -> Result<(), Failure> {
    let (obsolete, survivors) = partition(phase).await?;
    let mut graph: Dependencies = obsolete
        .iter()
        .map(|instance| (instance.token.clone(), BTreeSet::new()))
        .collect();
    for instance in &obsolete {
        for dependency in &instance.dependencies {
            if let Some(dependents) = graph.get_mut(dependency) {
                dependents.insert(instance.token.clone());
            }
        }
    }
    let by_token: BTreeMap<_, _> = obsolete
        .iter()
        .map(|instance| (instance.token.as_str(), instance))
        .collect();
    let (mut schedule, mut steps, mut failed) = (
        Schedule::new(&graph),
        FuturesUnordered::new(),
        Vec::<String>::new(),
    );
    loop {
        while steps.len() < CONCURRENT_STEPS_MAX {
            // Instances from different templates can form a cycle.
            let is_stuck = steps.is_empty() && failed.is_empty();
            let Some(token) = schedule.pop_ready().or_else(|| {
                if is_stuck {
                    schedule.pop_blocked()
                } else {
                    None
                }
            }) else {
                break;
            };
            let instance = by_token[token];
            let is_in_use = survivors
                .iter()
                .any(|survivor| is_same_resource(phase, survivor, instance));
            steps.push(remove(
                phase,
                instance.clone(),
                is_in_use || is_retained(phase, instance),
                &survivors,
            ));
        }
        let Some(instance) = steps.next().await.transpose()? else {
            break;
        };
        let has_failed = instance.status == Status::DeleteFailed;
        if !has_failed || !is_teardown(phase) {
            schedule.finish(&instance.token);
        }
        failed.extend(has_failed.then_some(instance.logical_id));
    }
    if failed.is_empty() {
        return Ok(());
    }
    Err(invalid(failure_summary(
        "delete",
        failed.iter().map(String::as_str).collect(),
    )))
}

/// Whether the phase deletes all resources. In other phases, as on AWS, a resource that cannot be deleted is only
/// removed from the stack.
fn is_teardown(phase: &Phase<'_>) -> bool {
    matches!(
        phase.stack.status,
        StackStatus::DeleteInProgress | StackStatus::RollbackInProgress
    )
}

/// The instances to delete, and those that remain.
async fn partition(phase: &Phase<'_>) -> Result<(Vec<Instance>, Vec<Instance>), Failure> {
    let stack = phase.stack;
    let mut instances = phase.store.instances(&stack.id).await?;
    instances.retain(|instance| {
        !matches!(
            instance.status,
            Status::DeleteComplete | Status::DeleteSkipped
        )
    });
    Ok(match stack.status {
        StackStatus::DeleteInProgress => (instances, Vec::new()),
        StackStatus::UpdateCompleteCleanupInProgress => {
            let scope = phase.scope(&stack.deployment).await?;
            instances.into_iter().partition(|instance| {
                let resource = scope.template.resources.get(&instance.logical_id);
                instance.is_replaced
                    || resource.is_none_or(|resource| {
                        scope.is_enabled(resource.condition.as_deref()) == Ok(false)
                    })
            })
        }
        _ => instances
            .into_iter()
            .partition(|instance| instance.operation > stack.committed),
    })
}

fn is_retained(phase: &Phase<'_>, instance: &Instance) -> bool {
    let (stack, definition) = (phase.stack, &instance.definition);
    let is_rollback = instance.operation > stack.committed
        && stack.operation.action != Action::DeleteStack.name();
    if stack.status == StackStatus::DeleteInProgress
        && stack.operation.skipped.contains(&instance.logical_id)
    {
        true
    } else if is_rollback {
        definition.deletion_policy == Retention::Retain && !stack.operation.retains_except_on_create
    } else if instance.is_replaced && !is_teardown(phase) {
        definition.replace_policy != Retention::Delete
    } else {
        definition.deletion_policy != Retention::Delete
    }
}

/// Whether two instances refer to one physical resource, as when a user deleted it and another logical ID recreated it.
fn is_same_resource(phase: &Phase<'_>, a: &Instance, b: &Instance) -> bool {
    let (Some(first), Some(second)) = (&a.physical, &b.physical) else {
        return false;
    };
    if a.type_name != b.type_name || is_custom(&a.type_name) || is_policy(phase, a) {
        return false;
    }
    let (a, b, schema) = (
        &a.definition,
        &b.definition,
        phase.registry.schema(&a.type_name),
    );
    match first.attribute("Arn") {
        "" => {
            first.id == second.id
                && replacing_changes(&schema, &a.properties, &b.properties).is_empty()
        }
        arn => arn == second.attribute("Arn"),
    }
}

fn is_policy(phase: &Phase<'_>, instance: &Instance) -> bool {
    !policies::targets(phase.registry, instance).is_empty()
}

/// Deletes or retains one resource, and returns the instance whose status records the outcome.
#[boxed]
pub(super) async fn remove(
    phase: &Phase<'_>,
    instance: Instance,
    is_retained: bool,
    survivors: &[Instance],
) -> Result<Instance, Failure> {
    let mut step = Step::new(phase, instance);
    if !step.instance.may_exist {
        step.set_status(Status::DeleteComplete, None);
    } else if is_retained {
        step.set_status(Status::DeleteSkipped, None);
    } else {
        step.set_status(Status::DeleteInProgress, None);
        step.save_instance().await?;
        match attempt(&mut step, survivors).await {
            Ok(()) => step.set_status(Status::DeleteComplete, None),
            Err(failure) if phase.stack.operation.is_forced => {
                step.set_status(Status::DeleteSkipped, Some(&reason(failure)))
            }
            Err(failure) => step.fail(Status::DeleteFailed, failure),
        }
    }
    step.release_name();
    if is_teardown(phase) {
        if step.instance.status != Status::DeleteFailed {
            step.instance.definition.properties.take();
        }
        step.save_instance().await?;
    } else {
        step.remove_instance().await?;
    }
    Ok(step.instance)
}

async fn attempt(step: &mut Step<'_>, survivors: &[Instance]) -> Result<(), Failure> {
    let handler = step.handler(&step.instance.definition.properties)?;
    step.unlock = retry(&|| step.lock_name()).await?;
    if step.instance.physical.is_none() {
        step.instance.physical = retry(&|| step.find(&*handler)).await?;
    }
    let (Some(physical), cx) = (&step.instance.physical, step.context()) else {
        return Ok(());
    };
    if is_policy(step.phase, &step.instance) {
        return policies::delete(step, survivors).await;
    }
    retry(&|| handler.delete(&cx, physical))
        .await
        .optional()
        .map(drop)
}
