//! Returns, summarizes and validates templates.

use std::collections::BTreeMap;

use levada_host::Failure;
use levada_host::expressions::Budget;
use levada_host::stacks::invalid;
use levada_types::boxed;

use super::call::Call;
use super::describe::{MASK, non_empty};
use super::submission::format_error;
use super::{change_sets, location};
use crate::plan::capabilities;
use crate::plan::check::check_with;
use crate::shapes::{
    GetTemplateInput, GetTemplateOutput, GetTemplateSummaryInput, GetTemplateSummaryOutput,
    ParameterConstraints, ParameterDeclaration, ResourceIdentifierSummary, StackStatus,
    TemplateParameter, TemplateStage, ValidateTemplateInput, ValidateTemplateOutput,
};
use crate::template::sections::{FORMAT_VERSION, Template};
use crate::template::{syntax, tree};

#[boxed]
pub(super) async fn get(
    call: &Call<'_>,
    input: &GetTemplateInput,
) -> Result<GetTemplateOutput, Failure> {
    let (id, deployment) = match (&input.change_set_name, input.stack_name.as_deref()) {
        (None, None) => {
            return Err(invalid(
                "StackName is required if ChangeSetName is not specified.",
            ));
        }
        (Some(name), None) if !name.starts_with("arn:") => {
            return Err(invalid("StackName is a required parameter."));
        }
        (Some(name), stack_name) => {
            let (stored, _, detail) = change_sets::require(call, name, stack_name).await?;
            (stored.stack.id, detail.deployment)
        }
        (None, Some(name)) => {
            let stack = call.require(name, &[]).await?.stack;
            (stack.id, stack.deployment)
        }
    };
    let blob = if input.template_stage == Some(TemplateStage::Original) {
        &deployment.template
    } else {
        deployment.processed_template()
    };
    Ok(GetTemplateOutput {
        template_body: Some(call.store.text(&id, blob).await?),
        stages_available: Some(TemplateStage::ALL.to_vec()),
    })
}

#[boxed]
pub(super) async fn summary(
    call: &Call<'_>,
    input: &GetTemplateSummaryInput,
) -> Result<GetTemplateSummaryOutput, Failure> {
    let Some(name) = &input.stack_name else {
        call.permit_account()?;
        let text = location::read(
            call,
            input.template_body.as_deref(),
            input.template_url.as_deref(),
        )
        .await?;
        return call.evaluate(|_| summarize(&text)).await;
    };
    let stack = call.require(name, &[]).await?.stack;
    if stack.status == StackStatus::ReviewInProgress {
        return Err(invalid(
            "GetTemplateSummary cannot be called on REVIEW_IN_PROGRESS stacks.",
        ));
    }
    let text = call
        .store
        .text(&stack.id, &stack.deployment.template)
        .await?;
    call.evaluate(|_| summarize(&text)).await
}

#[boxed]
pub(super) async fn validate(
    call: &Call<'_>,
    input: &ValidateTemplateInput,
) -> Result<ValidateTemplateOutput, Failure> {
    call.permit_account()?;
    let text = location::read(
        call,
        input.template_body.as_deref(),
        input.template_url.as_deref(),
    )
    .await?;
    let check = |budget: &Budget| {
        Ok((
            summarize(&text)?,
            check_with(&text, &BTreeMap::new(), &call.state.registry, budget).errors,
        ))
    };
    let (summary, errors) = call.evaluate(check).await?;
    if !errors.is_empty() {
        return Err(super::submission::list_errors(errors));
    }
    let parameters = summary
        .parameters
        .into_iter()
        .flatten()
        .map(|parameter| TemplateParameter {
            parameter_key: parameter.parameter_key,
            default_value: parameter.default_value,
            no_echo: parameter.no_echo,
            description: parameter.description,
        });
    Ok(ValidateTemplateOutput {
        parameters: Some(parameters.collect()),
        description: summary.description,
        capabilities: summary.capabilities,
        capabilities_reason: summary.capabilities_reason,
        declared_transforms: summary.declared_transforms,
    })
}

fn summarize(text: &str) -> Result<GetTemplateSummaryOutput, Failure> {
    let template = syntax::parse(text)
        .and_then(Template::read)
        .map_err(format_error)?;
    let (capability, capabilities_reason) = capabilities::required(&template).unzip();
    let parameters = template
        .parameters
        .iter()
        .map(|(name, declaration)| ParameterDeclaration {
            parameter_key: Some(name.clone()),
            default_value: declaration.default_value().map(|value| {
                if declaration.is_secret() {
                    MASK.to_owned()
                } else {
                    value
                }
            }),
            parameter_type: Some(declaration.type_name.clone()),
            no_echo: Some(declaration.is_secret()),
            description: tree::text(&declaration.description),
            parameter_constraints: Some(ParameterConstraints {
                allowed_values: declaration.allowed_values(),
            }),
        });
    let mut by_type: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (id, resource) in template.resources {
        by_type.entry(resource.type_name).or_default().push(id);
    }
    let identifiers = |(name, ids)| ResourceIdentifierSummary {
        resource_type: Some(name),
        logical_resource_ids: Some(ids),
    };
    Ok(GetTemplateSummaryOutput {
        parameters: Some(parameters.collect()),
        description: template.description,
        capabilities: capability.map(|capability| vec![capability]),
        capabilities_reason,
        resource_types: Some(by_type.keys().cloned().collect()),
        version: Some(FORMAT_VERSION.to_owned()),
        metadata: template.metadata.map(|metadata| metadata.to_string()),
        declared_transforms: non_empty(template.transforms),
        resource_identifier_summaries: Some(by_type.into_iter().map(identifiers).collect()),
    })
}
