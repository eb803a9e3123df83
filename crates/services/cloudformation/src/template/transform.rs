//! Applies a template's `Transform` section.

use std::collections::BTreeMap;

use levada_host::stacks::Findings;
use serde_json::Value;

pub(crate) const SERVERLESS: &str = "AWS::Serverless-2016-10-31";
/// Its functions are always available, except for `Fn::ForEach`.
const LANGUAGE_EXTENSIONS: &str = "AWS::LanguageExtensions";

pub(crate) fn apply(
    root: &mut Value,
    transforms: &[String],
    parameters: &BTreeMap<String, String>,
    findings: &mut Findings,
) {
    let Value::Object(root) = root else { return };
    root.remove("Transform");
    if transforms.iter().any(|name| name == SERVERLESS) {
        crate::sam::transform(root, parameters, findings);
    }
    for name in transforms {
        if name != SERVERLESS && name != LANGUAGE_EXTENSIONS {
            findings
                .errors
                .push(format!("Transform: {name} is not supported"));
        }
    }
}
