//! Tests of the supervisor with a fake node and real function processes.

mod function;
mod node;

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use levada_client::{Client, Endpoint, Options, Settings};
use serde_json::json;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use self::node::Node;
use crate::node::requests::Source;
use crate::output::Output;
use crate::run::{Config, RunError, supervise};

/// An invocation timeout that tests never reach.
const ENOUGH_MS: u64 = 60_000;
const MEMORY_MB: u64 = 1_000;

/// A running supervisor.
struct Supervisor {
    stop: mpsc::Sender<()>,
    ended: JoinHandle<Result<(), RunError>>,
    said: CapturedOutput,
}

#[derive(Clone, Default)]
struct CapturedOutput(Arc<Mutex<Vec<u8>>>);

impl io::Write for CapturedOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Supervisor {
    fn start(endpoints: &[&str], concurrency: usize) -> Self {
        let settings = Settings::resolve(Options::default(), &|_| None).unwrap();
        let client = Client::new(&settings).unwrap();
        let config = Config {
            name: "f".to_owned(),
            command: function::command(),
            launcher: Vec::new(),
            clients: endpoints
                .iter()
                .map(|url| client.at(Endpoint::parse(url).unwrap()))
                .collect(),
            variables: Vec::new(),
            concurrency,
            timeout_secs: Some(3),
            memory_mb: None,
            stores_logs: false,
            sources: vec![
                Source::parse("arn:aws:sqs:us-east-1:000000000000:orders").unwrap(),
                Source::parse("arn:aws:kinesis:us-east-1:000000000000:stream/clicks").unwrap(),
                Source::parse("arn:aws:sns:us-east-1:000000000000:news").unwrap(),
            ],
        };
        let (stop, stops) = mpsc::channel(1);
        let said = CapturedOutput::default();
        let output = Output::to(said.clone());
        let ended = tokio::spawn(async move {
            let ended = supervise(config, &output, stops).await;
            output.end();
            ended
        });
        Self { stop, ended, said }
    }

    fn at(node: &Node) -> Self {
        Self::start(&[&node.address.to_string()], 1)
    }

    async fn stop(self) -> String {
        self.stop.send(()).await.unwrap();
        self.ended.await.unwrap().unwrap();
        String::from_utf8(self.said.0.lock().unwrap().clone()).unwrap()
    }
}

