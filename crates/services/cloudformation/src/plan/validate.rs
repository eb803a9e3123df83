//! Finds every reason why a template cannot be deployed, before anything is created.

use std::collections::BTreeSet;

use levada_host::protection;
use levada_host::stacks::{Findings, UNRESOLVED};
use levada_host::tags::Tags;
use serde_json::{Value, json};

use super::definition::{checked_bytes, define, outputs};
use super::nested::{OUTPUT_PREFIX, StackProperties};
use crate::graph::{self, Dependencies};
use crate::limits::NAME_LEN_MAX;
use crate::model::{STACK_TYPE, truncate};
use crate::registry::{Registry, is_custom};
use crate::template::evaluate::{Deployed, Evaluator, Scope};
use crate::template::sections::{Resource, Rule};
use crate::template::{dynamic, tree};

/// The estimated size of a resource's row without its definition.
const ROW_OVERHEAD_BYTES: usize = 1_024;

/// A property of a template's resource that requests a protection.
pub(crate) struct Requested {
    pub(crate) logical_id: String,
    pub(crate) type_name: String,
    pub(crate) rule: &'static protection::Rule,
}

#[derive(Default)]
pub(crate) struct Plan {
    /// The resources whose conditions are true.
    pub(crate) graph: Dependencies,
    pub(crate) imports: BTreeSet<String>,
    /// The logical IDs of functions and layers whose code is a local path.
    pub(crate) unpackaged: Vec<String>,
    pub(crate) resource_bytes: usize,
    pub(crate) protections: Vec<Requested>,
    pub(crate) findings: Findings,
}

struct Validator<'a> {
    registry: &'a Registry,
    evaluator: Evaluator<'a>,
    plan: Plan,
}

pub(crate) fn validate(scope: &Scope, registry: &Registry, tags: &Tags) -> Plan {
    let (template, deployed) = (&scope.template, Deployed::new());
    let mut validator = Validator {
        registry,
        evaluator: Evaluator::new(scope, &deployed),
        plan: Plan::default(),
    };
    for (name, parameter) in &template.parameters {
        if !parameter.has_known_type() {
            validator.report(
                name,
                Err(format!(
                    "Unrecognized parameter type: {}",
                    parameter.type_name
                )),
            );
        }
    }
    for (name, rule) in &template.rules {
        let result = validator.check_rule(rule);
        validator.report(&format!("Rule {name}"), result);
    }
    for (id, resource) in &template.resources {
        match scope.is_enabled(resource.condition.as_deref()) {
            Ok(true) => {
                let result = validator.check_resource(id, resource, tags);
                validator.report(id, result);
                let dependencies = validator.check_references(id, "Resources");
                validator.plan.graph.insert(id.clone(), dependencies);
            }
            other => validator.report(id, other.map(drop)),
        }
    }
    let result = outputs(&mut validator.evaluator);
    validator.report("Outputs", result.map(drop));
    validator.check_references("Outputs", "Outputs");
    let mut plan = validator.plan;
    if let Err(cycle) = graph::sort(&plan.graph) {
        plan.findings.errors.push(format!(
            "Circular dependency between resources: [{}]",
            cycle.join(", ")
        ));
    }
    plan
}

