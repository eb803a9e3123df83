//! Validates the template and settings of `CreateStack`, `UpdateStack` and `CreateChangeSet`.

use std::collections::BTreeMap;

use levada_host::expressions::Budget;
use levada_host::stacks::{Findings, UNRESOLVED, invalid};
use levada_host::{Failure, tags};
use levada_types::boxed;
use levada_wire::sns::TopicArn;
use serde_json::Value;

use super::call::{Call, role_key};
use super::location;
use crate::limits::{SECTION_ENTRIES_MAX, SETTINGS_BYTES_MAX, TEMPLATE_BYTES_MAX};
use crate::model::{Blob, Deployment, Parameter, Stack, truncate};
use crate::plan::changes::Comparison;
use crate::plan::validate::{Plan, validate};
use crate::plan::{capabilities, definition, protections};
use crate::session::StackSession;
use crate::shapes::{self, Action, Capability, Change, ErrorKind, Tag};
use crate::store::stacks::StoredStack;
use crate::store::table::encode;
use crate::template::evaluate::Scope;
use crate::template::scalar::Dialect;
use crate::template::sections::Template;
use crate::template::syntax;
use crate::workers::notifications;

/// Maximum number of errors listed in one response.
const LISTED_ERRORS_MAX: usize = 1_000;

pub(super) struct Submission<'a> {
    pub(super) stack_name: &'a str,
    pub(super) body: Option<&'a str>,
    pub(super) url: Option<&'a str>,
    pub(super) uses_previous_template: bool,
    pub(super) parameters: &'a [shapes::Parameter],
    pub(super) capabilities: &'a [Capability],
    pub(super) resource_types: &'a [String],
    pub(super) role_arn: Option<&'a str>,
    pub(super) notification_arns: Option<&'a [String]>,
    pub(super) tags: Option<&'a [Tag]>,
}

/// Borrows the members that the three requests have in common.
macro_rules! submission {
    ($input:expr, $use_previous_template:expr) => {
        $crate::actions::submission::Submission {
            stack_name: &$input.stack_name,
            body: $input.template_body.as_deref(),
            url: $input.template_url.as_deref(),
            uses_previous_template: $use_previous_template,
            parameters: $input.parameters.as_deref().unwrap_or_default(),
            capabilities: $input.capabilities.as_deref().unwrap_or_default(),
            resource_types: $input.resource_types.as_deref().unwrap_or_default(),
            role_arn: $input.role_arn.as_deref(),
            notification_arns: $input.notification_arns.as_deref(),
            tags: $input.tags.as_deref(),
        }
    };
}
pub(super) use submission;

pub(super) struct PreparedDeployment {
    pub(super) deployment: Deployment,
    pub(super) role_arn: Option<String>,
    /// The content of the deployment's blobs.
    pub(super) texts: Vec<String>,
    /// `None` if the deployment changes nothing.
    pub(super) changes: Option<Vec<Change>>,
}

pub(super) fn format_error(error: String) -> Failure {
    invalid(format!("Template format error: {error}"))
}

