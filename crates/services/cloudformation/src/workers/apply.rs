//! Creates and updates resources until the stack matches a deployment. Replaced and removed resources are deleted later.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use levada_host::Failure;
use levada_host::stacks::invalid;
use levada_types::boxed;

use super::context::{CONCURRENT_STEPS_MAX, Phase, failure_summary};
use super::step::{Step, new_token};
use super::{create, delete, update};
use crate::errors::retry;
use crate::graph::Schedule;
use crate::model::{Definition, Deployment, Instance, Retention};
use crate::plan::definition::{checked_bytes, define, outputs, replacing_changes};
use crate::plan::validate::validate;
use crate::session::StackSession;
use crate::shapes::{OnFailure, Output, ResourceStatus as Status};
use crate::template::evaluate::{Deployed, Evaluator};
use crate::template::{dynamic, tree};

/// Maximum size of the resource properties in a stack event. Larger ones are omitted.
const EVENT_PROPERTIES_BYTES_MAX: usize = 1_024;
/// Maximum dynamic references per resource. AWS applies the same limit per template.
const DYNAMIC_REFERENCES_MAX: usize = 60;

/// The desired and the stored state of one logical ID.
struct Target<'a> {
    logical_id: &'a str,
    type_name: &'a str,
    definition: Result<Definition, String>,
    has_secrets: bool,
    dependencies: BTreeSet<String>,
    instances: Vec<Instance>,
}

#[boxed]
pub(super) async fn run(
    phase: &Phase<'_>,
    deployment: &Deployment,
) -> Result<Vec<Output>, Failure> {
    let scope = phase.scope(deployment).await?;
    let plan = || validate(&scope, phase.registry, &deployment.tags).graph;
    let graph = phase
        .host
        .expressions
        .run(phase.stack.id.account, plan)
        .await;
    let mut stored: BTreeMap<String, Vec<Instance>> = BTreeMap::new();
    for instance in phase.store.instances(&phase.stack.id).await? {
        stored
            .entry(instance.logical_id.clone())
            .or_default()
            .push(instance);
    }
    let (mut schedule, mut steps) = (Schedule::new(&graph), FuturesUnordered::new());
    let (mut deployed, mut tokens) = (Deployed::new(), BTreeMap::<String, String>::new());
    let mut failed: Vec<Instance> = Vec::new();
    loop {
        let will_roll_back = !failed.is_empty()
            && phase.is_deploying()
            && phase.stack.operation.on_failure != Some(OnFailure::DoNothing);
        let is_stopping = will_roll_back || phase.cancellation.get().is_some();
        while !is_stopping
            && steps.len() < CONCURRENT_STEPS_MAX
            && let Some(id) = schedule.pop_ready()
        {
            let (resource, mut evaluator) = (
                &scope.template.resources[id],
                Evaluator::new(&scope, &deployed),
            );
            let definition = define(
                &mut evaluator,
                resource,
                &phase.registry.schema(&resource.type_name),
                &deployment.tags,
            );
            let references = evaluator.references;
            let target = Target {
                logical_id: id,
                type_name: &resource.type_name,
                definition,
                has_secrets: references
                    .parameters
                    .iter()
                    .filter_map(|name| deployment.parameters.get(name))
                    .any(|parameter| parameter.is_secret)
                    || references
                        .resources
                        .iter()
                        .filter_map(|(id, _)| deployed.get(id))
                        .any(crate::responses::is_secret),
                dependencies: graph[id]
                    .iter()
                    .filter_map(|id| tokens.get(id).cloned())
                    .collect(),
                instances: stored.remove(id).unwrap_or_default(),
            };
            steps.push(converge(phase, target));
        }
        let Some(instance) = steps.next().await.transpose()? else {
            break;
        };
        if is_complete(&instance) {
            schedule.finish(&instance.logical_id);
            tokens.insert(instance.logical_id.clone(), instance.token);
            deployed.insert(instance.logical_id, instance.physical.unwrap_or_default());
        } else {
            failed.push(instance);
        }
    }
    if deployed.len() < graph.len() {
        let summary = |verb, is_update| {
            let instances = failed
                .iter()
                .filter(|instance| instance.is_usable() == is_update);
            failure_summary(
                verb,
                instances
                    .map(|instance| instance.logical_id.as_str())
                    .collect(),
            )
        };
        let cancellation = phase.cancellation.get().copied().unwrap_or_default();
        return Err(invalid(format!(
            "{cancellation}{}{}",
            summary("create", false),
            summary("update", true)
        )));
    }
    deployed
        .values_mut()
        .for_each(crate::responses::mask_secrets);
    outputs(&mut Evaluator::new(&scope, &deployed))
        .map_err(|error| invalid(format!("Outputs: {error}")))
}

fn is_complete(instance: &Instance) -> bool {
    matches!(
        instance.status,
        Status::CreateComplete | Status::UpdateComplete
    )
}

