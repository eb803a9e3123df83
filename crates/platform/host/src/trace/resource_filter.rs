//! Selects the steps of a resource, which a user specifies by its ARN, name or queue URL.

/// An empty filter includes every step.
#[derive(Clone, Copy, Debug)]
pub struct ResourceFilter<'a>(&'a str);

impl<'a> ResourceFilter<'a> {
    /// A URL stands for the name in its last segment.
    pub fn new(text: &'a str) -> Self {
        match text.trim_end_matches('/').rsplit_once('/') {
            Some((start, name)) if start.contains("://") => Self(name),
            _ => Self(text),
        }
    }

    /// Whether the step with this resource and target belongs to the selected resource.
    pub fn includes(self, resource: &str, target: &str) -> bool {
        self.0.is_empty() || self.matches(resource) || self.matches(target)
    }

    /// A text that every matching ARN contains.
    pub(super) fn substring(self) -> &'a str {
        let unqualified = ParsedArn::parse(self.0).map_or(self.0, |parts| parts.path);
        unqualified.rsplit([':', '/']).next().unwrap_or_default()
    }

    fn matches(self, arn: &str) -> bool {
        let Some(parts) = ParsedArn::parse(arn) else {
            return false;
        };
        let (parent, name) = parts.path.rsplit_once('/').unwrap_or(("", parts.path));
        let group = (parts.kind == "schedule").then_some(parent);
        match ParsedArn::parse(self.0) {
            Some(own) if own.scope != parts.scope => false,
            Some(own) if own.kind == "schedule-group" && group == Some(own.path) => true,
            Some(own) => (own.kind, own.path) == (parts.kind, parts.path),
            None => [Some(parts.path), Some(name), group].contains(&Some(self.0)),
        }
    }
}

/// An ARN without the version, alias, stream or consumer of its resource.
struct ParsedArn<'a> {
    /// The text up to the account.
    scope: &'a str,
    /// Such as `function`. Empty for a queue, topic or bucket.
    kind: &'a str,
    /// The name, after the bus of a rule or the group of a schedule.
    path: &'a str,
}

impl<'a> ParsedArn<'a> {
    fn parse(arn: &'a str) -> Option<Self> {
        let mut fields = arn.strip_prefix("arn:")?.splitn(5, ':');
        let (service, resource) = (fields.nth(1)?, fields.nth(2)?);
        let (kind, rest) = match resource.split_once([':', '/']) {
            Some(split) if !matches!(service, "sqs" | "sns" | "s3") => split,
            _ => ("", resource),
        };
        let has_path = matches!(kind, "rule" | "schedule" | "log-group");
        Some(Self {
            scope: &arn[..arn.len() - resource.len()],
            kind,
            path: rest.split(|c| c == ':' || (c == '/' && !has_path)).next()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_matches_only_its_resource() {
        let arn = |text: &str| match text.split_once(' ') {
            Some((service, rest)) => format!("arn:aws:{service}:us-east-1:000000000000:{rest}"),
            None => text.to_owned(),
        };
        for (filter, resource, expected) in [
            ("a", "sqs a", true),
            ("a", "sqs ab", false),
            ("A", "sqs a", false),
            ("a", "arn:aws:s3:::a", true),
            ("http://host/000000000000/a/", "sqs a", true),
            ("sqs a", "sns a", false),
            ("sqs a", "arn:aws:sqs:eu-west-1:000000000000:a", false),
            ("lambda function:a", "lambda function:a:live", true),
            ("lambda function:a:7", "lambda function:a", true),
            ("live", "lambda function:a:live", false),
            (
                "dynamodb table/a/stream/2030-01-01T00:00",
                "dynamodb table/a",
                true,
            ),
            ("events rule/a", "events rule/a/b", false),
            ("b", "events rule/a/b", true),
            ("a/b", "events rule/a/b", true),
            ("scheduler schedule-group/g", "scheduler schedule/g/a", true),
            ("scheduler schedule/g/a", "scheduler schedule/g/ab", false),
            ("scheduler schedule/g/a", "scheduler schedule/h/a", false),
            ("g", "scheduler schedule/g/a", true),
            ("arn:", "sqs a", false),
        ] {
            let (filter, resource) = (arn(filter), arn(resource));
            let filter = ResourceFilter::new(&filter);
            assert_eq!(
                filter.includes("", &resource),
                expected,
                "{filter:?} {resource}"
            );
            assert!(!expected || resource.contains(filter.substring()));
        }
    }
}
