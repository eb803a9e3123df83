//! The simulator proves itself: the same seed does the same, and a bug that is put in is found, by the promise that it
//! breaks. And seeds that found a bug once: what they did is named here, because a seed means another course as soon as
//! anything changes.

use std::process::Command;

struct Ran {
    succeeded: bool,
    said: String,
    log: String,
}

fn simulate(args: &[&str]) -> Ran {
    simulate_with_log(args, None)
}

fn simulate_with_log(args: &[&str], log: Option<&str>) -> Ran {
    let mut command = Command::new(env!("CARGO_BIN_EXE_levada-sim"));
    command.args(args).env_remove("RUST_LOG");
    if let Some(log) = log {
        command.env("RUST_LOG", log);
    }
    let output = command.output().expect("the simulator is built");
    Ran {
        succeeded: output.status.success(),
        said: String::from_utf8_lossy(&output.stdout).into_owned(),
        log: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

/// The hash over everything that happened.
fn hash(ran: &Ran) -> &str {
    assert!(ran.succeeded, "{}", ran.said);
    let (_, after) = ran.said.split_once(": ").expect("a seed's line");
    let (hash, _) = after.split_once(',').expect("a hash");
    hash
}

#[test]
fn a_seed_does_the_same_twice_and_every_promise_holds() {
    let args = ["--seeds", "2", "--fault-secs", "10", "--check-determinism"];
    let ran = simulate(&args);
    assert!(ran.succeeded, "{}", ran.said);
}

/// Else what is seen with the log is not what is to be understood.
#[test]
fn the_log_changes_nothing() {
    let args = ["--seed", "2", "--fault-secs", "3"];
    let silent = simulate(&args);
    let loud = simulate_with_log(&args, Some("info,levada=debug"));
    assert_eq!(hash(&silent), hash(&loud));
}

/// Else the seeds would say nothing of a group under load (ADR 46).
#[test]
#[ignore = "slow"]
fn followers_trail_and_every_promise_holds() {
    let trails = |seed: u64| {
        let args = ["--seed", &seed.to_string(), "--fault-secs", "5"];
        let ran = simulate_with_log(&args, Some("levada_replica::session=debug"));
        assert!(ran.succeeded, "{}", ran.said);
        ran.log
            .contains("batching replication to a slower follower")
    };
    assert!((1..=30).any(trails), "no seed has such a load");
}

/// Runs a canary on a few seeds, and repeats the first failure by the command that it prints. Gives all that was found:
/// which seed finds which broken promise changes with every change of the brokers.
fn canary(name: &str, seeds: &str) -> String {
    let args = ["--canary", name, "--seeds", seeds, "--fault-secs", "15"];
    let ran = simulate(&[&args[..], &["--keep-going"]].concat());
    assert!(!ran.succeeded, "nothing was found: {}", ran.said);
    let (first, command) = failure(&ran.said);
    let options = command.split_ascii_whitespace();
    let options: Vec<&str> = options.filter(|option| *option != "--trace").collect();
    let again = simulate(&options);
    assert!(!again.succeeded, "{}", again.said);
    assert_eq!(first, failure(&again.said).0);
    ran.said
}

/// What the first seed that failed found, and the options that repeat it.
fn failure(said: &str) -> (&str, &str) {
    let (_, failures) = said.split_once("FAILED: ").expect("a failure");
    let (found, rest) = failures
        .split_once("repeat it: ")
        .expect("a failure says how to repeat it");
    let command = rest.lines().next().expect("a command");
    let options = &command[command.find("--seed").expect("a command with options")..];
    (found, options)
}

#[test]
#[ignore = "slow"]
fn nodes_that_answer_before_they_sync_are_found_by_what_was_acknowledged_and_is_lost() {
    // With most seeds the damaged cluster stalls before the checks at the end of a run.
    let found = canary("early-answers", "16");
    for promise in [
        "broken: an acknowledged send is never lost: ",
        "broken: an acknowledged record is read at its sequence number: ",
        "broken: an acknowledged lease is there in the end: ",
        "broken: what is known of a lease is shown from then on: ",
        "broken: what was published arrives where it was addressed to: ",
    ] {
        assert!(found.contains(promise), "{promise}not found: {found}");
    }
}

#[test]
#[ignore = "slow"]
fn disks_that_lie_about_their_syncs_are_found() {
    canary("lying-disks", "3");
}

/// A leader that was cut off told where a shard ends without asking anybody whether it still led.
#[test]
#[ignore = "slow"]
fn the_end_of_a_shard_is_not_told_by_a_leader_that_was_cut_off() {
    let args = ["--only", "isolate", "--seeds", "12", "--fault-secs", "20"];
    let ran = simulate(&args);
    assert!(ran.succeeded, "{}", ran.said);
}

/// A node was ready while a group still counted the vote of whom it had replaced; the next replacement, begun at that
/// moment, left two of four voters.
#[test]
#[ignore = "slow"]
fn disks_are_replaced_one_after_the_other_as_soon_as_the_last_is_ready() {
    let args = [
        "--only",
        "wipe,power-loss-of-all",
        "--seeds",
        "4",
        "--fault-secs",
        "25",
    ];
    let ran = simulate(&args);
    assert!(ran.succeeded, "{}", ran.said);
}

#[test]
fn a_cluster_without_repair_is_detected() {
    let ran = simulate(&["--canary", "no-repair", "--seed", "3", "--fault-secs", "0"]);
    let violation = "broken: every partition regains three live replicas";
    assert!(ran.said.contains(violation), "{}", ran.said);
}

#[test]
#[ignore = "slow"]
fn the_scrub_workload_is_deterministic_with_tiered_storage() {
    let args = "--workload scrub --tiering --seed 1 --fault-secs 8 --check-determinism";
    let ran = simulate(&args.split(' ').collect::<Vec<_>>());
    assert!(ran.succeeded, "{}", ran.said);
}

#[test]
#[ignore = "slow"]
fn a_cluster_without_a_scrubber_is_detected() {
    let ran = simulate(&["--canary", "no-scrub", "--seed", "1", "--fault-secs", "0"]);
    let violation = "broken: damage to unread blocks is repaired";
    assert!(ran.said.contains(violation), "{}", ran.said);
}

#[test]
fn stack_operations_survive_the_loss_of_their_node() {
    let ran = simulate(&["--workload", "stacks", "--seeds", "2", "--fault-secs", "5"]);
    assert!(ran.succeeded, "{}", ran.said);
}

/// Seed 8 has an outage, in which records and closed shards expire.
#[test]
fn the_services_workload_is_deterministic() {
    let args = "--workload services --first 7 --seeds 2 --fault-secs 10 --check-determinism";
    let ran = simulate(&args.split(' ').collect::<Vec<_>>());
    assert!(ran.succeeded, "{}", ran.said);
}

/// Most seeds find it, so the test does not depend on the course of any one.
#[test]
fn a_stale_read_is_detected_as_lost_records() {
    let detects = |seed: u64| {
        let seed = seed.to_string();
        let ran = simulate(&[
            "--canary",
            "stale-read",
            "--seed",
            &seed,
            "--fault-secs",
            "10",
        ]);
        ran.said
            .contains("broken: an acknowledged record is delivered")
    };
    assert!((1..=20).any(detects), "no seed lost a record");
}

#[test]
fn tiering_is_deterministic() {
    let ran = simulate(&[
        "--tiering",
        "--seed",
        "3",
        "--fault-secs",
        "5",
        "--check-determinism",
    ]);
    assert!(ran.succeeded, "{}", ran.said);
}

#[test]
fn an_unverified_upload_is_detected_in_the_store_and_by_readers() {
    let ran = simulate(&[
        "--canary",
        "unverified-upload",
        "--seed",
        "3",
        "--fault-secs",
        "3",
    ]);
    for violation in [
        "broken: every tiered record is in an intact object",
        "broken: an acknowledged record is read at its sequence number",
    ] {
        assert!(ran.said.contains(violation), "{}", ran.said);
    }
}

#[test]
#[ignore = "slow"]
fn objects_that_are_never_deleted_are_detected() {
    let ran = simulate(&[
        "--canary",
        "ignored-delete",
        "--seed",
        "3",
        "--fault-secs",
        "3",
    ]);
    let violation = "broken: expired objects are deleted";
    assert!(ran.said.contains(violation), "{}", ran.said);
}

#[test]
fn a_backup_without_a_cut_is_detected_as_lost_records() {
    let detects = |seed: u64| {
        let args = format!("--canary separate-captures --seed {seed} --fault-secs 6");
        let ran = simulate(&args.split(' ').collect::<Vec<_>>());
        ran.said
            .contains("broken: a backup contains every acknowledged record: messages")
    };
    assert!((1..=10).any(detects), "no seed lost a record");
}

#[test]
#[ignore = "slow"]
fn reverted_and_duplicated_nodes_and_cut_links_break_nothing() {
    for faults in ["revert-beside-lag", "lost-tail", "duplicate", "cut-link"] {
        let ran = simulate(&["--only", faults, "--seed", "1", "--fault-secs", "10"]);
        assert!(
            ran.succeeded && !ran.said.contains(" 0 faults"),
            "{}",
            ran.said
        );
    }
}

#[test]
fn a_reverted_node_that_votes_is_detected_as_lost_sends() {
    let detects = |seed: u64| {
        let args = format!("--canary no-timelines --seed {seed} --fault-secs 12");
        let ran = simulate(&args.split(' ').collect::<Vec<_>>());
        ran.said
            .contains("broken: an acknowledged send is never lost")
    };
    assert!((1..=10).any(detects), "no seed lost a send");
}

#[test]
fn a_claim_that_is_not_released_is_detected() {
    let ran = simulate(&["--canary", "no-release", "--seed", "1", "--fault-secs", "1"]);
    let promise = "broken: only a delivered message counts as received";
    assert!(ran.said.contains(promise), "{}", ran.said);
}
