//! Tests the pool with paused time, and with tasks as workers.

use super::*;

fn job(id: &str) -> Job {
    Job {
        id: id.to_owned(),
        event: Bytes::from_static(b"{}"),
        timeout: Duration::from_secs(3),
        ..Job::default()
    }
}

fn completion(id: &str, payload: &'static str) -> Option<Completion> {
    Some(Completion {
        id: id.to_owned(),
        outcome: Outcome {
            payload: Bytes::from_static(payload.as_bytes()),
            ..Outcome::default()
        },
    })
}

fn poll(worker: &str, completion: Option<Completion>, intent: Intent) -> Poll {
    Poll {
        worker: worker.to_owned(),
        completion,
        intent,
        ..Poll::default()
    }
}

fn spawn_worker(pool: &Arc<Pool>, name: &'static str) -> tokio::task::JoinHandle<Option<Job>> {
    let pool = Arc::clone(pool);
    tokio::spawn(async move { pool.poll(poll(name, None, Intent::Work)).await.unwrap() })
}

fn spawn_job(reservation: Reservation, job: Job) -> tokio::task::JoinHandle<Option<Outcome>> {
    tokio::spawn(async move { reservation.run(&job).await.unwrap() })
}

#[tokio::test(start_paused = true)]
async fn worker_completion_is_returned_as_the_job_outcome() {
    let pool = Arc::new(Pool::default());
    let worker = spawn_worker(&pool, "w");
    let reservation = pool.reserve(&[]).await;
    let run = spawn_job(reservation, job("1"));
    assert_eq!(worker.await.unwrap().unwrap().id, "1");
    assert_eq!(
        pool.poll(poll("w", completion("1", "done"), Intent::Leave))
            .await,
        Ok(None)
    );
    assert_eq!(&run.await.unwrap().unwrap().payload[..], b"done");
    let stats = pool.stats();
    assert_eq!(
        (stats.idle, stats.busy, stats.invocations, stats.errors),
        (0, 0, 1, 0)
    );
}

#[tokio::test(start_paused = true)]
async fn polling_without_a_completion_redelivers_the_job() {
    let pool = Arc::new(Pool::default());
    let lost = spawn_worker(&pool, "w");
    let run = spawn_job(pool.reserve(&[]).await, job("1"));
    lost.await.unwrap();
    let again = pool
        .poll(poll("w", None, Intent::Work))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(again.id, "1");
    // The completion of another job is ignored.
    let again = pool
        .poll(poll("w", completion("0", "?"), Intent::Work))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(again.id, "1");
    let next = {
        let pool = Arc::clone(&pool);
        tokio::spawn(async move {
            pool.poll(poll("w", completion("1", "done"), Intent::Work))
                .await
        })
    };
    assert!(run.await.unwrap().is_some());
    drop(pool.reserve(&[]).await);
    assert_eq!(pool.stats().idle, 1);
    pool.close();
    assert_eq!(next.await.unwrap(), Ok(None));
}

#[tokio::test(start_paused = true)]
async fn disconnected_worker_releases_its_concurrency_to_a_waiting_job() {
    let pool = Arc::new(Pool::default());
    pool.limit(Some(1));
    let aborted = spawn_worker(&pool, "gone");
    let reservation = pool.reserve(&[]).await;
    aborted.abort();
    assert!(aborted.await.is_err());
    let _other = spawn_worker(&pool, "other");
    tokio::task::yield_now().await;
    let mut waiting = std::pin::pin!(pool.reserve(&[]));
    assert!(timeout(Duration::ZERO, &mut waiting).await.is_err());

    assert_eq!(
        reservation.run(&job("1")).await,
        Err(Interruption::NotStarted)
    );
    let next = timeout(Duration::ZERO, waiting).await.unwrap();
    assert_eq!(next.worker.as_deref(), Some("other"));
    assert_eq!(
        (pool.stats().invocations, pool.lock().workers.len()),
        (0, 1)
    );
}

