//! Hides the password of a subscription's URL in responses, as AWS does.

/// The endpoint with `****` in place of a password. The rest must be returned as it was sent, which `url` would normalize.
pub(super) fn redact_password(endpoint: &str) -> String {
    let redacted = || {
        let (scheme, rest) = endpoint.split_once("://")?;
        let authority = rest.split(['/', '?', '#']).next()?;
        let (credentials, host_and_path) = rest.split_at(authority.rfind('@')?);
        let (user, _) = credentials.split_once(':')?;
        Some(format!("{scheme}://{user}:****{host_and_path}"))
    };
    redacted().unwrap_or_else(|| endpoint.to_owned())
}