impl Submission<'_> {
    /// Authorizes the request, and returns the stack if it exists.
    #[boxed]
    pub(super) async fn find(
        &self,
        call: &Call<'_>,
        change_set_name: Option<&str>,
    ) -> Result<Option<StoredStack>, Failure> {
        call.caller.set_request_tags(tags::added(
            self.tags
                .unwrap_or_default()
                .iter()
                .map(|tag| (&tag.key, &tag.value)),
        ));
        let mut keys = vec![
            role_key(self.role_arn),
            ("cloudformation:TemplateUrl", self.url),
            ("cloudformation:ChangeSetName", change_set_name),
        ];
        keys.extend(
            self.resource_types
                .iter()
                .map(|name| ("cloudformation:ResourceTypes", Some(name.as_str()))),
        );
        call.find(self.stack_name, &keys).await
    }

    #[boxed]
    pub(super) async fn prepare(
        &self,
        call: &Call<'_>,
        old: &Stack,
    ) -> Result<PreparedDeployment, Failure> {
        let text = self.template(call, old).await?;
        let mut findings = Findings::default();
        let (root, original) = call
            .evaluate(|budget| parse(&text, old.dialect(), budget, &mut findings))
            .await?;
        let mut stack = old.clone();
        let requester = call.use_role(&mut stack, self.role_arn).await?;
        let mut deployment = self.settings(call, old).await?;
        deployment.parameters = call
            .evaluate(|budget| self.parameters(&original, &old.deployment, budget))
            .await?;
        let session = StackSession::new(call.host, &old.id, &requester);
        for (name, parameter) in &mut deployment.parameters {
            if original.parameters[name].is_ssm_value() {
                parameter.resolved = Some(session.ssm_parameter(&parameter.value, false).await?);
            }
        }

        let (mut scope, processed) = call
            .evaluate(|_| expand(root, &original, old, &deployment, &mut findings))
            .await?;
        let plan = plan(call, old, &mut scope, &deployment, &mut findings).await?;
        self.check_acknowledged(call, &scope.template, processed.is_some())?;

        deployment.template = Blob::from_text(&text);
        deployment.processed = processed.as_deref().map(Blob::from_text);
        deployment.description = original.description;
        deployment.imports.clone_from(&scope.imports);
        deployment.resource_bytes = plan.resource_bytes;
        deployment.warning = (!findings.ignored.is_empty())
            .then(|| truncate(&format!("Levada ignored: {}", findings.ignored.join("; "))));
        if encode(&deployment).len() > SETTINGS_BYTES_MAX {
            return Err(invalid(format!(
                "The parameters, imports and tags exceed {SETTINGS_BYTES_MAX} bytes."
            )));
        }
        let texts: Vec<_> = [text].into_iter().chain(processed).collect();
        let bytes = plan.resource_bytes + texts.iter().map(String::len).sum::<usize>();
        call.host
            .quotas
            .admit_write("cloudformation", call.caller, old.id.account, bytes)
            .await?;
        call.store.check_quota(&old.id, bytes).await?;

        let instances = call.store.instances(&old.id).await?;
        let comparison = Comparison {
            registry: &call.state.registry,
            stack: old,
            deployment: &deployment,
            scope: &scope,
        };
        let changes = call
            .evaluate(|_| comparison.changes(&plan.graph, &instances).map_err(invalid))
            .await?;
        let changes = changes.or_else(|| (stack.role_arn != old.role_arn).then(Vec::new));
        Ok(PreparedDeployment {
            deployment,
            role_arn: stack.role_arn,
            texts,
            changes,
        })
    }

    async fn template(&self, call: &Call<'_>, stack: &Stack) -> Result<String, Failure> {
        if !self.uses_previous_template {
            location::read(call, self.body, self.url).await
        } else if self.body.or(self.url).is_some() {
            Err(invalid(
                "You cannot specify both usePreviousTemplate and Template Body/Template URL.",
            ))
        } else if stack.operation.number == 0 {
            Err(invalid(
                "UsePreviousTemplate cannot be specified for a new stack.",
            ))
        } else {
            call.store.text(&stack.id, &stack.deployment.template).await
        }
    }

    /// A deployment with the request's capabilities, tags and topics. Omitted tags and topics remain unchanged.
    async fn settings(&self, call: &Call<'_>, stack: &Stack) -> Result<Deployment, Failure> {
        let (old, source) = (&stack.deployment, stack.id.arn());
        for arn in self.notification_arns.unwrap_or_default() {
            if !TopicArn::parse(arn, "TopicArn")
                .is_ok_and(|topic| topic.region == stack.id.region && !topic.name.is_fifo())
            {
                return Err(invalid(format!(
                    "Notification ARN {arn} must be a standard SNS topic in the stack's region."
                )));
            }
            call.host
                .authorize_route(
                    call.caller,
                    &notifications::route(stack.id.account, &source, arn),
                )
                .await?;
        }
        let tags = self.tags.map(|tags| {
            tags.iter()
                .map(|tag| (tag.key.clone(), tag.value.clone()))
                .collect()
        });
        let tags: tags::Tags = tags.unwrap_or_else(|| old.tags.clone());
        if tags.keys().any(|key| key.starts_with("aws:")) {
            return Err(invalid(
                "aws: prefixed tag key names are not allowed for external use.",
            ));
        }
        Ok(Deployment {
            dialect: stack.dialect(),
            tags,
            capabilities: self.capabilities.to_vec(),
            notification_arns: self
                .notification_arns
                .unwrap_or(&old.notification_arns)
                .to_vec(),
            ..Deployment::default()
        })
    }

    fn parameters(
        &self,
        template: &Template,
        old: &Deployment,
        budget: &Budget,
    ) -> Result<BTreeMap<String, Parameter>, Failure> {
        let mut specified = BTreeMap::new();
        for parameter in self.parameters {
            let name = parameter.parameter_key.as_deref().unwrap_or_default();
            let error = |problem: &str| {
                invalid(format!("Invalid input for parameter key {name}. {problem}"))
            };
            let value = match (
                parameter.use_previous_value,
                parameter.parameter_value.as_deref(),
            ) {
                (Some(true), None | Some("")) => {
                    let previous = old
                        .parameters
                        .get(name)
                        .map(|previous| previous.value.as_str());
                    previous.ok_or_else(|| error("Cannot specify usePreviousValue as true for a parameter key not in the previous template"))?
                }
                (Some(true), _) => {
                    return Err(error(
                        "Cannot specify usePreviousValue as true and non empty value for a parameter",
                    ));
                }
                (_, Some(value)) => value,
                (_, None) => {
                    return Err(error(
                        "Need to specify either usePreviousValue as true or a value for the parameter",
                    ));
                }
            };
            specified.insert(name, value.to_owned());
        }
        let (mut parameters, mut missing) = (BTreeMap::new(), Vec::new());
        for (name, declaration) in &template.parameters {
            let Some(value) = specified
                .remove(name.as_str())
                .or_else(|| declaration.default_value())
            else {
                missing.push(name.as_str());
                continue;
            };
            declaration.check(name, &value, budget).map_err(invalid)?;
            parameters.insert(
                name.clone(),
                Parameter {
                    value,
                    resolved: None,
                    is_secret: declaration.is_secret(),
                },
            );
        }
        for (names, problem) in [
            (
                specified.into_keys().collect(),
                "do not exist in the template",
            ),
            (missing, "must have values"),
        ] {
            if !names.is_empty() {
                return Err(invalid(format!(
                    "Parameters: [{}] {problem}",
                    names.join(", ")
                )));
            }
        }
        Ok(parameters)
    }

    fn check_acknowledged(
        &self,
        call: &Call<'_>,
        template: &Template,
        is_transformed: bool,
    ) -> Result<(), Failure> {
        let expansion = (is_transformed && call.action != Action::CreateChangeSet)
            .then_some(Capability::CapabilityAutoExpand);
        let iam = capabilities::required(template)
            .filter(|_| !self.capabilities.contains(&Capability::CapabilityNamedIam));
        for required in expansion
            .into_iter()
            .chain(iam.map(|(capability, _)| capability))
        {
            if !self.capabilities.contains(&required) {
                return Err(ErrorKind::InsufficientCapabilities
                    .error(format!("Requires capabilities : [{required}]"))
                    .into());
            }
        }
        for name in template
            .resources
            .values()
            .map(|resource| &resource.type_name)
        {
            let allows = |pattern: &String| {
                pattern
                    .strip_suffix('*')
                    .map_or(pattern == name, |prefix| name.starts_with(prefix))
            };
            if !self.resource_types.is_empty() && !self.resource_types.iter().any(allows) {
                return Err(invalid(format!(
                    "Resource type {name} is not allowed by parameter ResourceTypes [{}]",
                    self.resource_types.join(", ")
                )));
            }
        }
        Ok(())
    }
}