#[tokio::test(start_paused = true)]
async fn reservations_respect_the_concurrency_limit() {
    let pool = Arc::new(Pool::default());
    pool.limit(Some(1));
    let _workers = (spawn_worker(&pool, "a"), spawn_worker(&pool, "b"));
    tokio::task::yield_now().await;
    let reservation = pool.reserve(&[]).await;
    assert!(pool.try_reserve_many(&[], 10).is_empty());
    drop(reservation);
    assert_eq!(pool.try_reserve_many(&[], 10).len(), 1);
    pool.limit(None);
    assert_eq!(pool.try_reserve_many(&[], 10).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn job_of_an_unresponsive_worker_times_out() {
    let pool = Arc::new(Pool::default());
    let worker = spawn_worker(&pool, "w");
    let run = spawn_job(pool.reserve(&[]).await, job("1"));
    worker.await.unwrap();
    assert_eq!(run.await.unwrap(), None);
    assert_eq!((pool.stats().busy, pool.stats().errors), (0, 1));
    // A late completion is ignored.
    assert_eq!(
        pool.poll(poll("w", completion("1", "late"), Intent::Work))
            .await,
        Ok(None)
    );
}

#[tokio::test(start_paused = true)]
async fn job_of_a_leaving_worker_is_reported_as_not_started() {
    let pool = Arc::new(Pool::default());
    let worker = spawn_worker(&pool, "w");
    let reservation = pool.reserve(&[]).await;
    let run = tokio::spawn(async move { reservation.run(&job("1")).await });
    worker.await.unwrap();
    let started = Instant::now();
    assert_eq!(pool.poll(poll("w", None, Intent::Leave)).await, Ok(None));
    assert!(matches!(run.await.unwrap(), Err(Interruption::NotStarted)));
    assert!(started.elapsed() < Duration::from_secs(1));
    assert_eq!((pool.stats().busy, pool.lock().workers.len()), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn worker_can_reconnect_within_the_grace_period() {
    let pool = Arc::new(Pool::default());
    let by = |connection, intent| Poll {
        connection,
        ..poll("w", None, intent)
    };
    for reconnects in [true, false] {
        let worker = {
            let (pool, poll) = (Arc::clone(&pool), by(1, Intent::Work));
            tokio::spawn(async move { pool.poll(poll).await })
        };
        let reservation = pool.reserve(&[]).await;
        let run = tokio::spawn(async move { reservation.run(&job("1")).await });
        worker.await.unwrap().unwrap();
        let started = Instant::now();
        let lost = pool.poll(by(1, Intent::Disconnect));
        if reconnects {
            let (lost, is_retained) = tokio::join!(lost, pool.poll(by(2, Intent::Resume)));
            assert_eq!((lost, is_retained), (Ok(None), Ok(None)));
            assert!(!run.is_finished());
            pool.poll(poll("w", completion("1", "done"), Intent::Leave))
                .await
                .unwrap();
            assert!(!run.await.unwrap().unwrap().unwrap().is_error);
        } else {
            assert_eq!(lost.await, Ok(None));
            assert!(matches!(run.await.unwrap(), Err(Interruption::Lost)));
            assert!(started.elapsed() < Duration::from_secs(1));
        }
    }
    assert_eq!((pool.stats().busy, pool.lock().workers.len()), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn dedicated_workers_receive_only_their_version() {
    let pool = Arc::new(Pool::default());
    let spawn_worker = |name: &'static str, group: &'static str| {
        let pool = Arc::clone(&pool);
        let poll = Poll {
            group: group.to_owned(),
            ..poll(name, None, Intent::Work)
        };
        tokio::spawn(async move { pool.poll(poll).await.unwrap().map(|job| job.id) })
    };
    let groups = |groups: &[&str]| groups.iter().map(|name| (*name).to_owned()).collect();
    let give = async |id: &str, groups: Vec<String>| {
        let reservation = pool.reserve(&groups).await;
        spawn_job(reservation, Job { groups, ..job(id) });
    };
    let (shared, two, alias) = (
        spawn_worker("a", ""),
        spawn_worker("b", "2"),
        spawn_worker("c", "prod"),
    );
    tokio::task::yield_now().await;
    give("version", groups(&["2", "prod"])).await;
    give("alias", groups(&["1", "prod"])).await;
    give("neither", groups(&["1"])).await;
    assert_eq!(shared.await.unwrap().as_deref(), Some("neither"));
    assert_eq!(two.await.unwrap().as_deref(), Some("version"));
    assert_eq!(alias.await.unwrap().as_deref(), Some("alias"));
    // The shared group takes over once the empty group has expired.
    pool.poll(poll("b", None, Intent::Leave)).await.unwrap();
    let shared = Arc::clone(&pool);
    tokio::spawn(
        async move { while shared.poll(poll("d", None, Intent::Work)).await == Ok(None) {} },
    );
    let started = Instant::now();
    drop(pool.reserve(&groups(&["2"])).await);
    assert!(started.elapsed() >= EMPTY_GROUP_TTL);
}

#[tokio::test(start_paused = true)]
async fn function_host_gets_jobs_only_after_the_supervisor_has_left() {
    let pool = Arc::new(Pool::default());
    let (hosted, request) = (
        Arc::clone(&pool),
        Poll {
            group: HOSTED_GROUP.to_owned(),
            ..poll("host", None, Intent::Work)
        },
    );
    tokio::spawn(async move { hosted.poll(request).await });
    let supervisor = spawn_worker(&pool, "supervisor");
    sleep(Duration::from_millis(1)).await;

    let reserved = pool.try_reserve_many(&[], 2);
    assert_eq!(reserved.len(), 1);
    assert_eq!(reserved[0].worker.as_deref(), Some("supervisor"));
    drop(reserved);
    supervisor.abort();
    sleep(Duration::from_millis(1)).await;
    assert_eq!(pool.stats().idle, 0);
    assert_eq!(pool.reserve(&[]).await.worker.as_deref(), Some("host"));
}

#[tokio::test(start_paused = true)]
async fn closing_the_pool_reports_a_reserved_job_as_not_started() {
    let pool = Arc::new(Pool::default());
    let worker = spawn_worker(&pool, "w");
    let reserved = pool.reserve(&[]).await;
    pool.close();
    assert_eq!(reserved.run(&job("1")).await, Err(Interruption::NotStarted));
    assert_eq!(worker.await.unwrap(), None);
    assert_eq!(
        pool.stats(),
        Stats {
            processes: Some(0),
            ..Stats::default()
        }
    );
}
