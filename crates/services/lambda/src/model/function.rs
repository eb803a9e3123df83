//! A function's row, which includes its aliases.
//!
//! A `scope` argument selects a version's or alias's own settings, or the function's if it is `None`.

use std::collections::BTreeMap;

use levada_broker::{Broker, Document};
use levada_host::tags::Tags;
use serde::{Deserialize, Serialize};

use crate::format::new_id;
use crate::limits::{MEMORY_MB_DEFAULT, TIMEOUT_SECS_DEFAULT};
use crate::model::name::ResourceKey;
use crate::model::policy::Policy;
use crate::shapes::{Attachments, FunctionSettings, UrlSettings};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
    pub(crate) revision: String,
    pub(crate) settings: FunctionSettings,
    /// The package's SHA-256 in base64. Empty if the function was only registered by a supervisor.
    pub(crate) code_sha256: String,
    pub(crate) code_bytes: u64,
    /// Whether a supervisor has ever registered for the function.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_supervised: bool,
    pub(crate) tags: Tags,
    #[serde(rename = "concurrency")]
    pub(crate) reserved_concurrency: Option<u32>,
    pub(crate) event_settings: Option<EventSettings>,
    pub(crate) policy: Policy,
    #[serde(rename = "kept")]
    pub(crate) attachments: Attachments,
    /// The highest version number ever published.
    #[serde(rename = "versions")]
    pub(crate) last_version: u64,
    pub(crate) aliases: BTreeMap<String, Alias>,
    /// The settings of versions and aliases, by version number or alias name.
    #[serde(rename = "qualified")]
    pub(crate) scopes: BTreeMap<String, ScopedSettings>,
}

/// The mutable settings of a version or alias.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ScopedSettings {
    policy: Policy,
    /// The version's `RevisionId`, if a policy change has replaced the one that it was published with.
    revision: Option<String>,
    event_settings: Option<EventSettings>,
    #[serde(rename = "kept")]
    attachments: Attachments,
}

/// An event invoke configuration.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct EventSettings {
    pub(crate) modified_ms: u64,
    pub(crate) age_max_secs: Option<u32>,
    pub(crate) retries_max: Option<u32>,
    /// The ARN of the on-failure destination.
    pub(crate) on_failure: Option<String>,
    pub(crate) on_success: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Alias {
    /// A version number or `$LATEST`.
    pub(crate) version: String,
    pub(crate) description: String,
    pub(crate) revision: String,
    /// An additional version and its share of invocations.
    #[serde(rename = "other")]
    pub(crate) canary: Option<(String, f64)>,
}

impl Alias {
    /// Chooses the version of one invocation by weight.
    pub(crate) fn choose_version(&self) -> &str {
        match &self.canary {
            Some((version, weight)) if rand::random::<f64>() < *weight => version,
            _ => &self.version,
        }
    }

    pub(crate) fn versions(&self) -> impl Iterator<Item = &str> {
        let canary = self.canary.as_ref().map(|(version, _)| version.as_str());
        std::iter::once(self.version.as_str()).chain(canary)
    }
}

impl Document for Function {
    const KIND: &'static str = "function";
}

impl Function {
    pub(crate) fn new(name: &str, now_ms: u64) -> Self {
        Self {
            name: name.to_owned(),
            created_ms: now_ms,
            updated_ms: now_ms,
            revision: new_id(),
            ..Self::default()
        }
    }

    pub(crate) fn find(broker: &Broker, key: &ResourceKey) -> Option<Self> {
        broker.catalog().document(&key.to_string())
    }

    /// Checks the local catalog without parsing the row.
    pub(crate) fn exists(broker: &Broker, key: &ResourceKey) -> bool {
        broker
            .catalog()
            .value(Self::KIND, &key.to_string())
            .is_some()
    }

    /// Yields `None` for the function itself, then the name of each version and alias that has its own settings.
    pub(crate) fn all_scopes(&self) -> impl Iterator<Item = Option<&str>> {
        std::iter::once(None).chain(self.scopes.keys().map(|name| Some(name.as_str())))
    }

