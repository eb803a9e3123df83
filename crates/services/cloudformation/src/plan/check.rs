//! Checks a template without a cluster.

use std::collections::BTreeMap;

use levada_host::expressions::{Budget, evaluate_offline};
use levada_host::protection::Protection;
use levada_host::stacks::{Findings, Provider};
use levada_types::{AccountId, Region};

use super::definition::{scope, transform};
use super::protections;
use super::validate::validate;
use crate::model::{Deployment, Parameter, StackId};
use crate::registry::Registry;
use crate::template::parameters::check_size;
use crate::template::scalar::Dialect;
use crate::template::sections::Template;
use crate::template::syntax;

/// Lists the unsupported and ignored parts of a template. A parameter without a value or default can have any value.
#[expect(clippy::disallowed_methods, reason = "for the CLI")]
pub fn check_template(
    text: &str,
    parameters: &BTreeMap<String, String>,
    providers: &[Provider],
) -> Findings {
    evaluate_offline(|budget| check_with(text, parameters, &Registry::new(providers), budget))
        .unwrap_or_else(|error| Findings {
            errors: vec![error.to_string()],
            ..Findings::default()
        })
}

pub(crate) fn check_with(
    text: &str,
    parameters: &BTreeMap<String, String>,
    registry: &Registry,
    budget: &Budget,
) -> Findings {
    let mut findings = Findings::default();
    if let Err(error) = check(text, parameters, registry, budget, &mut findings) {
        findings.errors.push(error);
    }
    findings
}

fn check(
    text: &str,
    specified: &BTreeMap<String, String>,
    registry: &Registry,
    budget: &Budget,
    findings: &mut Findings,
) -> Result<(), String> {
    let mut root = syntax::parse(text)?;
    let original = Template::read(root.clone())?;
    original.report_patterns(budget, findings);
    for (name, value) in specified {
        let declaration = original
            .parameters
            .get(name)
            .ok_or_else(|| format!("Parameters: [{name}] do not exist in the template"));
        findings.errors.extend(
            declaration
                .and_then(|declaration| declaration.check(name, value, budget))
                .err(),
        );
    }
    let mut values = BTreeMap::new();
    for (name, declaration) in original
        .parameters
        .iter()
        .filter(|(_, declaration)| !declaration.is_ssm_value())
    {
        let value = specified
            .get(name)
            .cloned()
            .or_else(|| declaration.default_value());
        check_size(name, value.as_deref().unwrap_or_default())?;
        values.extend(value.map(|value| (name.clone(), value)));
    }
    let parameters = values.into_iter().map(|(name, value)| {
        (
            name,
            Parameter {
                value,
                ..Parameter::default()
            },
        )
    });
    let deployment = Deployment {
        parameters: parameters.collect(),
        dialect: Dialect::Aws,
        ..Deployment::default()
    };
    let stack = StackId {
        account: AccountId::DEFAULT,
        region: Region::us_east_1(),
        name: "stack".to_owned(),
        uuid: "00000000-0000-0000-0000-000000000000".to_owned(),
    };
    transform(&mut root, &original, &stack, &deployment, findings)?;
    let plan = validate(
        &scope(Template::read(root)?, &stack, &deployment)?,
        registry,
        &deployment.tags,
    );
    // The authentication mode is unknown here, so only the protections that every production node rejects are errors.
    let accepts = |protection| protection != Protection::UnappliedAgainstLoss;
    protections::check(&plan, &accepts, &[], findings);
    findings.errors.extend(plan.findings.errors);
    findings.ignored.extend(plan.findings.ignored);
    Ok(())
}
