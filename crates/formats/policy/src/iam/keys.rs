//! Distinguishes a condition key that is absent from a request from one that AWS would set and Levada does not.
//!
//! Treating the latter as absent would disable a Deny, and make `ForAllValues` and `IfExists` allow everything. Each service
//! therefore declares its keys, and a condition on any other key of that service fails closed.

/// A service-specific condition key from AWS's "Service Authorization Reference". A name that ends in `:`, `/` or `-` is a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConditionKey {
    /// The key is missing only from requests that would lack it on AWS.
    Supported(&'static str),
    /// A prefix under which the resource's tags appear, in addition to `aws:ResourceTag/`.
    ResourceTags(&'static str),
    /// AWS sets the key only for actions whose names contain one of these lowercase texts. For those actions, a missing
    /// key fails closed.
    OnlyFor(&'static str, &'static [&'static str]),
}

impl ConditionKey {
    /// The key's name, or its prefix.
    pub const fn name(self) -> &'static str {
        let (Self::Supported(name) | Self::ResourceTags(name) | Self::OnlyFor(name, _)) = self;
        name
    }

    /// Whether the key has the same service prefix as an action or another key.
    pub fn shares_service(self, other: &str) -> bool {
        service_of(self.name()).eq_ignore_ascii_case(service_of(other))
    }

    fn covers(self, key: &str) -> bool {
        let name = self.name();
        let compared = if name.ends_with([':', '/', '-']) {
            key.get(..name.len())
        } else {
            Some(key)
        };
        compared.is_some_and(|key| key.eq_ignore_ascii_case(name))
    }
}

fn service_of(name: &str) -> &str {
    name.split_once(':').map_or("", |(service, _)| service)
}

/// Whether `key`, in lower case and missing from a request for `action`, might have had a value at AWS.
pub(super) fn is_unsupported(declared: &[ConditionKey], key: &str, action: &str) -> bool {
    let Some((service, name)) = action.split_once(':') else {
        return false;
    };
    // The keys of a token's claims begin with its issuer's host name. A provider may omit a claim that a Deny relies on,
    // as Microsoft Entra ID does with long lists of groups.
    if name.eq_ignore_ascii_case("AssumeRoleWithWebIdentity")
        && !["aws", "iam", "sts"].contains(&service_of(key))
    {
        return !key.ends_with(":sub") && !key.ends_with(":aud");
    }
    if !service_of(key).eq_ignore_ascii_case(service) {
        return false;
    }
    match declared.iter().find(|declared| declared.covers(key)) {
        None => true,
        Some(ConditionKey::Supported(_) | ConditionKey::ResourceTags(_)) => false,
        Some(ConditionKey::OnlyFor(_, actions)) => {
            let name = name.to_ascii_lowercase();
            actions.iter().any(|part| name.contains(part))
        }
    }
}
