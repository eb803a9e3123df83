//! Dynamic references, such as `{{resolve:ssm:/app/size}}`.

/// The first dynamic reference in a string.
pub(crate) struct Reference<'a> {
    pub(crate) before: &'a str,
    pub(crate) after: &'a str,
    /// The SSM parameter as `name` or `name:version`.
    pub(crate) parameter: &'a str,
    pub(crate) is_secure: bool,
}

pub(crate) fn find(text: &str) -> Result<Option<Reference<'_>>, String> {
    let Some((before, rest)) = text.split_once("{{resolve:") else {
        return Ok(None);
    };
    let (reference, after) = rest
        .split_once("}}")
        .ok_or("a dynamic reference has no closing }}")?;
    let (service, parameter) = reference.split_once(':').unwrap_or((reference, ""));
    if !matches!(service, "ssm" | "ssm-secure") {
        return Err(format!(
            "dynamic references to {service} are not supported; use ssm or ssm-secure"
        ));
    }
    Ok(Some(Reference {
        before,
        after,
        parameter,
        is_secure: service != "ssm",
    }))
}
