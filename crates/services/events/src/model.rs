//! The stored event buses and rules. The default bus exists even without a row.

use std::collections::BTreeMap;

use levada_broker::{Broker, Document, decode_row};
use levada_host::auth::cross_account::Requester;
use levada_host::auth::resource::Arn;
use levada_host::tags::Tags;
use levada_types::{AccountId, Region};
use levada_wire::AwsError;
use serde::{Deserialize, Serialize};

use crate::shapes::{DeadLetterConfig, ErrorKind, RuleState, Target};

pub(crate) const DEFAULT_BUS: &str = "default";
/// The service's name in ARNs, signatures and metrics.
pub(crate) const SERVICE: &str = "events";
/// The service's principal in policies.
pub(crate) const PRINCIPAL: &str = "events.amazonaws.com";
pub(crate) const PUT_EVENTS: &str = "events:PutEvents";

/// The prefix of the row names of an account and region.
pub(crate) fn row_prefix(account: AccountId, region: &Region) -> String {
    format!("{account}:{region}:")
}

/// Identifies an event bus.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BusKey {
    pub(crate) account: AccountId,
    pub(crate) region: Region,
    pub(crate) name: String,
}

impl BusKey {
    pub(crate) fn new(account: AccountId, region: &Region, name: &str) -> Self {
        Self {
            account,
            region: region.clone(),
            name: name.to_owned(),
        }
    }

    pub(crate) fn from_arn(text: &str) -> Option<Self> {
        let arn = Arn::parse(text).filter(|arn| arn.service == SERVICE)?;
        Some(Self::new(
            arn.account,
            &arn.region,
            arn.resource.strip_prefix("event-bus/")?,
        ))
    }

    pub(crate) fn from_row_name(row: &str) -> Option<Self> {
        let mut fields = row.splitn(3, ':');
        Some(Self::new(
            fields.next()?.parse().ok()?,
            &fields.next()?.parse().ok()?,
            fields.next()?,
        ))
    }

    pub(crate) fn row_name(&self) -> String {
        row_prefix(self.account, &self.region) + &self.name
    }

    /// The prefix of the row names of the bus's rules.
    pub(crate) fn rules_prefix(&self) -> String {
        self.row_name() + ":"
    }

    pub(crate) fn is_default(&self) -> bool {
        self.name == DEFAULT_BUS
    }

    pub(crate) fn arn(&self) -> String {
        self.regional_arn(&format!("event-bus/{}", self.name))
    }

    fn regional_arn(&self, resource: &str) -> String {
        let Self {
            account, region, ..
        } = self;
        format!(
            "arn:{}:{SERVICE}:{region}:{account}:{resource}",
            region.partition()
        )
    }

    pub(crate) fn rule(&self, name: &str) -> RuleKey {
        RuleKey {
            bus: self.clone(),
            name: name.to_owned(),
        }
    }

    /// The bus in the local catalog.
    pub(crate) fn find(&self, broker: &Broker) -> Option<BusRow> {
        self.stored_or_default(broker.catalog().document(&self.row_name()))
    }

    /// The stored row, or the settings of a default bus that was never modified.
    pub(crate) fn stored_or_default(&self, stored: Option<BusRow>) -> Option<BusRow> {
        stored.or_else(|| self.is_default().then(BusRow::default))
    }

    pub(crate) fn not_found(&self) -> AwsError {
        ErrorKind::ResourceNotFound.error(format!("Event bus {} does not exist.", self.name))
    }
}

/// Identifies a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RuleKey {
    pub(crate) bus: BusKey,
    pub(crate) name: String,
}

impl RuleKey {
    pub(crate) fn from_arn(text: &str) -> Option<Self> {
        let arn = Arn::parse(text).filter(|arn| arn.service == SERVICE)?;
        let path = arn.resource.strip_prefix("rule/")?;
        let (bus, name) = path.rsplit_once('/').unwrap_or((DEFAULT_BUS, path));
        Some(BusKey::new(arn.account, &arn.region, bus).rule(name))
    }

