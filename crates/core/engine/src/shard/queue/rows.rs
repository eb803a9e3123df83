//! Encodes the stream queues of a shard as snapshot rows, and restores them.

use std::collections::BTreeMap;

use super::{ReceiveHistory, ShardQueue, Side};
use crate::snapshot::{Reader, RestoreError, Rows, Writer, list};

/// Snapshot section with each queue's count of expired records. In all sections, an entry starts with its queue's ID.
pub(crate) const SECTION_EXPIRED: u8 = 0xc0;
/// Snapshot section with the ranges of positions that were never received. Fields: first, end.
const SECTION_UNRECEIVED: u8 = 0xc1;
/// Snapshot section with the requeued records. Fields: dead-letter flag, position, receive history.
const SECTION_REQUEUED: u8 = 0xc2;
/// Snapshot section with the claims. Fields: dead-letter flag, position, visibility deadline, receive history.
const SECTION_CLAIMS: u8 = 0xc3;

impl ShardQueue {
    pub(in crate::shard) fn encode(&self, rows: &mut Rows) {
        let queue = self.config.queue;
        rows.write((list(SECTION_EXPIRED), queue), |w| {
            w.u64(queue);
            w.u64(self.expired_count);
        });
        rows.within((list(SECTION_UNRECEIVED), queue), |rows| {
            self.live.unreceived.encode(rows, queue)
        });
        for (side, records) in [(0_u8, &self.live), (1, &self.dead)] {
            let write_key = |w: &mut Writer, position: u64| {
                [queue, side.into(), position]
                    .into_iter()
                    .for_each(|n| w.u64(n))
            };
            rows.put_map(
                (list(SECTION_REQUEUED), (queue, side)),
                &records.requeued,
                |rows, position, history| {
                    rows.write((), |w| {
                        write_key(w, *position);
                        write_history(w, history);
                    });
                },
            );
            rows.put_map(
                (list(SECTION_CLAIMS), (queue, side)),
                &records.claims,
                |rows, position, claim| {
                    rows.write((), |w| {
                        write_key(w, *position);
                        w.time(claim.visible_at);
                        write_history(w, &claim.history);
                    });
                },
            );
        }
    }
}

/// Restores one snapshot row of a shard's stream queues.
pub(in crate::shard) fn load(
    queues: &mut BTreeMap<u64, ShardQueue>,
    section: u8,
    value: &[u8],
) -> Result<(), RestoreError> {
    let r = &mut Reader::new(value, "queue on a stream");
    let bad = RestoreError::Row("queue on a stream");
    while !r.is_empty() {
        let queue = queues.get_mut(&r.u64()?).ok_or(bad.clone())?;
        if section == SECTION_EXPIRED {
            queue.expired_count = r.u64()?;
            continue;
        }
        if section == SECTION_UNRECEIVED {
            let (first, end) = (r.u64()?, r.u64()?);
            if first >= end {
                return Err(bad);
            }
            queue.live.unreceived.add(first, end);
            continue;
        }
        let side = match r.u64()? {
            0 => Side::Live,
            1 => Side::Dead,
            _ => return Err(bad),
        };
        let position = r.u64()?;
        match section {
            SECTION_REQUEUED => {
                let history = read_history(r)?;
                queue.side(side).requeued.insert(position, history);
            }
            SECTION_CLAIMS => {
                let visible_at = r.time()?;
                let history = read_history(r)?;
                queue.side(side).claim(position, visible_at, history);
            }
            _ => return Err(bad),
        }
    }
    Ok(())
}

fn write_history(w: &mut Writer, history: &ReceiveHistory) {
    w.u64(u64::from(history.generation));
    w.u64(u64::from(history.receives_at_restore));
    w.time(history.first_received_at);
}

fn read_history(r: &mut Reader<'_>) -> Result<ReceiveHistory, RestoreError> {
    Ok(ReceiveHistory {
        generation: r.u32()?,
        receives_at_restore: r.u32()?,
        first_received_at: r.time()?,
    })
}
