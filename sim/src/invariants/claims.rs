//! A claim is held by one consumer: no two responses contain the same receipt.

use std::collections::BTreeMap;

use levada_types::Receipt;

use super::{Invariant, Verdict};
use crate::event::Event;

#[derive(Default)]
pub(super) struct Claims {
    /// When each receipt was returned.
    given: BTreeMap<Receipt, u64>,
}

impl Invariant for Claims {
    fn description(&self) -> &'static str {
        "a claim is held by one consumer"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Received {
            deliveries, at_ms, ..
        } = event
        else {
            return Ok(());
        };
        for delivery in deliveries {
            if let Some(before) = self.given.insert(delivery.receipt, *at_ms) {
                return Err(format!(
                    "{delivery:?} was given out at {before} ms and again at {at_ms} ms"
                ));
            }
        }
        Ok(())
    }
}
