//! Tells a condition key that is absent from a request from one that AWS would set and Levada does not.
//!
//! Treating the latter as absent would disable a Deny, and make `ForAllValues` and `IfExists` allow everything. A condition on such a
//! key therefore fails closed. Source: the "Service Authorization Reference". docs/operations/policies.md lists the keys.

/// Services here that have condition keys of their own. Any of their keys that is not listed below is unsupported.
const SERVICES: &[&str] = &["cloudwatch", "dynamodb", "iam", "kms", "lambda", "sts"];

/// Keys that are missing only where they would be missing at AWS. One that ends in `:` or `/` is a prefix.
const SUPPORTED: &[&str] = &[
    "cloudwatch:namespace",
    "iam:awsservicename",
    "iam:passedtoservice",
    "iam:permissionsboundary",
    "iam:policyarn",
    "iam:resourcetag/",
    "kms:bypasspolicylockoutsafetycheck",
    "kms:calleraccount",
    "kms:customermasterkeyspec",
    "kms:customermasterkeyusage",
    "kms:datakeypairspec",
    "kms:encryptioncontext:",
    "kms:encryptioncontextkeys",
    "kms:granteeprincipal",
    "kms:grantisforawsresource",
    "kms:grantoperations",
    "kms:keyagreementalgorithm",
    "kms:keyorigin",
    "kms:keyspec",
    "kms:keyusage",
    "kms:macalgorithm",
    "kms:messagetype",
    "kms:multiregion",
    "kms:replicaregion",
    "kms:requestalias",
    "kms:retiringprincipal",
    "kms:rotationperiodindays",
    "kms:schedulekeydeletionpendingwindowindays",
    "kms:signingalgorithm",
    "kms:viaservice",
    "kms:wrappingalgorithm",
    "kms:wrappingkeyspec",
    "lambda:eventsourcetoken",
    "lambda:sourcefunctionarn",
    "sts:durationseconds",
    "sts:externalid",
    "sts:rolesessionname",
    "sts:sourceidentity",
    "sts:transitivetagkeys",
];

const FUNCTION_SETTINGS: &[&str] = &["createfunction", "updatefunctionconfiguration"];

/// Keys that AWS sets only for certain actions, with a part of those actions' names. For other actions they are absent.
const PER_ACTION: &[(&str, &[&str])] = &[
    (
        "cloudwatch:alarmactions",
        &["putmetricalarm", "putcompositealarm"],
    ),
    ("iam:associatedresourcearn", &["passrole"]),
    ("kms:encryptionalgorithm", &["crypt", "generatedatakey"]),
    ("kms:expirationmodel", &["importkeymaterial"]),
    ("kms:grantconstrainttype", &["creategrant"]),
    ("kms:reencryptonsamekey", &["reencrypt"]),
    ("kms:validto", &["importkeymaterial"]),
    ("lambda:functionarn", &["eventsourcemapping", "functionurl"]),
    ("lambda:functionurlauthtype", &["functionurl"]),
    ("lambda:invokedviafunctionurl", &["invokefunction"]),
    ("lambda:principal", &["addpermission", "removepermission"]),
    ("lambda:layer", FUNCTION_SETTINGS),
    ("lambda:securitygroupids", FUNCTION_SETTINGS),
    ("lambda:subnetids", FUNCTION_SETTINGS),
    ("lambda:vpcids", FUNCTION_SETTINGS),
    (
        "lambda:codesigningconfigarn",
        &["createfunction", "putfunctioncodesigningconfig"],
    ),
];

/// Whether `key`, in lower case and missing from a request for `action`, might have had a value at AWS.
pub(super) fn is_unsupported(key: &str, action: &str) -> bool {
    let (Some((namespace, _)), Some((service, name))) =
        (key.split_once(':'), action.split_once(':'))
    else {
        return false;
    };
    // The keys of a token's claims begin with its issuer's host name. Only two claims are read.
    if namespace.contains('.') {
        return name.eq_ignore_ascii_case("AssumeRoleWithWebIdentity")
            && !key.ends_with(":sub")
            && !key.ends_with(":aud");
    }
    if !namespace.eq_ignore_ascii_case(service) || !SERVICES.contains(&namespace) {
        return false;
    }
    if let Some((_, actions)) = PER_ACTION.iter().find(|(listed, _)| *listed == key) {
        let name = name.to_ascii_lowercase();
        return actions.iter().any(|part| name.contains(part));
    }
    !SUPPORTED
        .iter()
        .any(|listed| key == *listed || (listed.ends_with([':', '/']) && key.starts_with(listed)))
}
