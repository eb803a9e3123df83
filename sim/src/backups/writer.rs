//! Runs the blocking writer of `levada backup` on a thread, in lockstep: the simulation waits while that thread runs.

use std::collections::BTreeMap;
use std::io::{self, Cursor, ErrorKind, Read};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use levada_cluster::backup::incremental::{Context, NodeClient, Options, Store, Writer};
use levada_cluster::backup::{BackupError, Source};
use serde_json::Value;

use crate::machine::true_time;

type Response = Result<Bytes, BackupError>;

/// What the writer has done since the last response.
pub(super) enum Step {
    Call {
        operation: String,
        request: Value,
    },
    /// With the backup, if it has succeeded.
    Finished(Option<MemoryStore>),
}

/// The simulation's end of a running writer.
pub(super) struct WriterThread {
    steps: Mutex<Receiver<Step>>,
    responses: Sender<Response>,
}

/// The writer's end.
struct Node {
    steps: Sender<Step>,
    responses: Receiver<Response>,
}

impl NodeClient for Node {
    fn call(&self, operation: &str, request: &Value) -> Response {
        let call = Step::Call {
            operation: operation.to_owned(),
            request: request.clone(),
        };
        let response = self
            .steps
            .send(call)
            .ok()
            .and_then(|()| self.responses.recv().ok());
        response.unwrap_or_else(|| Err(BackupError::Failed("the client has stopped".to_owned())))
    }
}

impl WriterThread {
    pub(super) fn start() -> Self {
        let ((step_sender, steps), (responses, response_receiver)) = (channel(), channel());
        let node = Node {
            steps: step_sender,
            responses: response_receiver,
        };
        let started_ms = true_time().as_millis();
        std::thread::spawn(move || {
            let store = MemoryStore::default();
            let context = Context {
                node: &node,
                store: &store,
                progress: &|_| {},
                warn: &|_| {},
            };
            let written = Writer::new(Options {
                is_full: true,
                ..Options::default()
            })
            .back_up(&context, started_ms);
            // The client may have stopped.
            let _ = node.steps.send(Step::Finished(written.ok().map(|_| store)));
        });
        Self {
            steps: Mutex::new(steps),
            responses,
        }
    }

    /// Blocks until the writer calls the node or finishes.
    pub(super) fn next_step(&self) -> Step {
        let steps = self.steps.lock().expect("a panic ends the simulation");
        steps.recv().expect("the writer does not panic")
    }

    pub(super) fn respond(&self, response: Response) {
        self.responses
            .send(response)
            .expect("the writer waits for the response");
    }
}

/// A backup's objects, by name.
#[derive(Default)]
pub(super) struct MemoryStore(Mutex<BTreeMap<String, Bytes>>);

impl MemoryStore {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Bytes>> {
        self.0.lock().expect("a panic ends the simulation")
    }

    fn get(&self, name: &str) -> io::Result<Bytes> {
        self.lock()
            .get(name)
            .cloned()
            .ok_or(ErrorKind::NotFound.into())
    }
}

impl Source for MemoryStore {
    fn location(&self) -> PathBuf {
        "backup".into()
    }

    fn open(&self, file: &str) -> io::Result<Box<dyn Read + Send>> {
        Ok(Box::new(Cursor::new(self.get(file)?)))
    }
}

impl Store for MemoryStore {
    fn list(&self, folder: &str) -> io::Result<BTreeMap<String, u64>> {
        let entry = |(name, bytes): (&String, &Bytes)| {
            let name = name.strip_prefix(folder)?.strip_prefix('/')?;
            Some((name.to_owned(), bytes.len() as u64))
        };
        Ok(self.lock().iter().filter_map(entry).collect())
    }

    fn read_range(&self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        Ok(self
            .get(name)?
            .slice(range.start as usize..range.end as usize))
    }

    fn write(&self, name: &str, bytes: Bytes, may_replace: bool) -> io::Result<()> {
        assert!(may_replace, "a full backup needs no conditional writes");
        self.lock().insert(name.to_owned(), bytes);
        Ok(())
    }

    fn delete_object(&self, name: &str) -> io::Result<()> {
        self.lock().remove(name);
        Ok(())
    }
}
