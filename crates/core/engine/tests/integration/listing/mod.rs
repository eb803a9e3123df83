//! Checks the lists of a queue's messages against its counts.

use levada_engine::{Partition, Selection};
use levada_types::ResourceId;

/// Messages per page of a listing. It is small, so that page boundaries fall between consecutive messages.
const PAGE_SIZE: usize = 2;

/// Asserts that each message is listed once and in order, and has a visibility deadline unless it is available.
pub(crate) fn check(partition: &Partition, queue: ResourceId) {
    let counts = partition.queue(queue).expect("configured").counts;
    let mut all = Vec::new();
    for (selection, count) in [
        (Selection::Available, counts.ready),
        (Selection::InFlight, counts.in_flight),
        (Selection::Delayed, counts.delayed),
    ] {
        let (first, mut from) = (all.len(), 0);
        while let page @ [.., last] = &partition.select(queue, selection, from, PAGE_SIZE)[..] {
            assert!(page.len() <= PAGE_SIZE && last.position >= from);
            all.extend_from_slice(page);
            from = last.position + 1;
        }
        assert_eq!((all.len() - first) as u64, count, "{selection:?}");
        for message in &all[first..] {
            assert_eq!(
                message.visible_at.is_none(),
                selection == Selection::Available
            );
        }
    }
    all.sort_by_key(|message| message.position);
    all.dedup_by_key(|message| message.position);
    assert_eq!(
        partition.select(queue, Selection::All, 0, all.len() + 1),
        all
    );
}