fn parse(
    text: &str,
    dialect: Dialect,
    budget: &Budget,
    findings: &mut Findings,
) -> Result<(Value, Template), Failure> {
    let root = syntax::parse_as(text, dialect).map_err(format_error)?;
    if dialect == Dialect::Legacy && syntax::parse(text).as_ref() != Ok(&root) {
        findings.ignored.push("the types of unquoted values such as yes and 9.90, because an earlier release created this stack".to_owned());
    }
    let template = Template::read(root.clone()).map_err(format_error)?;
    template.report_patterns(budget, findings);
    Ok((root, template))
}

/// Applies the transforms and evaluates the conditions. Also returns the transformed text, if there is a transform.
fn expand(
    mut root: Value,
    original: &Template,
    stack: &Stack,
    deployment: &Deployment,
    findings: &mut Findings,
) -> Result<(Scope, Option<String>), Failure> {
    definition::transform(&mut root, original, &stack.id, deployment, findings)
        .map_err(format_error)?;
    let processed = (!original.transforms.is_empty()).then(|| root.to_string());
    if processed
        .as_ref()
        .is_some_and(|text| text.len() > TEMPLATE_BYTES_MAX)
    {
        return Err(format_error(format!(
            "The transformed template exceeds {TEMPLATE_BYTES_MAX} bytes."
        )));
    }
    let scope = Template::read(root)
        .and_then(|template| definition::scope(template, &stack.id, deployment));
    let scope = scope.map_err(|error| list_errors([&findings.errors[..], &[error]].concat()))?;
    Ok((scope, processed))
}

