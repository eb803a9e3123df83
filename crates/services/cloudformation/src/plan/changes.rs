//! Predicts the changes that a deployment makes to a stack.

use std::collections::BTreeSet;

use levada_host::stacks::UNRESOLVED;
use serde_json::Value;

use super::definition::{define, outputs, replacing_changes};
use crate::graph::{self, Dependencies};
use crate::model::{
    Definition, Deployment, Instance, Retention, STACK_TYPE, Stack, current_instances,
};
use crate::registry::{Registry, is_custom};
use crate::shapes::{
    Change, ChangeAction, ChangeSource, ChangeType, EvaluationType, PolicyAction, Replacement,
    RequiresRecreation, ResourceAttribute, ResourceChange, ResourceChangeDetail,
    ResourceTargetDefinition,
};
use crate::template::evaluate::{Deployed, Evaluator, OTHER_ATTRIBUTES, Scope};
use crate::template::sections::Resource;
use crate::template::tree;

pub(crate) struct Comparison<'a> {
    pub(crate) registry: &'a Registry,
    pub(crate) stack: &'a Stack,
    pub(crate) deployment: &'a Deployment,
    pub(crate) scope: &'a Scope,
}

impl Comparison<'_> {
    /// The resource changes, or `None` if the outputs and settings do not change either.
    pub(crate) fn changes(
        &self,
        graph: &Dependencies,
        instances: &[Instance],
    ) -> Result<Option<Vec<Change>>, String> {
        let mut remaining = current_instances(instances);
        // Contains the resources whose ID and attributes will not change.
        let mut deployed = Deployed::new();
        let mut changes = Vec::new();
        for id in graph::sort(graph).unwrap_or_default() {
            let resource = &self.scope.template.resources[id];
            let Some(instance) = remaining.remove(id).filter(|instance| instance.is_usable())
            else {
                changes.push(change(ChangeAction::Add, id, &resource.type_name));
                continue;
            };
            if instance.type_name != resource.type_name {
                return Err(format!(
                    "Update of resource type is not permitted. The new template modifies resource type of the following resources: [{id}]"
                ));
            }
            let modification = self
                .modification(resource, instance, &deployed)
                .map_err(|error| format!("{id}: {error}"))?;
            if instance.type_name == STACK_TYPE {
                // A nested stack's template is read only during the deployment, so any change makes its outputs
                // unknown.
                let unchanged = instance.physical.clone().filter(|_| modification.is_none());
                deployed.extend(
                    unchanged.map(|physical| {
                        (id.to_owned(), physical.with(OTHER_ATTRIBUTES, UNRESOLVED))
                    }),
                );
                changes.push(modification.unwrap_or_else(|| automatic_change(instance)));
                continue;
            }
            if modification
                .as_ref()
                .is_none_or(|change| change.replacement == Some(Replacement::False))
            {
                deployed.extend(
                    instance
                        .physical
                        .clone()
                        .map(|physical| (id.to_owned(), physical)),
                );
            }
            changes.extend(modification);
        }
        for (id, instance) in remaining {
            let is_deleted = instance.definition.deletion_policy == Retention::Delete;
            changes.push(ResourceChange {
                physical_resource_id: instance.physical_id(),
                policy_action: Some(if is_deleted {
                    PolicyAction::Delete
                } else {
                    PolicyAction::Retain
                }),
                ..change(ChangeAction::Remove, id, &instance.type_name)
            });
        }
        let (old, new) = (&self.stack.deployment, self.deployment);
        let is_unchanged = changes.is_empty()
            && self.stack.committed > 0
            && self.stack.previous.is_none()
            && (
                &old.parameters,
                &old.imports,
                &old.tags,
                &old.notification_arns,
            ) == (
                &new.parameters,
                &new.imports,
                &new.tags,
                &new.notification_arns,
            )
            && outputs(&mut Evaluator::new(self.scope, &deployed))? == self.stack.outputs;
        changes.sort_by(|a, b| a.logical_resource_id.cmp(&b.logical_resource_id));
        let wrap = |change| Change {
            r#type: Some(ChangeType::Resource),
            resource_change: Some(change),
        };
        Ok((!is_unchanged).then(|| changes.into_iter().map(wrap).collect()))
    }

    fn modification(
        &self,
        resource: &Resource,
        instance: &Instance,
        deployed: &Deployed,
    ) -> Result<Option<ResourceChange>, String> {
        let (schema, old) = (
            self.registry.schema(&resource.type_name),
            &instance.definition,
        );
        let new = define(
            &mut Evaluator::new(self.scope, deployed),
            resource,
            &schema,
            &self.deployment.tags,
        )?;
        let replacing = replacing_changes(&schema, &old.properties, &new.properties);
        let (mut details, mut replacement) = (Vec::new(), Replacement::False);
        for name in changed_properties(old, &new) {
            let recreation = if replacing.contains(name) {
                replacement = Replacement::True;
                RequiresRecreation::Always
            } else if is_custom(&resource.type_name) {
                replacement = Replacement::Conditional;
                RequiresRecreation::Conditionally
            } else {
                RequiresRecreation::Never
            };
            let is_tags = schema.tags_property == Some(name.as_str());
            let target = ResourceTargetDefinition {
                attribute: Some(if is_tags {
                    ResourceAttribute::Tags
                } else {
                    ResourceAttribute::Properties
                }),
                name: (!is_tags).then(|| name.clone()),
                requires_recreation: Some(recreation),
            };
            details.extend(self.causes(&resource.properties[name], &target, deployed)?);
        }
        for (attribute, is_changed) in [
            (ResourceAttribute::Metadata, old.metadata != new.metadata),
            (
                ResourceAttribute::DeletionPolicy,
                old.deletion_policy != new.deletion_policy,
            ),
            (
                ResourceAttribute::UpdateReplacePolicy,
                old.replace_policy != new.replace_policy,
            ),
        ] {
            let target = ResourceTargetDefinition {
                attribute: Some(attribute),
                name: None,
                requires_recreation: Some(RequiresRecreation::Never),
            };
            details.extend(
                is_changed.then(|| detail(&target, ChangeSource::DirectModification, None)),
            );
        }
        if details.is_empty() && instance.attempted.is_none() {
            return Ok(None);
        }
        let scope: BTreeSet<_> = details
            .iter()
            .filter_map(|detail| detail.target.as_ref()?.attribute)
            .collect();
        let policy_action = if new.replace_policy == Retention::Delete {
            PolicyAction::ReplaceAndDelete
        } else {
            PolicyAction::ReplaceAndRetain
        };
        Ok(Some(ResourceChange {
            physical_resource_id: instance.physical_id(),
            policy_action: (replacement == Replacement::True).then_some(policy_action),
            replacement: Some(replacement),
            scope: Some(scope.into_iter().collect()),
            details: Some(details),
            ..change(
                ChangeAction::Modify,
                &instance.logical_id,
                &instance.type_name,
            )
        }))
    }

    /// The reasons why a property changes.
    fn causes(
        &self,
        expression: &Value,
        target: &ResourceTargetDefinition,
        deployed: &Deployed,
    ) -> Result<Vec<ResourceChangeDetail>, String> {
        let mut evaluator = Evaluator::new(self.scope, deployed);
        let is_resolved = !tree::is_unresolved(&evaluator.evaluate(expression)?);
        let mut details = Vec::new();
        for name in evaluator.references.parameters {
            if self.stack.deployment.parameters.get(&name) != self.deployment.parameters.get(&name)
            {
                details.push(detail(target, ChangeSource::ParameterReference, Some(name)));
            }
        }
        if is_resolved {
            details.push(ResourceChangeDetail {
                evaluation: Some(if details.is_empty() {
                    EvaluationType::Static
                } else {
                    EvaluationType::Dynamic
                }),
                ..detail(target, ChangeSource::DirectModification, None)
            });
        }
        for (id, attribute) in evaluator.references.resources {
            match attribute {
                _ if deployed.contains_key(&id) => {}
                Some(name) => details.push(detail(
                    target,
                    ChangeSource::ResourceAttribute,
                    Some(format!("{id}.{name}")),
                )),
                None => details.push(detail(target, ChangeSource::ResourceReference, Some(id))),
            }
        }
        Ok(details)
    }
}