    fn scope_mut(&mut self, name: &str) -> &mut ScopedSettings {
        self.scopes.entry(name.to_owned()).or_default()
    }

    pub(crate) fn policy(&self, scope: Option<&str>) -> &Policy {
        match scope {
            None => &self.policy,
            Some(name) => self
                .scopes
                .get(name)
                .map_or(Policy::EMPTY, |scope| &scope.policy),
        }
    }

    pub(crate) fn policy_mut(&mut self, scope: Option<&str>) -> &mut Policy {
        match scope {
            None => &mut self.policy,
            Some(name) => &mut self.scope_mut(name).policy,
        }
    }

    pub(crate) fn attachments(&self, scope: Option<&str>) -> Option<&Attachments> {
        match scope {
            None => Some(&self.attachments),
            Some(name) => Some(&self.scopes.get(name)?.attachments),
        }
    }

    pub(crate) fn attachments_mut(&mut self, scope: Option<&str>) -> &mut Attachments {
        match scope {
            None => &mut self.attachments,
            Some(name) => &mut self.scope_mut(name).attachments,
        }
    }

    pub(crate) fn event_settings(&self, scope: Option<&str>) -> Option<&EventSettings> {
        match scope {
            None => self.event_settings.as_ref(),
            Some(name) => self.scopes.get(name)?.event_settings.as_ref(),
        }
    }

    pub(crate) fn event_settings_mut(&mut self, scope: Option<&str>) -> &mut Option<EventSettings> {
        match scope {
            None => &mut self.event_settings,
            Some(name) => &mut self.scope_mut(name).event_settings,
        }
    }

    pub(crate) fn url(&self, scope: Option<&str>) -> Option<&UrlSettings> {
        self.attachments(scope)?.function_url_config.as_ref()
    }

    /// Returns `None` for a version that still has the revision it was published with.
    pub(crate) fn revision(&self, scope: Option<&str>) -> Option<&str> {
        let Some(name) = scope else {
            return Some(&self.revision);
        };
        match self.aliases.get(name) {
            Some(alias) => Some(&alias.revision),
            None => self.scopes.get(name)?.revision.as_deref(),
        }
    }

    pub(crate) fn bump_revision(&mut self, scope: Option<&str>) {
        match scope {
            None => self.revision = new_id(),
            Some(name) => match self.aliases.get_mut(name) {
                Some(alias) => alias.revision = new_id(),
                None => self.scope_mut(name).revision = Some(new_id()),
            },
        }
    }

    pub(crate) fn timeout_secs(&self) -> u64 {
        self.settings.timeout.unwrap_or(TIMEOUT_SECS_DEFAULT).into()
    }

    pub(crate) fn memory_mb(&self) -> u64 {
        self.settings
            .memory_size
            .unwrap_or(MEMORY_MB_DEFAULT)
            .into()
    }

    /// Whether the function's reserved concurrency is zero, which prevents all invocations.
    pub(crate) fn is_throttled(&self) -> bool {
        self.reserved_concurrency == Some(0)
    }

    pub(crate) fn default_log_group(&self) -> String {
        format!("/aws/lambda/{}", self.name)
    }

    pub(crate) fn log_group(&self) -> String {
        let configured = self
            .settings
            .logging_config
            .as_ref()
            .and_then(|config| config.log_group.clone());
        configured.unwrap_or_else(|| self.default_log_group())
    }

    pub(crate) fn role(&self) -> Option<&str> {
        self.settings.role.as_deref()
    }
}

impl FunctionSettings {
    pub(crate) fn variables(&self) -> Option<&BTreeMap<String, String>> {
        self.environment.as_ref()?.variables.as_ref()
    }

    pub(crate) fn dead_letter_arn(&self) -> Option<&str> {
        let arn = self.dead_letter_config.as_ref()?.target_arn.as_deref();
        arn.filter(|arn| !arn.is_empty())
    }
}