impl Validator<'_> {
    fn report(&mut self, subject: &str, result: Result<(), String>) {
        self.plan.findings.errors.extend(
            result
                .err()
                .map(|error| truncate(&format!("{subject}: {error}"))),
        );
    }

    fn check_rule(&mut self, rule: &Rule) -> Result<(), String> {
        if let Some(condition) = &rule.rule_condition
            && self.evaluator.test(condition)? != Some(true)
        {
            return Ok(());
        }
        for assertion in &rule.assertions {
            if self.evaluator.test(&assertion.assert)? == Some(false) {
                return Err(assertion
                    .assert_description
                    .as_deref()
                    .unwrap_or("an assertion failed")
                    .to_owned());
            }
        }
        Ok(())
    }

    fn check_resource(&mut self, id: &str, resource: &Resource, tags: &Tags) -> Result<(), String> {
        let type_name = &resource.type_name;
        let provider = self.registry.get(type_name);
        if provider.is_none()
            && type_name != STACK_TYPE
            && !(is_custom(type_name) && type_name.len() <= NAME_LEN_MAX)
        {
            return Err(format!("resource type {type_name} is not supported"));
        }
        for dependency in tree::list(resource.depends_on.as_ref()) {
            let name =
                tree::text(dependency).ok_or("DependsOn must be a string or a list of strings")?;
            self.evaluator.references.resources.insert((name, None));
        }
        let definition = define(
            &mut self.evaluator,
            resource,
            &self.registry.schema(type_name),
            tags,
        )?;
        self.plan.resource_bytes += ROW_OVERHEAD_BYTES + checked_bytes(&definition)?;
        let mut properties = definition.properties;
        for text in tree::strings_mut(&mut properties) {
            let is_dynamic = dynamic::find(text).map(|reference| reference.is_some());
            if is_dynamic != Ok(false) {
                UNRESOLVED.clone_into(text);
            }
            self.report(id, is_dynamic.map(drop));
        }
        if let Some(code) = local_code(type_name, &mut properties) {
            *code = json!({"S3Bucket": UNRESOLVED, "S3Key": UNRESOLVED});
            self.plan.unpackaged.push(id.to_owned());
        }
        if type_name == "AWS::Lambda::Function" {
            self.check_layers(id, &properties);
        }
        for rule in protection::Rule::matching(type_name, &properties) {
            self.plan.protections.push(Requested {
                logical_id: id.to_owned(),
                type_name: type_name.clone(),
                rule,
            });
        }
        let mut findings = provider
            .map(|provider| provider.check(&properties))
            .unwrap_or_default();
        if type_name == STACK_TYPE {
            findings
                .errors
                .extend(StackProperties::parse(&properties).err());
        } else if provider.is_none()
            && !properties.get("ServiceToken").is_some_and(Value::is_string)
        {
            findings
                .errors
                .push("property ServiceToken is required".into());
        }
        findings.errors.extend(
            resource
                .connectors
                .as_ref()
                .map(|_| "Connectors is not supported".to_owned()),
        );
        findings.ignored.extend(
            resource
                .creation_policy
                .as_ref()
                .map(|_| "CreationPolicy".to_owned()),
        );
        findings.ignored.extend(
            resource
                .update_policy
                .as_ref()
                .map(|_| "UpdatePolicy".to_owned()),
        );
        for error in findings.errors {
            self.report(id, Err(error));
        }
        if !findings.ignored.is_empty() {
            self.plan
                .findings
                .ignored
                .push(format!("{id}: {}", findings.ignored.join(", ")));
        }
        Ok(())
    }

    /// Reports layers of other accounts. These are warnings, because a function can run without some, such as monitoring agents.
    fn check_layers(&mut self, id: &str, properties: &Value) {
        let account = self.evaluator.scope.text_variable("AWS::AccountId");
        for arn in tree::list(properties.get("Layers"))
            .iter()
            .filter_map(Value::as_str)
        {
            if arn
                .split(':')
                .nth(4)
                .is_some_and(|owner| Some(owner) != account)
            {
                // Insert at the front, so that this warning remains when the status reason is truncated.
                self.plan.findings.ignored.insert(0, truncate(&format!(
                    "{id}: layer {arn} belongs to another account, so the function runs without it unless this account has a layer of the same name"
                )));
            }
        }
    }

    /// Checks and clears the evaluator's references, and returns the resources among them.
    fn check_references(&mut self, subject: &str, section: &str) -> BTreeSet<String> {
        let (scope, references) = (
            self.evaluator.scope,
            std::mem::take(&mut self.evaluator.references),
        );
        self.plan.imports.extend(references.imports);
        let (mut dependencies, mut missing) = (BTreeSet::new(), Vec::new());
        for (id, attribute) in references.resources {
            let target = scope.template.resources.get(&id);
            let Some(target) =
                target.filter(|target| scope.is_enabled(target.condition.as_deref()) != Ok(false))
            else {
                missing.push(id);
                continue;
            };
            if target.type_name == STACK_TYPE
                && attribute
                    .as_ref()
                    .is_some_and(|name| !name.starts_with(OUTPUT_PREFIX))
            {
                self.report(subject, Err(format!("an attribute of the nested stack {id} must have the form {OUTPUT_PREFIX}NAME")));
            }
            if let (Some(attribute), Some(provider)) =
                (attribute, self.registry.get(&target.type_name))
                && attribute != UNRESOLVED
                && !provider.schema.attributes.contains(&attribute.as_str())
            {
                let known = provider.schema.attributes.join(", ");
                self.report(
                    subject,
                    Err(format!(
                        "attribute {id}.{attribute} is not supported; {} has [{known}]",
                        target.type_name
                    )),
                );
            }
            dependencies.insert(id);
        }
        missing.dedup();
        if !missing.is_empty() {
            let missing = missing.join(", ");
            self.report(subject, Err(format!("Unresolved resource dependencies [{missing}] in the {section} block of the template")));
        }
        dependencies
    }
}

fn local_code<'a>(type_name: &str, properties: &'a mut Value) -> Option<&'a mut Value> {
    let name = match type_name {
        "AWS::Lambda::Function" => "Code",
        "AWS::Lambda::LayerVersion" => "Content",
        _ => return None,
    };
    properties.get_mut(name).filter(|code| code.is_string())
}
