//! A record that has been read stays readable, because a run is shorter than the retention period.

use std::collections::BTreeSet;

use super::{ShardPosition, Sweeps};
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::stream_event::{Reader, StreamEvent};

#[derive(Default)]
pub(super) struct Retention {
    read: BTreeSet<ShardPosition>,
    sweeps: Sweeps,
}

impl Invariant for Retention {
    fn description(&self) -> &'static str {
        "records don't vanish within their retention"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Stream(event) = event else {
            return Ok(());
        };
        self.sweeps.observe(event);
        match event {
            StreamEvent::Read {
                reader: Reader::Follower(_),
                shard,
                records,
                ..
            } => {
                let locations = records.iter().map(|record| (*shard, record.position));
                self.read.extend(locations);
                Ok(())
            }
            StreamEvent::Searched { shard, horizon, .. } if *horizon != 1 => Err(format!(
                "shard {shard} begins at {horizon}, though nothing has expired"
            )),
            _ => Ok(()),
        }
    }

    fn check_final_state(&mut self) -> Verdict {
        self.sweeps.must_have(self.read.iter())
    }
}