/// Resolves the imports and validates the template. Fails if there are any errors, including those already in `findings`.
async fn plan(
    call: &Call<'_>,
    stack: &Stack,
    scope: &mut Scope,
    deployment: &Deployment,
    findings: &mut Findings,
) -> Result<Plan, Failure> {
    let mut plan = call
        .evaluate(|_| Ok(validate(scope, &call.state.registry, &deployment.tags)))
        .await?;
    if plan.imports.len() > SECTION_ENTRIES_MAX {
        return Err(format_error(format!(
            "A template can import at most {SECTION_ENTRIES_MAX} values."
        )));
    }
    for name in &plan.imports {
        match call
            .store
            .export(call.caller, name)
            .await?
            .filter(|export| export.stack != stack.id)
        {
            _ if name == UNRESOLVED => findings.errors.push(
                "The argument of Fn::ImportValue must not depend on resources or imported values"
                    .into(),
            ),
            Some(export) => drop(scope.imports.insert(name.clone(), export.value)),
            None => findings
                .errors
                .push(format!("No export named {name} found")),
        }
    }
    if !scope.imports.is_empty() {
        plan = call
            .evaluate(|_| Ok(validate(scope, &call.state.registry, &deployment.tags)))
            .await?;
    }
    if !plan.protections.is_empty() {
        let instances = call.store.instances(&stack.id).await?;
        let accepts = |protection| call.host.accepts(protection);
        protections::check(&plan, &accepts, &instances, findings);
    }
    findings.errors.append(&mut plan.findings.errors);
    findings.ignored.append(&mut plan.findings.ignored);
    for id in &plan.unpackaged {
        findings.errors.push(format!("{id}: the code is a local path; upload it with `sam deploy` or `aws cloudformation package`, or specify it inline"));
    }
    if findings.errors.is_empty() {
        Ok(plan)
    } else {
        Err(list_errors(std::mem::take(&mut findings.errors)))
    }
}

pub(super) fn list_errors(mut errors: Vec<String>) -> Failure {
    let count = errors.len();
    errors.truncate(LISTED_ERRORS_MAX);
    if count > 1 {
        errors.insert(0, format!("{count} errors:"));
    }
    format_error(errors.join("\n"))
}