    pub(crate) fn from_row_name(row: &str) -> Option<Self> {
        let (bus, name) = row.rsplit_once(':')?;
        Some(BusKey::from_row_name(bus)?.rule(name))
    }

    pub(crate) fn row_name(&self) -> String {
        self.bus.rules_prefix() + &self.name
    }

    pub(crate) fn arn(&self) -> String {
        let Self { bus, name } = self;
        if bus.is_default() {
            bus.regional_arn(&format!("rule/{name}"))
        } else {
            bus.regional_arn(&format!("rule/{}/{name}", bus.name))
        }
    }

    /// The rule in the local catalog.
    pub(crate) fn find(&self, broker: &Broker) -> Option<RuleRow> {
        broker.catalog().document(&self.row_name())
    }

    pub(crate) fn not_found(&self) -> AwsError {
        ErrorKind::ResourceNotFound.error(format!(
            "Rule {} does not exist on EventBus {}.",
            self.name, self.bus.name
        ))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct BusRow {
    pub(crate) description: Option<String>,
    pub(crate) dead_letter_config: Option<DeadLetterConfig>,
    pub(crate) policy: Option<String>,
    pub(crate) created_ms: u64,
    pub(crate) modified_ms: u64,
    pub(crate) tags: Tags,
}

impl Document for BusRow {
    const KIND: &'static str = "events/bus";
}

impl BusRow {
    /// The stored buses whose row names start with `prefix`, in order.
    pub(crate) fn all(broker: &Broker, prefix: &str) -> Vec<(BusKey, Self)> {
        let rows = broker.catalog().documents(prefix).into_iter();
        rows.filter_map(|(name, row)| Some((BusKey::from_row_name(&name)?, row)))
            .collect()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RuleRow {
    pub(crate) pattern: Option<String>,
    pub(crate) schedule: Option<String>,
    /// When the schedule was last changed or enabled. A rate counts from this time.
    pub(crate) schedule_start_ms: u64,
    pub(crate) state: RuleState,
    pub(crate) description: Option<String>,
    pub(crate) role_arn: Option<String>,
    pub(crate) tags: Tags,
    /// By target id.
    pub(crate) targets: BTreeMap<String, TargetRow>,
}

impl Document for RuleRow {
    const KIND: &'static str = "events/rule";
}

impl RuleRow {
    /// The rules whose row names start with `prefix` and follow `after`, in order. They are decoded one at a time.
    pub(crate) fn all(
        broker: &Broker,
        prefix: &str,
        after: Option<&str>,
    ) -> impl Iterator<Item = (RuleKey, Self)> + use<> {
        let rows = broker
            .catalog()
            .scan_values(Self::KIND, prefix, after.map(str::to_owned));
        rows.filter_map(|(name, stored)| {
            Some((
                RuleKey::from_row_name(&name)?,
                decode_row(Self::KIND, &name, &stored).ok()?,
            ))
        })
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.state != RuleState::Disabled
    }

    pub(crate) fn set_state(&mut self, state: RuleState, now_ms: u64) {
        if !self.is_enabled() {
            self.schedule_start_ms = now_ms;
        }
        self.state = state;
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TargetRow {
    /// The name of the retry queue. An update retains it; a target that is removed and added again gets a new one.
    pub(crate) uuid: String,
    pub(crate) settings: Target,
    /// The principal that added the target, for the policies of other accounts.
    pub(crate) requester: Requester,
    /// False for targets of earlier releases, which continue to receive the output that [`Template::strict`] rejects.
    ///
    /// [`Template::strict`]: crate::rules::template::Template::strict
    pub(crate) has_strict_template: bool,
}

impl Target {
    pub(crate) fn dead_letter_arn(&self) -> Option<&str> {
        self.dead_letter_config.as_ref()?.arn.as_deref()
    }
}
