//! The session tags and the source identity that an identity provider puts into its tokens.
//!
//! Policies can depend on both, so a malformed claim invalidates the token. Source: "Pass session tags in AWS STS" and
//! "Monitor and control actions taken with assumed roles" in the IAM user guide.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

/// The claim with all tags. In the flattened format, it is the prefix of one claim for each.
const TAGS: &str = "https://aws.amazon.com/tags";
const SOURCE_IDENTITY: &str = "https://aws.amazon.com/source_identity";
/// AWS's limits for a session.
const TAGS_MAX: usize = 50;
const KEY_CHARS_MAX: usize = 128;
const VALUE_CHARS_MAX: usize = 256;
const SOURCE_IDENTITY_CHARS_MAX: usize = 256;

/// What a token adds to its sessions.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionClaims {
    pub(crate) tags: Vec<(String, String)>,
    pub(crate) transitive: Vec<String>,
    pub(crate) source_identity: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Tags {
    principal_tags: BTreeMap<String, TagValue>,
    transitive_tag_keys: Vec<String>,
}

/// A tag has exactly one value.
#[derive(Deserialize)]
#[serde(untagged)]
enum TagValue {
    Text(String),
    List([String; 1]),
}

impl SessionClaims {
    /// Reads the nested and the flattened format. Returns `None` if a claim is malformed or exceeds a limit.
    pub(crate) fn parse(claims: &BTreeMap<String, Value>) -> Option<Self> {
        let nested = claims.get(TAGS).map(Tags::deserialize).transpose().ok()?;
        let mut found = nested.unwrap_or_default();
        for (name, value) in claims {
            let path = name.strip_prefix(TAGS).unwrap_or_default();
            if let Some(key) = path.strip_prefix("/principal_tags/") {
                let value = TagValue::deserialize(value).ok()?;
                found.principal_tags.insert(key.to_owned(), value);
            } else if path == "/transitive_tag_keys" {
                let keys = Vec::<String>::deserialize(value).ok()?;
                found.transitive_tag_keys.extend(keys);
            }
        }
        let tags = found.principal_tags.into_iter();
        let tags = tags.map(|(key, TagValue::Text(value) | TagValue::List([value]))| (key, value));
        let source_identity = claims.get(SOURCE_IDENTITY).map(String::deserialize);
        let parsed = Self {
            tags: tags.collect(),
            transitive: found.transitive_tag_keys,
            source_identity: source_identity.transpose().ok()?,
        };
        parsed.is_within_limits().then_some(parsed)
    }

    fn is_within_limits(&self) -> bool {
        let fits = |text: &String, max| text.chars().count() <= max;
        let mut keys = self.tags.iter().map(|(key, _)| key).chain(&self.transitive);
        self.tags.len().max(self.transitive.len()) <= TAGS_MAX
            && keys.all(|key| fits(key, KEY_CHARS_MAX))
            && self
                .tags
                .iter()
                .all(|(_, value)| fits(value, VALUE_CHARS_MAX))
            && self
                .source_identity
                .iter()
                .all(|name| fits(name, SOURCE_IDENTITY_CHARS_MAX))
    }
}
