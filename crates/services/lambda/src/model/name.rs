//! Resource keys, ARNs, and the forms in which a request can name a function.

use levada_host::Failure;
use levada_types::{AccountId, Region};
use levada_wire::AwsError;
use levada_wire::lambda::LATEST;

use crate::error::invalid;

const NAME_CHARS_MAX: usize = 64;
const ARN_CHARS_MAX: usize = 140;
const QUALIFIER_CHARS_MAX: usize = 128;
/// Maximum number of characters of an invalid value that an error message quotes.
const QUOTED_CHARS_MAX: usize = 1_024;
/// The patterns that AWS's errors quote.
const QUALIFIER_PATTERN: &str = r"\$(LATEST(\.PUBLISHED)?)|[a-zA-Z0-9-_$]+";
const EXISTING_FUNCTION_PATTERN: &str = r"(arn:(aws[a-zA-Z-]*)?:lambda:)?((eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\d{1}:)?(\d{12}:)?(function:)?([a-zA-Z0-9-_\.]+)(:(\$LATEST(\.PUBLISHED)?|[a-zA-Z0-9-_]+))?";

const NEW_FUNCTION_PATTERN: &str = r"(arn:(aws[a-zA-Z-]*)?:lambda:)?((eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\d{1}:)?(\d{12}:)?(function:)?([a-zA-Z0-9-_]+)(:(\$LATEST|[a-zA-Z0-9-_]+))?";

/// Identifies a function, layer, mapping or code signing configuration. It displays as the name of its row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ResourceKey {
    pub(crate) account: AccountId,
    pub(crate) region: Region,
    pub(crate) name: String,
}

impl std::fmt::Display for ResourceKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}/{}", self.account, self.region, self.name)
    }
}

impl ResourceKey {
    pub(crate) fn new(account: AccountId, region: &Region, name: &str) -> Self {
        Self {
            account,
            region: region.clone(),
            name: name.to_owned(),
        }
    }

    pub(crate) fn parse(row_name: &str) -> Option<Self> {
        let mut parts = row_name.splitn(3, '/');
        Some(Self {
            account: parts.next()?.parse().ok()?,
            region: parts.next()?.parse().ok()?,
            name: parts.next()?.to_owned(),
        })
    }

    /// The row name of a function's or layer's version. Such names sort by number.
    pub(crate) fn version_row(&self, number: u64) -> String {
        format!("{self}/{number:012}")
    }

    pub(crate) fn arn_of(&self, resource_type: &str) -> String {
        let Self {
            account,
            region,
            name,
        } = self;
        let partition = region.partition();
        format!("arn:{partition}:lambda:{region}:{account}:{resource_type}:{name}")
    }

    /// The ARN of the function with this key.
    pub(crate) fn arn(&self) -> String {
        self.arn_of("function")
    }

    pub(crate) fn qualified_arn(&self, qualifier: Option<&str>) -> String {
        match qualifier {
            Some(qualifier) => format!("{}:{qualifier}", self.arn()),
            None => self.arn(),
        }
    }
}

/// A function, optionally with a version or alias.
#[derive(Clone, Debug)]
pub(crate) struct FunctionRef {
    pub(crate) key: ResourceKey,
    /// The version or alias exactly as requested, which can be `$LATEST`.
    pub(crate) qualifier: Option<String>,
}

impl FunctionRef {
    pub(crate) fn new(key: &ResourceKey, qualifier: Option<&str>) -> Self {
        Self {
            key: key.clone(),
            qualifier: qualifier.map(str::to_owned),
        }
    }

    pub(crate) fn from_arn(arn: &str) -> Option<Self> {
        let name = FunctionName::parse(arn)?;
        let key = ResourceKey::new(name.account?, &name.region?, name.name);
        Some(Self::new(&key, name.qualifier))
    }

    /// The qualifier, unless it is `$LATEST`, which shares the function's policy and settings.
    pub(crate) fn scope(&self) -> Option<&str> {
        self.qualifier.as_deref().filter(|name| *name != LATEST)
    }

    pub(crate) fn arn(&self) -> String {
        self.key.qualified_arn(self.qualifier.as_deref())
    }

    /// The ARN without `$LATEST`, as resource policies name it.
    pub(crate) fn scope_arn(&self) -> String {
        self.key.qualified_arn(self.scope())
    }

    /// The ARN with `$LATEST` if there is no other qualifier.
    pub(crate) fn explicit_arn(&self) -> String {
        self.key.qualified_arn(self.scope().or(Some(LATEST)))
    }
}

/// A function's name, ARN or partial ARN.
#[derive(Debug)]
pub(crate) struct FunctionName<'a> {
    pub(crate) region: Option<Region>,
    pub(crate) account: Option<AccountId>,
    pub(crate) name: &'a str,
    pub(crate) qualifier: Option<&'a str>,
}