/// Deploys one logical ID, and returns the instance whose status records the outcome.
async fn converge(phase: &Phase<'_>, mut target: Target<'_>) -> Result<Instance, Failure> {
    let declared =
        target.definition.as_ref().ok().filter(|_| {
            !target.has_secrets && !phase.registry.schema(target.type_name).has_secrets
        });
    let event_properties = declared.map(|definition| definition.properties.to_string());
    let definition = resolve(phase, &target).await;
    let selected = select(phase, &target, definition.as_ref().ok())
        .map(|index| target.instances.remove(index));
    let instance = selected.clone().unwrap_or_else(|| Instance {
        token: new_token(),
        logical_id: target.logical_id.to_owned(),
        type_name: target.type_name.to_owned(),
        operation: phase.stack.operation.number,
        status: Status::CreateInProgress,
        definition: definition.clone().unwrap_or_default(),
        dependencies: target.dependencies.clone(),
        ..Instance::default()
    });
    let mut step = Step::new(phase, instance);
    step.event_properties =
        event_properties.filter(|text| text.len() <= EVENT_PROPERTIES_BYTES_MAX);
    let mut saved = selected;
    match definition {
        _ if phase.stack.operation.skipped.contains(target.logical_id) => step.set_status(
            Status::UpdateComplete,
            Some("Resource skipped during UpdateRollback"),
        ),
        Err(failure) if step.instance.is_usable() => step.fail(Status::UpdateFailed, failure),
        Err(failure) => step.fail(Status::CreateFailed, failure),
        Ok(definition) if step.instance.is_usable() => update::run(&mut step, definition).await,
        Ok(_) if step.instance.status == Status::CreateInProgress => {
            // An earlier operation without rollback may have left an incomplete resource that occupies the name.
            let incomplete: Vec<_> = target
                .instances
                .extract_if(.., |other| !other.is_usable())
                .collect();
            for other in incomplete {
                let is_retained = other.definition.deletion_policy == Retention::Retain;
                delete::remove(phase, other, is_retained, &[]).await?;
            }
            let replaced = target.instances.iter().find(|other| !other.is_replaced);
            create::run(
                &mut step,
                replaced.and_then(|other| other.physical.as_ref()),
            )
            .await?;
            saved = Some(step.instance.clone());
        }
        Ok(_) => {}
    }
    if is_complete(&step.instance) {
        (step.instance.dependencies, step.instance.is_replaced) = (target.dependencies, false);
        for mut other in target.instances {
            other.is_replaced = true;
            other.definition.replace_policy = step.instance.definition.replace_policy;
            step.writes.push(step.rows().put(&other.token, &other));
        }
    }
    if !step.writes.is_empty() || saved.as_ref() != Some(&step.instance) {
        step.save_instance().await?;
    }
    Ok(step.instance)
}

/// The index of the instance to continue with, or `None` to create one.
fn select(
    phase: &Phase<'_>,
    target: &Target<'_>,
    definition: Option<&Definition>,
) -> Option<usize> {
    let (stack, schema) = (phase.stack, phase.registry.schema(target.type_name));
    let is_eligible = |instance: &Instance| {
        if !phase.is_deploying() {
            return instance.is_usable() && instance.operation <= stack.committed;
        }
        let is_updatable = |new: &Definition| {
            replacing_changes(&schema, &instance.definition.properties, &new.properties).is_empty()
        };
        instance.operation == stack.operation.number
            || (instance.is_usable() && definition.is_none_or(is_updatable))
    };
    let eligible = target
        .instances
        .iter()
        .enumerate()
        .filter(|(_, instance)| is_eligible(instance));
    eligible
        .max_by_key(|(_, instance)| instance.operation)
        .map(|(index, _)| index)
}

/// Resolves dynamic references. A resource retains its values for as long as its declared properties are unchanged, so a
/// deployment never modifies or replaces a resource that its change set does not list.
#[boxed]
async fn resolve(phase: &Phase<'_>, target: &Target<'_>) -> Result<Definition, Failure> {
    let mut definition = target.definition.clone().map_err(invalid)?;
    if let Some(unchanged) = target
        .instances
        .iter()
        .find(|instance| instance.is_usable() && instance.definition.digest == definition.digest)
    {
        definition
            .properties
            .clone_from(&unchanged.definition.properties);
        return Ok(definition);
    }
    let session = StackSession::new(phase.host, &phase.stack.id, &phase.requester);
    let mut count = 0;
    for text in tree::strings_mut(&mut definition.properties) {
        let (mut resolved, mut rest) = (String::new(), text.as_str());
        while let Some(reference) = dynamic::find(rest).map_err(invalid)? {
            count += 1;
            if count > DYNAMIC_REFERENCES_MAX {
                return Err(invalid(format!(
                    "A resource can have at most {DYNAMIC_REFERENCES_MAX} dynamic references."
                )));
            }
            let value =
                retry(&|| session.ssm_parameter(reference.parameter, reference.is_secure)).await?;
            resolved.extend([reference.before, &value]);
            rest = reference.after;
        }
        *text = resolved + rest;
    }
    checked_bytes(&definition).map_err(invalid)?;
    Ok(definition)
}
