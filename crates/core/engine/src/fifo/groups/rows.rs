//! Writes a FIFO queue's groups to checkpoint rows, and restores them.

use super::{GroupNumber, Groups};
use crate::fifo::waiting::encode_single;
use crate::rank::DeliveryRank;
use crate::snapshot::{Rows, list};

impl Groups {
    /// Writes the waiting positions and the delivery rank of each changed group.
    pub(in crate::fifo) fn encode(&self, rows: &mut Rows, waiting_section: u8, rank_section: u8) {
        let changed = rows.changed_keys(&self.changes);
        rows.within(list(waiting_section), |rows| match changed.keys() {
            Some(names) => names
                .filter_map(|name| Some((name, self.solos.find(name)?)))
                .for_each(|(name, position)| encode_single(rows, name, position)),
            None => {
                (self.solos.iter_from(0)).for_each(|solo| encode_single(rows, solo.name, solo.key))
            }
        });
        rows.put_changed(
            list(waiting_section),
            &self.by_name,
            &changed,
            |rows, name, number| {
                self.get(*number).waiting.encode(rows, name);
            },
        );
        rows.put_changed(
            list(rank_section),
            &self.by_name,
            &changed,
            |rows, name, number| {
                let rank = self.get(*number).rank;
                if rank != DeliveryRank::default() {
                    rows.write((), |w| {
                        w.bytes(name.as_bytes());
                        w.u64(rank.after);
                        w.u64(rank.sequence);
                    });
                }
            },
        );
    }

    /// Restores a group's rank from a snapshot. Returns `false` unless the group exists and is unblocked.
    pub(in crate::fifo) fn restore_rank(&mut self, name: &str, rank: DeliveryRank) -> bool {
        let Some(number) = self.find(name) else {
            return false;
        };
        self.unindex(number);
        self.get_mut(number).rank = rank;
        self.index(number);
        self.get(number).is_unblocked()
    }

    /// The sequence number of the most recently assigned `DeliveryRank`.
    pub(in crate::fifo) fn last_sequence(&self) -> u64 {
        self.rank_allocator.last
    }

    /// Restores the sequence number of the most recently assigned `DeliveryRank` from a snapshot.
    pub(in crate::fifo) fn restore_last_sequence(&mut self, last: u64) {
        self.rank_allocator.last = last;
    }

    /// Restores an in-flight message of this group from a snapshot.
    pub(in crate::fifo) fn add_in_flight(&mut self, name: &str, position: u64) -> GroupNumber {
        let number = self.find(name).unwrap_or_else(|| self.create(name));
        self.unindex(number);
        self.get_mut(number).insert_in_flight(position);
        self.index(number);
        number
    }
}
