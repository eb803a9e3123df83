//! Sends records concurrently without reordering those that share a key.

use std::collections::{BTreeMap, BTreeSet};

/// Records in one call of `send`.
const BATCH_RECORDS_MAX: usize = 100;

/// Calls `send` with indexes into `keys`, and returns a result for each. A record is sent only after its predecessor with the
/// same key has succeeded; otherwise its result is `None`. Records without a key are independent.
pub async fn send_in_order<T, E, F: Future<Output = Vec<Result<T, E>>>>(
    keys: &[Option<&str>],
    send: impl Fn(Vec<usize>) -> F,
) -> Vec<Option<Result<T, E>>> {
    let (mut ready, mut last, mut successors) =
        (BTreeSet::new(), BTreeMap::new(), vec![None; keys.len()]);
    for (index, key) in keys.iter().enumerate() {
        match key.and_then(|key| last.insert(key, index)) {
            Some(predecessor) => successors[predecessor] = Some(index),
            None => _ = ready.insert(index),
        }
    }
    let mut results: Vec<_> = keys.iter().map(|_| None).collect();
    while !ready.is_empty() {
        let batch: Vec<_> = std::iter::from_fn(|| ready.pop_first())
            .take(BATCH_RECORDS_MAX)
            .collect();
        for (result, index) in send(batch.clone()).await.into_iter().zip(batch) {
            ready.extend(successors[index].filter(|_| result.is_ok()));
            results[index] = Some(result);
        }
    }
    results
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[tokio::test]
    async fn a_failure_blocks_only_later_records_with_its_key() {
        let (a, b, batches) = (Some("a"), Some("b"), RefCell::new(Vec::new()));
        let results = send_in_order(&[a, b, a, None, b, a, b], |batch| {
            batches.borrow_mut().push(batch.clone());
            std::future::ready(
                batch
                    .into_iter()
                    .map(|index| (index != 2).then_some(()).ok_or(()))
                    .collect(),
            )
        })
        .await;
        assert_eq!(batches.into_inner(), [vec![0, 1, 3], vec![2, 4], vec![6]]);
        assert_eq!(
            [results[2], results[5], results[6]],
            [Some(Err(())), None, Some(Ok(()))]
        );
    }
}
