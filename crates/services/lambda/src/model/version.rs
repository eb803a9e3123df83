//! Published versions, and the resolution of a qualifier to one.

use levada_broker::{Broker, Document, RouteError};
use levada_wire::lambda::LATEST;
use serde::{Deserialize, Serialize};

use crate::model::function::{Alias, Function};
use crate::model::lookup;
use crate::model::name::{FunctionRef, ResourceKey, is_version_number};

/// An immutable snapshot of a function.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Version {
    pub(crate) number: u64,
    /// The version's own description, which overrides the function's.
    pub(crate) description: Option<String>,
    pub(crate) function: Function,
}

impl Document for Version {
    const KIND: &'static str = "function-version";
}

impl Version {
    /// Takes a snapshot of a function's code and settings as its next version.
    pub(crate) fn next(function: &Function, description: Option<String>) -> Self {
        Self {
            number: function.last_version + 1,
            description: description.filter(|text| !text.is_empty()),
            function: Function {
                settings: function.settings.clone(),
                code_sha256: function.code_sha256.clone(),
                code_bytes: function.code_bytes,
                ..Function::new(&function.name, function.updated_ms)
            },
        }
    }

    /// Whether the function is unchanged since this version.
    pub(crate) fn is_current(&self, function: &Function) -> bool {
        self.function.settings == function.settings
            && self.function.code_sha256 == function.code_sha256
    }

    /// Returns `None` for `$LATEST` and for a deleted version.
    pub(crate) fn find(broker: &Broker, key: &ResourceKey, version: &str) -> Option<Self> {
        broker
            .catalog()
            .document(&key.version_row(version.parse().ok()?))
    }
}

/// How an alias with two versions is resolved.
#[derive(Clone, Copy)]
pub(crate) enum Routing {
    Primary,
    /// Chooses a version at random by weight, as for an invocation.
    Weighted,
}

/// An existing function, and the version that a qualifier selects.
#[derive(Clone)]
pub(crate) struct Resolved {
    pub(crate) target: FunctionRef,
    pub(crate) function: Function,
    /// The published version, or `None` for `$LATEST`.
    pub(crate) version: Option<Version>,
}

impl Resolved {
    /// Resolves a qualifier in the local catalog.
    pub(crate) fn find(broker: &Broker, target: &FunctionRef, routing: Routing) -> Option<Self> {
        let function = Function::find(broker, &target.key)?;
        let qualifier = target.scope().unwrap_or(LATEST);
        let name = match (function.aliases.get(qualifier), routing) {
            (Some(alias), Routing::Primary) => &alias.version,
            (Some(alias), Routing::Weighted) => alias.choose_version(),
            // Reject leading zeros: `01` would select version 1 but bypass the policies that name it as `1`.
            (None, _) if qualifier.starts_with('0') => return None,
            (None, _) => qualifier,
        };
        let version = match name {
            LATEST => None,
            number => Some(Version::find(broker, &target.key, number)?),
        };
        Some(Self {
            target: target.clone(),
            function,
            version,
        })
    }

    /// Like [`Self::find`], but confirms a miss with the catalog's leader.
    pub(crate) async fn load(
        broker: &Broker,
        target: &FunctionRef,
        routing: Routing,
    ) -> Result<Option<Self>, RouteError> {
        lookup(broker, || Self::find(broker, target, routing)).await
    }

    /// The code and settings of the selected version.
    pub(crate) fn snapshot(&self) -> &Function {
        self.version
            .as_ref()
            .map_or(&self.function, |version| &version.function)
    }

    pub(crate) fn version_name(&self) -> String {
        self.version
            .as_ref()
            .map_or_else(|| LATEST.to_owned(), |version| version.number.to_string())
    }
}

/// The worker groups that an invocation prefers: its version, then the alias that resolved to it.
pub(crate) fn preferred_groups(qualifier: Option<&str>, version: &str) -> Vec<String> {
    let alias = qualifier.filter(|name| *name != version);
    std::iter::once(version)
        .chain(alias)
        .filter(|name| *name != LATEST)
        .map(str::to_owned)
        .collect()
}

/// The version in a result of [`preferred_groups`].
pub(crate) fn version_of(groups: &[String]) -> &str {
    let number = groups.first().filter(|name| is_version_number(name));
    number.map_or(LATEST, String::as_str)
}

impl Function {
    /// The [`preferred_groups`] of the next invocation.
    pub(crate) fn worker_groups(&self, qualifier: Option<&str>) -> Vec<String> {
        let name = qualifier.unwrap_or(LATEST);
        preferred_groups(
            qualifier,
            self.aliases.get(name).map_or(name, Alias::choose_version),
        )
    }

    /// Whether a qualifier is an alias with two versions.
    pub(crate) fn is_weighted(&self, qualifier: Option<&str>) -> bool {
        let alias = qualifier.and_then(|name| self.aliases.get(name));
        alias.is_some_and(|alias| alias.canary.is_some())
    }

    /// Whether a version or alias exists. Avoids parsing the version's row.
    pub(crate) fn has_qualifier(&self, broker: &Broker, key: &ResourceKey, name: &str) -> bool {
        let is_published = |number| {
            broker
                .catalog()
                .value(Version::KIND, &key.version_row(number))
                .is_some()
        };
        name == LATEST || self.aliases.contains_key(name) || name.parse().is_ok_and(is_published)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worker_group_of_a_version_is_preferred_over_that_of_its_alias() {
        assert_eq!(preferred_groups(Some("prod"), "2"), ["2", "prod"]);
        assert_eq!(preferred_groups(Some("prod"), LATEST), ["prod"]);
        assert_eq!(preferred_groups(Some("2"), "2"), ["2"]);
        assert!(preferred_groups(None, LATEST).is_empty());
    }
}
