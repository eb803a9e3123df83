//! `[upgrade]`: when an upgrade becomes final.

use levada_node::UpgradeOptions;
use serde::{Deserialize, Deserializer};

use super::variables::Variables;
use super::{ConfigError, fields, values};

/// `[upgrade]` as it is written.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Table {
    #[serde(deserialize_with = "fields::flag")]
    hold: Option<bool>,
    #[serde(deserialize_with = "window_secs")]
    rollback_window_secs: Option<u32>,
}

/// Zero is rejected, because it could be mistaken for "never".
fn window_secs<'de, D: Deserializer<'de>>(d: D) -> Result<Option<u32>, D::Error> {
    fields::within(d, 1, u32::MAX)
}

pub(super) fn overlay(table: &mut Table, variables: &Variables<'_>) -> Result<(), ConfigError> {
    variables.set("LEVADA_UPGRADE_HOLD", &mut table.hold, values::flag)?;
    let (window, secs) = (&mut table.rollback_window_secs, values::within(1, u32::MAX));
    variables.set("LEVADA_UPGRADE_ROLLBACK_WINDOW_SECS", window, secs)
}

pub(super) fn complete(table: &Table) -> UpgradeOptions {
    let default = UpgradeOptions::default();
    UpgradeOptions {
        hold: table.hold.unwrap_or(default.hold),
        rollback_window_secs: table
            .rollback_window_secs
            .unwrap_or(default.rollback_window_secs),
    }
}
