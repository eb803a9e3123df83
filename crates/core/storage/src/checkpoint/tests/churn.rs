//! Disk use under a week of changes, with a checkpoint every ten minutes.

use super::*;
use crate::disk::dir_bytes;

const CHECKPOINTS_PER_DAY: u64 = 144;

/// Each checkpoint overwrites, deletes and inserts rows all over the key space. Returns each day's peak disk use.
fn churn(dir: &Path, measured: &Path, rows: u64, writes_per_checkpoint: u64) -> Vec<u64> {
    let store = open(dir);
    save(&store, 1, &table(rows, 0));
    let mut random = 1_u64;
    let mut day = |day: u64| {
        let mut peak = 0;
        for index in (0..CHECKPOINTS_PER_DAY).map(|n| 2 + day * CHECKPOINTS_PER_DAY + n) {
            let mut numbers = || -> BTreeSet<u64> {
                let next = |_| {
                    random = random
                        .wrapping_mul(6_364_136_223_846_793_005)
                        .wrapping_add(1);
                    (random >> 24) % (2 * rows)
                };
                (0..writes_per_checkpoint).map(next).collect()
            };
            let written = numbers()
                .into_iter()
                .map(|number| row(number, index, 500))
                .collect();
            save(&store, index, &edit(written, numbers()));
            peak = peak.max(dir_bytes(measured).unwrap());
            reclaim_all(&store).unwrap();
        }
        assert!(
            peak < 2 * store.base(P).live_bytes(),
            "day {day}: {peak} bytes"
        );
        peak
    };
    let peaks = (0..7).map(&mut day).collect();
    assert!(files(dir).len() as u64 <= 40 + (store.base(P).live_bytes() >> 20));
    peaks
}

fn assert_no_growth(peaks: &[u64]) {
    let (early, late) = peaks.split_at(4);
    let [early, late] = [early, late].map(|peaks| peaks.iter().copied().max().unwrap());
    assert!(late <= early + early / 20, "{peaks:?}");
}

#[test]
fn page_files_stop_growing() {
    let dir = tempfile::tempdir().unwrap();
    assert_no_growth(&churn(dir.path(), &dir.path().join(PAGES_DIR), 4_000, 1));
}

#[test]
#[ignore = "writes several gigabytes"]
fn disk_use_stops_growing_in_a_week_of_churn_in_500_mib() {
    let dir = tempfile::tempdir().unwrap();
    let peaks = churn(dir.path(), dir.path(), 1 << 20, 30);
    let mib: Vec<u64> = peaks.iter().map(|bytes| bytes >> 20).collect();
    std::io::Write::write_all(
        &mut io::stderr(),
        format!("peak MiB by day: {mib:?}\n").as_bytes(),
    )
    .unwrap();
    assert_no_growth(&peaks);
}
