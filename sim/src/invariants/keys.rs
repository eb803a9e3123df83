//! Every node accepts an access key from the time its creation is acknowledged until it is replaced. Once its deletion
//! is acknowledged, no node accepts it, not even a partitioned one.

use std::collections::BTreeMap;

use super::{Invariant, Verdict};
use crate::event::Event;
use crate::key_event::KeyEvent;

#[derive(Default)]
pub(super) struct Keys {
    /// Each created key, and when its deletion was acknowledged.
    ended: BTreeMap<String, Option<u64>>,
}

impl Invariant for Keys {
    fn description(&self) -> &'static str {
        "a key is good everywhere while it is there, and nowhere afterwards"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Key(event) = event else {
            return Ok(());
        };
        match event {
            KeyEvent::Created { key } => drop(self.ended.insert(key.clone(), None)),
            KeyEvent::Revoked { key, at_ms } => {
                self.ended.insert(key.clone(), Some(*at_ms));
            }
            KeyEvent::Probed {
                key,
                machine,
                at_ms,
                is_accepted,
                is_healthy,
            } => match (self.ended.get(key), is_accepted) {
                (Some(None), Some(false)) => {
                    return Err(format!("machine {machine} refused {key} at {at_ms} ms"));
                }
                (Some(Some(ended)), Some(true)) => {
                    return Err(format!(
                        "machine {machine} let {key} in at {at_ms} ms, which had ended at {ended} ms (healthy cluster: {is_healthy})"
                    ));
                }
                _ => {}
            },
        }
        Ok(())
    }
}
