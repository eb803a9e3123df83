//! The capabilities that a caller must acknowledge to deploy a template.

use std::collections::BTreeSet;

use crate::shapes::Capability;
use crate::template::sections::Template;

const NAME_PROPERTIES: [(&str, &str); 5] = [
    ("AWS::IAM::Group", "GroupName"),
    ("AWS::IAM::InstanceProfile", "InstanceProfileName"),
    ("AWS::IAM::ManagedPolicy", "ManagedPolicyName"),
    ("AWS::IAM::Role", "RoleName"),
    ("AWS::IAM::User", "UserName"),
];

/// The capability that the template's IAM resources require, and the reason.
pub(crate) fn required(template: &Template) -> Option<(Capability, String)> {
    let mut capability = Capability::CapabilityIam;
    let mut types = BTreeSet::new();
    for resource in template
        .resources
        .values()
        .filter(|resource| resource.type_name.starts_with("AWS::IAM::"))
    {
        types.insert(resource.type_name.as_str());
        if NAME_PROPERTIES.iter().any(|(type_name, name)| {
            *type_name == resource.type_name && resource.properties.get(name).is_some()
        }) {
            capability = Capability::CapabilityNamedIam;
        }
    }
    let types = Vec::from_iter(types).join(", ");
    (!types.is_empty()).then(|| {
        (
            capability,
            format!("The following resource(s) require capabilities: [{types}]"),
        )
    })
}
