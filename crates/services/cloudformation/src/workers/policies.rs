//! Deletes policy resources. A queue or topic has one policy, but several resources of a stack can set it, for example while
//! an update changes a logical ID. The policy of a remaining resource then replaces the deleted one in a single request.

use levada_host::Failure;
use levada_host::stacks::{Handler, Optional as _, Physical, invalid};
use levada_types::boxed;
use serde_json::Value;

use super::step::Step;
use crate::errors::retry;
use crate::model::Instance;
use crate::registry::Registry;
use crate::template::tree;

/// The queues or topics whose policy an instance sets. Empty for other resource types.
pub(super) fn targets<'a>(registry: &Registry, instance: &'a Instance) -> &'a [Value] {
    let property = registry.schema(&instance.type_name).policy_targets;
    tree::list(property.and_then(|name| instance.definition.properties.get(name)))
}

/// Deletes the step's instance. `survivors` are the instances that remain in the stack.
#[boxed]
pub(super) async fn delete(step: &Step<'_>, survivors: &[Instance]) -> Result<(), Failure> {
    let (registry, cx, physical) = (step.phase.registry, step.context(), Physical::default());
    for target in targets(registry, &step.instance) {
        let successor = survivors
            .iter()
            .filter(|other| other.is_usable() && targets(registry, other).contains(target))
            .max_by_key(|other| other.updated_ms);
        let handler = handler_for_target(registry, successor.unwrap_or(&step.instance), target)?;
        if successor.is_some() {
            retry(&|| handler.configure(&cx, physical.clone(), None))
                .await
                .optional()?;
        } else {
            retry(&|| handler.delete(&cx, &physical)).await?;
        }
    }
    Ok(())
}

/// The instance's handler for only one of its targets.
fn handler_for_target(
    registry: &Registry,
    instance: &Instance,
    target: &Value,
) -> Result<Box<dyn Handler>, Failure> {
    let type_name = &instance.type_name;
    let provider = registry
        .get(type_name)
        .ok_or_else(|| invalid(format!("Resource type {type_name} is not supported.")))?;
    let mut properties = instance.definition.properties.clone();
    if let Some(name) = provider.schema.policy_targets
        && let Some(Value::Array(targets)) = properties.get_mut(name)
    {
        *targets = vec![target.clone()];
    }
    provider.parse(&properties)
}
