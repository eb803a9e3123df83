//! The sampling rates of accounts, which are catalog values.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use levada_broker::{Broker, Document};
use levada_types::AccountId;
use serde::{Deserialize, Serialize};

/// The cache is cleared when it has this many accounts.
const CACHED_MAX: usize = 4_096;

/// The share of new messages that are traced, in parts per million.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rate(u32);

impl Rate {
    /// No message.
    pub const OFF: Self = Self(0);
    /// Every message.
    pub const ALL: Self = Self(1_000_000);

    /// A positive percentage is never rounded to [`Self::OFF`].
    pub fn from_percent(percent: f64) -> Self {
        Self(((percent * 10_000.0).round() as u32).clamp((percent > 0.0).into(), Self::ALL.0))
    }

    /// The rate as a percentage.
    pub fn percent(self) -> f64 {
        f64::from(self.0) / 10_000.0
    }

    /// Decides by a uniformly distributed number.
    pub(super) const fn includes(self, random: u64) -> bool {
        random % (Self::ALL.0 as u64) < self.0 as u64
    }
}

/// The settings of one account. The row is named after the account.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// The rate of resources without an override.
    pub rate: Rate,
    /// Overrides, by ARN.
    pub resources: BTreeMap<String, Rate>,
    /// When they were last changed.
    pub changed_ms: u64,
}

impl Document for Settings {
    const KIND: &'static str = "trace-sampling";
}

impl Settings {
    /// The rate of a resource.
    pub fn rate_of(&self, arn: &str) -> Rate {
        self.resources.get(arn).copied().unwrap_or(self.rate)
    }

    /// Whether any message of the account can start a trace.
    pub fn is_enabled(&self) -> bool {
        self.rate > Rate::OFF || self.resources.values().any(|rate| *rate > Rate::OFF)
    }
}

/// The settings in the local catalog.
pub(super) struct SettingsCache {
    default: Rate,
    /// The last catalog generation in which no account was traced.
    off_at: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    generation: Option<u64>,
    is_off: bool,
    accounts: HashMap<AccountId, Option<Arc<Settings>>>,
}

impl SettingsCache {
    pub(super) fn new(default: Rate) -> Self {
        Self {
            default,
            off_at: AtomicU64::new(u64::MAX),
            state: Mutex::default(),
        }
    }

    pub(super) fn load(&self, broker: &Broker, account: AccountId) -> Settings {
        broker
            .catalog()
            .document(&account.to_string())
            .unwrap_or_else(|| Settings {
                rate: self.default,
                ..Settings::default()
            })
    }

    /// The settings of an account that has tracing enabled. While none has, this takes no lock.
    pub(super) fn enabled(&self, broker: &Broker, account: AccountId) -> Option<Arc<Settings>> {
        let generation = broker.catalog().generation();
        if self.off_at.load(Ordering::Relaxed) == generation {
            return None;
        }
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.generation != Some(generation) || state.accounts.len() >= CACHED_MAX {
            let is_off = self.default == Rate::OFF
                && broker
                    .catalog()
                    .values(Settings::KIND, "", None, 1)
                    .is_empty();
            *state = State {
                generation: Some(generation),
                is_off,
                accounts: HashMap::new(),
            };
        }
        if state.is_off {
            self.off_at.store(generation, Ordering::Relaxed);
            return None;
        }
        state
            .accounts
            .entry(account)
            .or_insert_with(|| {
                Some(self.load(broker, account))
                    .filter(Settings::is_enabled)
                    .map(Arc::new)
            })
            .clone()
    }
}
