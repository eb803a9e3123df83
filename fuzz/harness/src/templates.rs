//! CloudFormation templates.

use std::collections::BTreeMap;

/// JSON and YAML syntax, SAM's transform, intrinsic functions and resource properties.
pub fn templates(data: &[u8]) -> bool {
    let types = [levada_sqs::RESOURCE_TYPES, levada_lambda::RESOURCE_TYPES].concat();
    levada_cloudformation::check_template(&String::from_utf8_lossy(data), &BTreeMap::new(), &types)
        .errors
        .is_empty()
}
