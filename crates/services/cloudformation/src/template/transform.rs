//! Applies a template's `Transform` section.

use std::collections::BTreeMap;

use levada_host::stacks::Findings;
use serde_json::Value;

use super::extensions::{self, Bind};
use super::scalar::Dialect;
use super::sections::LANGUAGE_EXTENSIONS;

pub(crate) const SERVERLESS: &str = "AWS::Serverless-2016-10-31";

/// The values that transforms depend on.
pub(crate) struct Inputs<'a> {
    pub(crate) parameters: BTreeMap<String, String>,
    pub(crate) bind: Bind<'a>,
    pub(crate) dialect: Dialect,
}

/// Applies the transforms. Returns an error if the template cannot be checked any further.
pub(crate) fn apply(
    root: &mut Value,
    transforms: &[String],
    inputs: &Inputs<'_>,
    findings: &mut Findings,
) -> Result<(), String> {
    let Value::Object(root) = root else {
        return Ok(());
    };
    root.remove("Transform");
    let has_extensions = transforms.iter().any(|name| name == LANGUAGE_EXTENSIONS);
    if has_extensions {
        extensions::transform(root, inputs.bind, inputs.dialect)?;
    }
    if transforms.iter().any(|name| name == SERVERLESS) {
        if has_extensions && inputs.dialect == Dialect::Legacy {
            findings.ignored.push(format!("{LANGUAGE_EXTENSIONS} resolves no values for SAM, because an earlier release created this stack"));
        }
        crate::sam::transform(
            root,
            &inputs.parameters,
            has_extensions && inputs.dialect == Dialect::Aws,
            inputs.dialect,
            findings,
        );
    }
    for name in transforms {
        if name != SERVERLESS && name != LANGUAGE_EXTENSIONS {
            findings
                .errors
                .push(format!("Transform: {name} is not supported"));
        }
    }
    Ok(())
}
