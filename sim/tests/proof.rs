//! Tests of the simulator itself: a seed is deterministic, and each injected bug violates the expected invariant.
//! Regression tests name the faults that exposed a bug rather than a seed, because any code change alters a seed's
//! schedule.

use std::process::Command;

struct RunOutput {
    succeeded: bool,
    stdout: String,
    log: String,
}

fn simulate(args: &[&str]) -> RunOutput {
    simulate_with_log(args, None)
}

fn simulate_with_log(args: &[&str], log: Option<&str>) -> RunOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_levada-sim"));
    command.args(args).env_remove("RUST_LOG");
    if let Some(log) = log {
        command.env("RUST_LOG", log);
    }
    let output = command.output().expect("the simulator is built");
    RunOutput {
        succeeded: output.status.success(),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        log: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

/// The trace hash of a run.
fn hash(run: &RunOutput) -> &str {
    assert!(run.succeeded, "{}", run.stdout);
    let (_, after) = run.stdout.split_once(": ").expect("a seed's line");
    let (hash, _) = after.split_once(',').expect("a hash");
    hash
}

#[test]
fn same_seed_is_deterministic_and_satisfies_all_invariants() {
    let args = ["--seeds", "2", "--fault-secs", "10", "--check-determinism"];
    let run = simulate(&args);
    assert!(run.succeeded, "{}", run.stdout);
}

/// Otherwise a failure could not be debugged with logging enabled.
#[test]
fn enabling_logs_does_not_change_the_trace_hash() {
    let args = ["--seed", "2", "--fault-secs", "3"];
    let silent = simulate(&args);
    let loud = simulate_with_log(&args, Some("info,levada=debug"));
    assert_eq!(hash(&silent), hash(&loud));
}

/// Ensures that the seeds exercise a Raft group under load (`replica/session/flow_control.rs`). These seeds start
/// with a burst of all producers.
#[test]
#[ignore = "slow"]
fn invariants_hold_while_a_follower_trails() {
    let trails = |seed: u64| {
        let args = ["--seed", &seed.to_string(), "--fault-secs", "5"];
        let run = simulate_with_log(&args, Some("levada_replica::session=debug"));
        assert!(run.succeeded, "{}", run.stdout);
        run.log
            .contains("batching replication to a slower follower")
    };
    assert!(
        (50..=500).step_by(50).any(trails),
        "no seed has such a load"
    );
}

/// Runs a canary on several seeds, and reproduces the first failure with the command that it prints. Returns the output
/// of all seeds, because which seed finds which violation changes with the broker's code.
fn canary(name: &str, seeds: &str) -> String {
    let args = ["--canary", name, "--seeds", seeds, "--fault-secs", "15"];
    let run = simulate(&[&args[..], &["--keep-going"]].concat());
    assert!(!run.succeeded, "nothing was found: {}", run.stdout);
    let (first, command) = failure(&run.stdout);
    let options = command.split_ascii_whitespace();
    let options: Vec<&str> = options.filter(|option| *option != "--trace").collect();
    let again = simulate(&options);
    assert!(!again.succeeded, "{}", again.stdout);
    assert_eq!(first, failure(&again.stdout).0);
    run.stdout
}

/// The first failed seed's violations, and the options that reproduce it.
fn failure(stdout: &str) -> (&str, &str) {
    let (_, failures) = stdout.split_once("FAILED: ").expect("a failure");
    let (found, rest) = failures
        .split_once("repeat it: ")
        .expect("a failure says how to repeat it");
    let command = rest.lines().next().expect("a command");
    let options = &command[command.find("--seed").expect("a command with options")..];
    (found, options)
}

#[test]
#[ignore = "slow"]
fn acknowledging_before_sync_is_detected_as_lost_writes() {
    // With most seeds the damaged cluster stalls before the checks at the end of a run.
    let found = canary("early-answers", "16");
    for invariant in [
        "broken: an acknowledged send is never lost: ",
        "broken: an acknowledged record is read at its sequence number: ",
        "broken: an acknowledged lease is there in the end: ",
        "broken: what is known of a lease is shown from then on: ",
        "broken: what was published arrives where it was addressed to: ",
    ] {
        assert!(found.contains(invariant), "{invariant}not found: {found}");
    }
}

#[test]
#[ignore = "slow"]
fn disks_that_ignore_syncs_are_detected() {
    canary("lying-disks", "3");
}

#[test]
fn checkpoint_that_omits_a_changed_page_is_detected() {
    let run = simulate(&[
        "--canary",
        "omitted-page",
        "--seed",
        "1",
        "--fault-secs",
        "12",
    ]);
    assert!(!run.succeeded, "nothing was found: {}", run.stdout);
    assert!(run.stdout.contains("seed 1 FAILED"), "{}", run.stdout);
}

/// Regression: a partitioned leader reported a shard's end without confirming its leadership.
#[test]
#[ignore = "slow"]
fn isolated_leader_does_not_report_a_stale_shard_end() {
    let args = ["--only", "isolate", "--seeds", "12", "--fault-secs", "20"];
    let run = simulate(&args);
    assert!(run.succeeded, "{}", run.stdout);
}

/// Regression: a node reported ready while a group still counted its predecessor as a voter. The next replacement then
/// left two of four voters.
#[test]
#[ignore = "slow"]
fn replacing_disks_as_soon_as_nodes_are_ready_preserves_quorum() {
    let args = [
        "--only",
        "wipe,power-loss-of-all",
        "--seeds",
        "4",
        "--fault-secs",
        "25",
    ];
    let run = simulate(&args);
    assert!(run.succeeded, "{}", run.stdout);
}

#[test]
fn a_cluster_without_repair_is_detected() {
    let run = simulate(&["--canary", "no-repair", "--seed", "3", "--fault-secs", "0"]);
    let violation = "broken: every partition regains three live replicas";
    assert!(run.stdout.contains(violation), "{}", run.stdout);
}

#[test]
#[ignore = "slow"]
fn the_scrub_workload_is_deterministic_with_tiered_storage() {
    let args = "--workload scrub --tiering --seed 1 --fault-secs 8 --check-determinism";
    let run = simulate(&args.split(' ').collect::<Vec<_>>());
    assert!(run.succeeded, "{}", run.stdout);
}

#[test]
#[ignore = "slow"]
fn a_cluster_without_a_scrubber_is_detected() {
    let run = simulate(&["--canary", "no-scrub", "--seed", "1", "--fault-secs", "0"]);
    let violation = "broken: damage to unread blocks is repaired";
    assert!(run.stdout.contains(violation), "{}", run.stdout);
}

#[test]
fn stack_operations_survive_the_loss_of_their_node() {
    let run = simulate(&["--workload", "stacks", "--seeds", "2", "--fault-secs", "5"]);
    assert!(run.succeeded, "{}", run.stdout);
}

/// Seed 8 has an outage, in which records and closed shards expire.
#[test]
fn the_services_workload_is_deterministic() {
    let args = "--workload services --first 7 --seeds 2 --fault-secs 10 --check-determinism";
    let run = simulate(&args.split(' ').collect::<Vec<_>>());
    assert!(run.succeeded, "{}", run.stdout);
}

/// Most seeds detect it, so the test does not depend on the schedule of any single one.
#[test]
fn a_stale_read_is_detected_as_lost_records() {
    let detects = |seed: u64| {
        let seed = seed.to_string();
        let run = simulate(&[
            "--canary",
            "stale-read",
            "--seed",
            &seed,
            "--fault-secs",
            "10",
        ]);
        run.stdout
            .contains("broken: an acknowledged record is delivered")
    };
    assert!((1..=20).any(detects), "no seed lost a record");
}

#[test]
fn tiering_is_deterministic() {
    let run = simulate(&[
        "--tiering",
        "--seed",
        "3",
        "--fault-secs",
        "5",
        "--check-determinism",
    ]);
    assert!(run.succeeded, "{}", run.stdout);
}

#[test]
fn an_unverified_upload_is_detected_in_the_store_and_by_readers() {
    let run = simulate(&[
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
        assert!(run.stdout.contains(violation), "{}", run.stdout);
    }
}

#[test]
#[ignore = "slow"]
fn objects_that_are_never_deleted_are_detected() {
    let run = simulate(&[
        "--canary",
        "ignored-delete",
        "--seed",
        "3",
        "--fault-secs",
        "3",
    ]);
    let violation = "broken: expired objects are deleted";
    assert!(run.stdout.contains(violation), "{}", run.stdout);
}

#[test]
fn a_backup_without_a_cut_is_detected_as_lost_records() {
    let detects = |seed: u64| {
        let args = format!("--canary separate-captures --seed {seed} --fault-secs 6");
        let run = simulate(&args.split(' ').collect::<Vec<_>>());
        run.stdout
            .contains("broken: a backup contains every acknowledged record: messages")
    };
    assert!((1..=10).any(detects), "no seed lost a record");
}

#[test]
#[ignore = "slow"]
fn invariants_hold_with_reverted_nodes_duplicated_nodes_and_cut_links() {
    for faults in ["revert-beside-lag", "lost-tail", "duplicate", "cut-link"] {
        let run = simulate(&["--only", faults, "--seed", "1", "--fault-secs", "10"]);
        assert!(
            run.succeeded && !run.stdout.contains(" 0 faults"),
            "{}",
            run.stdout
        );
    }
}

#[test]
fn a_reverted_node_that_votes_is_detected_as_lost_sends() {
    let detects = |seed: u64| {
        let args = format!("--canary no-timelines --seed {seed} --fault-secs 12");
        let run = simulate(&args.split(' ').collect::<Vec<_>>());
        run.stdout
            .contains("broken: an acknowledged send is never lost")
    };
    assert!((1..=10).any(detects), "no seed lost a send");
}

#[test]
fn a_claim_that_is_not_released_is_detected() {
    let run = simulate(&["--canary", "no-release", "--seed", "1", "--fault-secs", "1"]);
    let invariant = "broken: only a delivered message counts as received";
    assert!(run.stdout.contains(invariant), "{}", run.stdout);
}