/// Waits until the file exists.
async fn wait_for_file(file: &Path) {
    while !file.exists() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn results_include_log_tail() {
    let mut node = Node::start("work", ENOUGH_MS, MEMORY_MB).await;
    let supervisor = Supervisor::at(&node);
    let outcome = node.invoke(json!({"do": "say", "text": "good day"})).await;
    assert_eq!(outcome.json()["text"], "good day");
    assert!(!outcome.is_error && !outcome.is_last);
    let lines: Vec<&str> = outcome.log.lines().collect();
    assert_eq!(
        lines[..4],
        [
            "START RequestId: event-1 Version: $LATEST",
            "good day",
            "and to standard error",
            "END RequestId: event-1",
        ]
    );
    let report = lines[4];
    assert!(
        report.starts_with("REPORT RequestId: event-1\tDuration: "),
        "{report}"
    );
    assert!(
        report.contains("\tMemory Size: 1000 MB\tMax Memory Used: "),
        "{report}"
    );
    assert!(report.contains("\tInit Duration: "), "{report}");

    let outcome = node.invoke(json!({"do": "fail", "text": "a reason"})).await;
    assert!(outcome.is_error);
    assert_eq!(
        outcome.json(),
        json!({"errorType": "Oops", "errorMessage": "a reason"})
    );
    assert!(!outcome.log.contains("good day") && !outcome.log.contains("Init Duration"));

    let found = node.invoke(json!({"do": "variables"})).await.json();
    assert_eq!(found["variables"]["AWS_LAMBDA_FUNCTION_NAME"], "f");
    assert_eq!(
        found["variables"]["AWS_LAMBDA_FUNCTION_MEMORY_SIZE"],
        "1000"
    );
    let head = found["head"].as_str().unwrap();
    assert!(
        head.contains("lambda-runtime-client-context: {\"custom\":{}}\r\n"),
        "{head}"
    );
    assert!(
        head.contains("lambda-runtime-trace-id: Root=1\r\n"),
        "{head}"
    );

    let said = supervisor.stop().await;
    assert!(said.contains(" [1] good day\n"), "{said}");
    assert!(!said.contains("START"), "{said}");
    let requests = node.requests();
    assert_eq!(requests[0], r#"PUT /_functions/f {"timeout_secs":3}"#);
    assert!(requests[1].starts_with("POST /2015-03-31/event-source-mappings/ "));
    assert!(requests[2].contains("TRIM_HORIZON"));
    assert!(requests[3].contains("Protocol=lambda"));
}

#[tokio::test]
async fn process_exit_is_reported_and_next_event_succeeds() {
    let mut node = Node::start("work", ENOUGH_MS, MEMORY_MB).await;
    let supervisor = Supervisor::at(&node);
    let outcome = node.invoke(json!({"do": "exit"})).await;
    assert_eq!(
        outcome.json(),
        json!({
            "errorType": "Runtime.ExitError",
            "errorMessage": "RequestId: event-1 Error: Runtime exited with error: exit status 7",
        })
    );
    assert!(outcome.log.contains("\nlast words\n"), "{}", outcome.log);
    // A process that exits after each result loses no event.
    for _ in 0..5 {
        let outcome = node.invoke(json!({"do": "leave"})).await;
        assert!(!outcome.is_error, "{:?}", outcome.json());
    }
    let outcome = node.invoke(json!({"do": "much"})).await;
    assert_eq!(outcome.json()["errorType"], "Function.ResponseSizeTooLarge");
    assert!(!node.invoke(json!({})).await.is_error);
    supervisor.stop().await;
}

#[tokio::test]
async fn a_process_is_killed_at_the_deadline() {
    let mut node = Node::start("work", 300, MEMORY_MB).await;
    let supervisor = Supervisor::at(&node);
    let outcome = node.invoke(json!({"do": "hang"})).await;
    let message = "RequestId: event-1 Error: Task timed out after 0.30 seconds";
    assert_eq!(
        outcome.json(),
        json!({"errorType": "Sandbox.Timedout", "errorMessage": message})
    );
    assert!(
        outcome
            .log
            .contains(" event-1 Task timed out after 0.30 seconds\n")
    );
    let said = supervisor.stop().await;
    assert!(said.contains("Task timed out"), "{said}");
}

#[tokio::test]
async fn a_process_is_killed_for_its_memory() {
    let mut node = Node::start("work", ENOUGH_MS, 100).await;
    let supervisor = Supervisor::at(&node);
    let outcome = node.invoke(json!({"do": "grow"})).await;
    let message = "RequestId: event-1 Error: Runtime exited with error: signal: killed";
    assert_eq!(outcome.json()["errorMessage"], message);
    let said = supervisor.stop().await;
    assert!(
        said.contains("MB of memory, and the limit is 100"),
        "{said}"
    );
}

#[tokio::test]
async fn supervisor_survives_node_restart() {
    let mut node = Node::start("work", ENOUGH_MS, MEMORY_MB).await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("go on");
    let supervisor = Supervisor::at(&node);
    assert!(!node.invoke(json!({})).await.is_error);
    node.send(json!({"do": "wait", "text": file}));
    wait_for_file(&file.with_extension("begun")).await;
    node.close().await;
    std::fs::write(&file, "").unwrap();
    tokio::time::sleep(Duration::from_millis(300)).await;
    node.open().await;
    assert!(!node.outcome().await.is_error);
    assert!(!node.invoke(json!({})).await.is_error);
    supervisor.stop().await;
}

#[tokio::test]
async fn supervisor_fails_over_to_another_node() {
    let mut node = Node::start("work", ENOUGH_MS, MEMORY_MB).await;
    let stopped_node = Node::start("work", ENOUGH_MS, MEMORY_MB)
        .await
        .address
        .to_string();
    let supervisor = Supervisor::start(&[&stopped_node, &node.address.to_string()], 3);
    for _ in 0..10 {
        assert!(!node.invoke(json!({})).await.is_error);
    }
    supervisor.stop().await;
}

#[tokio::test]
async fn running_invocation_finishes_on_shutdown() {
    let mut node = Node::start("work", ENOUGH_MS, MEMORY_MB).await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("go on");
    let supervisor = Supervisor::at(&node);
    node.send(json!({"do": "wait", "text": file}));
    wait_for_file(&file.with_extension("begun")).await;
    supervisor.stop.send(()).await.unwrap();
    node.send(json!({}));
    std::fs::write(&file, "").unwrap();
    let outcome = node.outcome().await;
    assert!(!outcome.is_error);
    supervisor.ended.await.unwrap().unwrap();
    assert!(node.has_events());
}

#[tokio::test]
async fn second_signal_aborts_immediately() {
    let mut node = Node::start("work", ENOUGH_MS, MEMORY_MB).await;
    let supervisor = Supervisor::at(&node);
    node.send(json!({"do": "hang"}));
    while node.has_events() {
        tokio::task::yield_now().await;
    }
    supervisor.stop.send(()).await.unwrap();
    supervisor.stop.send(()).await.unwrap();
    let ended = supervisor.ended.await.unwrap();
    assert!(matches!(ended, Err(RunError::Forced)));
}

#[tokio::test]
async fn function_that_never_starts_stops_supervisor() {
    for (act, words) in [
        ("refuse", "Runtime.ImportModuleError: no module named app"),
        ("exit", "exited before requesting an event"),
    ] {
        let node = Node::start(act, ENOUGH_MS, MEMORY_MB).await;
        let ended = Supervisor::at(&node).ended.await.unwrap();
        let said = ended.unwrap_err().to_string();
        assert!(said.contains(words), "{said}");
    }
}

#[tokio::test]
async fn function_killed_during_init_is_restarted() {
    let directory = tempfile::tempdir().unwrap();
    let act = format!("die once {}", directory.path().join("mark").display());
    let mut node = Node::start(act.leak(), ENOUGH_MS, MEMORY_MB).await;
    let supervisor = Supervisor::at(&node);
    let outcome = node.invoke(json!({"do": "say", "text": "again"})).await;
    assert_eq!(outcome.json()["text"], "again");
    assert!(supervisor.stop().await.contains("; restarting"));
}