/// The change set entry for an unmodified nested stack. As on AWS, every update includes the nested stacks.
fn automatic_change(instance: &Instance) -> ResourceChange {
    let target = ResourceTargetDefinition {
        attribute: Some(ResourceAttribute::Properties),
        name: None,
        requires_recreation: Some(RequiresRecreation::Never),
    };
    let detail = ResourceChangeDetail {
        evaluation: Some(EvaluationType::Dynamic),
        ..detail(&target, ChangeSource::Automatic, None)
    };
    ResourceChange {
        physical_resource_id: instance.physical_id(),
        replacement: Some(Replacement::False),
        scope: Some(vec![ResourceAttribute::Properties]),
        details: Some(vec![detail]),
        ..change(ChangeAction::Modify, &instance.logical_id, STACK_TYPE)
    }
}

fn changed_properties<'a>(old: &'a Definition, new: &'a Definition) -> BTreeSet<&'a String> {
    if old.digest == new.digest {
        return BTreeSet::new();
    }
    let members = [&old.properties, &new.properties]
        .into_iter()
        .filter_map(Value::as_object)
        .flatten();
    members
        .map(|(name, _)| name)
        .filter(|name| old.properties.get(name) != new.properties.get(name))
        .collect()
}

fn change(action: ChangeAction, logical_id: &str, type_name: &str) -> ResourceChange {
    ResourceChange {
        action: Some(action),
        logical_resource_id: Some(logical_id.to_owned()),
        resource_type: Some(type_name.to_owned()),
        scope: Some(Vec::new()),
        details: Some(Vec::new()),
        ..ResourceChange::default()
    }
}

fn detail(
    target: &ResourceTargetDefinition,
    source: ChangeSource,
    causing_entity: Option<String>,
) -> ResourceChangeDetail {
    ResourceChangeDetail {
        target: Some(target.clone()),
        evaluation: Some(EvaluationType::Static),
        change_source: Some(source),
        causing_entity,
    }
}
