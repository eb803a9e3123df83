//! Deterministic simulation of a cluster in one process: production code runs on simulated time, network and disks,
//! driven by a seed.
//!
//! `cargo sim --seeds 1000` runs each seed in its own process, because randomness and statics are per process. The
//! parent (`seeds`) prints the results, and for a failure the command that reproduces it. The child (`run`) is the
//! simulation. See docs/internals/adr/0014-simulation.md for the design.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command-line tool"
)]

mod backups;
mod changes;
mod cluster_dump;
mod creation;
mod event;
mod incident;
mod invariants;
mod key_event;
mod lease_event;
mod machine;
mod nemesis;
mod net;
mod random;
mod receives;
mod repair;
mod run;
mod scrub;
mod seeds;
mod services;
mod stepped;
mod stream_event;
mod tiering;
mod topic_event;
mod trace;
mod workload;
mod world;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use clap::Parser;

/// The environment variable that passes the seed to a child. `determinism.c` reads it too.
const SEED_VARIABLE: &str = "LEVADA_SIM_SEED";

/// Runs a cluster of three nodes in simulated time, with faults, and checks what must hold.
#[derive(Clone, Debug, Parser)]
struct Args {
    /// What the clients do.
    #[arg(
        long,
        value_enum,
        default_value = "core",
        default_value_if("canary", "stale-read", "services"),
        default_value_if("canary", "no-release", "receives"),
        default_value_if("canary", "no-repair", "repair"),
        default_value_if("canary", "no-scrub", "scrub")
    )]
    workload: run::Workload,
    /// Move the stream's blocks to an unreliable object store. For the core, repair and scrub workloads.
    #[arg(
        long,
        default_value_if("canary", "unverified-upload", "true"),
        default_value_if("canary", "ignored-delete", "true")
    )]
    tiering: bool,
    /// How many seeds to run.
    #[arg(long, default_value_t = 20)]
    seeds: u64,
    /// The first of them.
    #[arg(long, default_value_t = 1)]
    first: u64,
    /// Only this one.
    #[arg(long, conflicts_with_all = ["seeds", "first"])]
    seed: Option<u64>,
    /// For how many simulated seconds faults happen.
    #[arg(long, default_value_t = 40)]
    fault_secs: u64,
    /// Run each seed twice: everything that happens must be the same.
    #[arg(long)]
    check_determinism: bool,
    /// Only these faults, separated by commas.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<nemesis::Kind>,
    /// Put a bug in, and the fault that brings it to light. This must fail.
    #[arg(long, value_enum)]
    canary: Option<nemesis::Canary>,
    /// Print every event. `RUST_LOG` shows what the nodes say; it changes nothing of what they do.
    #[arg(long)]
    trace: bool,
    /// Seeds that run at one time; 0 for one on each core.
    #[arg(long, default_value_t = 0)]
    jobs: usize,
    /// Go on after a failure.
    #[arg(long)]
    keep_going: bool,
    /// Set by the parent: where the simulated disks are.
    #[arg(long, hide = true)]
    dir: Option<PathBuf>,
}

fn main() -> ExitCode {
    let args = Args::parse();
    let has_stream = [
        run::Workload::Core,
        run::Workload::Repair,
        run::Workload::Scrub,
    ];
    if args.tiering && !has_stream.contains(&args.workload) {
        eprintln!("--tiering requires the core, repair or scrub workload");
        return ExitCode::FAILURE;
    }
    match std::env::var(SEED_VARIABLE).map(|seed| seed.parse()) {
        Ok(Ok(seed)) => one(&args, seed),
        Ok(Err(_)) => {
            eprintln!("{SEED_VARIABLE} is not a number");
            ExitCode::FAILURE
        }
        Err(_) => seeds::run_all(&args),
    }
}

/// Runs one seed, in the child process.
fn one(args: &Args, seed: u64) -> ExitCode {
    let Some(dir) = &args.dir else {
        eprintln!("give --seed rather than set {SEED_VARIABLE}");
        return ExitCode::FAILURE;
    };
    if let Err(error) = show_logs() {
        eprintln!("RUST_LOG: {error}");
        return ExitCode::FAILURE;
    }
    // Errors that name a file cross the network, so paths must be the same in every run.
    if let Err(error) = std::env::set_current_dir(dir) {
        eprintln!("failed to enter {}: {error}", dir.display());
        return ExitCode::FAILURE;
    }
    let dir = std::path::Path::new(".");
    levada_worker::COMPUTE_INLINE.store(true, std::sync::atomic::Ordering::Relaxed);
    let options = run::Options {
        seed,
        workload: args.workload,
        tiering: args.tiering,
        fault_ms: args.fault_secs * 1_000,
        prints: args.trace,
        canary: args.canary,
        faults: &args.only,
    };
    let simulate = || {
        // This read makes `determinism.c` stop the monotonic clock of the current thread.
        let stopped_at = Instant::now();
        let result = run::run(options, dir);
        assert_eq!(Instant::now(), stopped_at, "the real clock is visible");
        result
    };
    // Run on a new thread: each thread has its own random sequence, so numbers that were drawn for argument parsing and
    // logging do not affect the simulation.
    let result = std::thread::scope(|scope| scope.spawn(simulate).join());
    let result = result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    match result {
        Ok(report) => {
            println!("{}", seeds::line(&report));
            ExitCode::SUCCESS
        }
        Err(failure) => {
            println!("at {} ms: {failure}", trace::now_ms());
            ExitCode::from(seeds::VIOLATION_EXIT_CODE)
        }
    }
}

/// Sends the nodes' logs to standard error if `RUST_LOG` is set. Uses `Targets` because `EnvFilter` creates hash tables
/// at run time, and each would consume a random number of the simulation.
fn show_logs() -> Result<(), Box<dyn std::error::Error>> {
    use tracing_subscriber::layer::SubscriberExt as _;
    use tracing_subscriber::util::SubscriberInitExt as _;

    let Ok(filter) = std::env::var("RUST_LOG") else {
        return Ok(());
    };
    let targets: tracing_subscriber::filter::Targets = filter.parse()?;
    let lines = tracing_subscriber::fmt::layer()
        .with_timer(SimulatedTime)
        .with_writer(std::io::stderr);
    tracing_subscriber::registry()
        .with(targets)
        .with(lines)
        .try_init()?;
    Ok(())
}

/// Log lines carry the simulated time.
struct SimulatedTime;

impl tracing_subscriber::fmt::time::FormatTime for SimulatedTime {
    fn format_time(
        &self,
        to: &mut tracing_subscriber::fmt::format::Writer<'_>,
    ) -> std::fmt::Result {
        write!(to, "{:>8}", trace::now_ms())
    }
}