/// Whether a qualifier is a version number. An alias cannot consist of digits only.
pub(crate) fn is_version_number(qualifier: &str) -> bool {
    !qualifier.is_empty() && qualifier.bytes().all(|byte| byte.is_ascii_digit())
}

const fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_')
}

impl<'a> FunctionName<'a> {
    fn parse(mut text: &'a str) -> Option<Self> {
        if let Some(rest) = text.strip_prefix("arn:") {
            let (partition, rest) = rest.split_once(':')?;
            let is_aws = partition.is_empty() || partition.starts_with("aws");
            text = rest.strip_prefix("lambda:").filter(|_| is_aws)?;
        }
        let (mut region, mut account) = (None, None);
        if let Some((first, rest)) = text.split_once(':')
            && first.split('-').count() >= 3
            && first.ends_with(|c: char| c.is_ascii_digit())
            && rest.contains(':')
            && let Ok(parsed) = first.parse()
        {
            (region, text) = (Some(parsed), rest);
        }
        if let Some((first, rest)) = text.split_once(':')
            && first.len() == 12
            && let Ok(parsed) = first.parse()
        {
            (account, text) = (Some(parsed), rest);
        }
        let mut parts = text
            .strip_prefix("function:")
            .unwrap_or(text)
            .splitn(2, ':');
        let (name, qualifier) = (parts.next()?, parts.next());
        let is_name = |text: &str| !text.is_empty() && text.chars().all(is_name_char);
        let is_valid =
            is_name(name) && qualifier.is_none_or(|text| text == LATEST || is_name(text));
        is_valid.then_some(Self {
            region,
            account,
            name,
            qualifier,
        })
    }

    /// Parses a request's `FunctionName` and checks its `Qualifier`. The name of a new function has stricter limits.
    pub(crate) fn validate(
        text: &'a str,
        qualifier: Option<&str>,
        is_new: bool,
    ) -> Result<Self, Failure> {
        let parsed = Self::parse(text);
        let mut violations = Vec::new();
        if let Some(qualifier) = qualifier {
            if qualifier != "$LATEST.PUBLISHED"
                && !qualifier.chars().all(|c| is_name_char(c) || c == '$')
            {
                violations.push(pattern_violation("qualifier", qualifier, QUALIFIER_PATTERN));
            }
            violations.extend(length_violation(
                "qualifier",
                qualifier,
                QUALIFIER_CHARS_MAX,
            ));
        }
        if is_new {
            violations.extend(length_violation("functionName", text, ARN_CHARS_MAX));
        }
        if parsed.is_none() {
            let pattern = if is_new {
                NEW_FUNCTION_PATTERN
            } else {
                EXISTING_FUNCTION_PATTERN
            };
            violations.push(pattern_violation("functionName", text, pattern));
        }
        let Some(parsed) = parsed.filter(|_| violations.is_empty()) else {
            return Err(AwsError::validation_exception(format_violations(&violations)).into());
        };
        match length_violation("functionName", parsed.name, NAME_CHARS_MAX) {
            Some(violation) if is_new => Err(invalid(format_violations(&[violation]))),
            _ => Ok(parsed),
        }
    }
}

fn violation(member: &str, value: &str, rule: &str) -> String {
    format!(
        "Value '{value:.QUOTED_CHARS_MAX$}' at '{member}' failed to satisfy constraint: Member must {rule}"
    )
}

fn pattern_violation(member: &str, value: &str, pattern: &str) -> String {
    let rule = format!("satisfy regular expression pattern: {pattern}");
    violation(member, value, &rule)
}

fn length_violation(member: &str, value: &str, max: usize) -> Option<String> {
    let rule = || format!("have length less than or equal to {max}");
    (value.len() > max).then(|| violation(member, value, &rule()))
}

fn format_violations(violations: &[String]) -> String {
    let (count, list) = (violations.len(), violations.join("; "));
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} validation error{plural} detected: {list}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn function_name_accepts_names_partial_arns_and_full_arns() {
        for (text, qualifier) in [
            ("f", None),
            ("function:f:$LATEST", Some(LATEST)),
            ("123456789012:f", None),
            (
                "arn:aws:lambda:eu-west-1:123456789012:function:f:live",
                Some("live"),
            ),
        ] {
            let parsed = FunctionName::parse(text).unwrap();
            assert_eq!((parsed.name, parsed.qualifier), ("f", qualifier));
        }
        for text in [
            "",
            "a b",
            "arn:aws:sqs:eu-west-1:123456789012:f",
            "f:a:b",
            "f:$latest",
        ] {
            assert!(FunctionName::parse(text).is_none(), "{text}");
        }
    }
}
