//! How clients reach nodes: a call runs within the node's process, and is lost with it.
//!
//! There is no simulated network between a client and its node, and the HTTP layer is not simulated. If the node dies,
//! the client gets no response, as with a broken connection.

use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use levada_broker::Broker;

use levada_cluster::Operator;
use levada_identity::Identity;
use tokio::runtime::Handle;

use crate::machine::Slot;
use crate::net::MachineId;

/// A client abandons a call after this time. The node may still execute it.
const CALL_TIMEOUT: Duration = Duration::from_secs(12);
/// The delay from a client to a node.
const ONE_WAY_DELAY: Duration = Duration::from_millis(1);

/// The runtime and slot of a machine's process, while it runs.
type ProcessHandle = Mutex<Option<(Handle, Arc<Slot>)>>;

/// The clients' handles to the processes of all machines.
pub(crate) struct Access {
    processes: Vec<ProcessHandle>,
}

impl Access {
    /// Creates the handles for `machines` machines, none of which is running.
    pub(crate) fn new(machines: usize) -> Arc<Self> {
        Arc::new(Self {
            processes: (0..machines).map(|_| Mutex::default()).collect(),
        })
    }

    /// The number of machines.
    pub(crate) fn machines(&self) -> usize {
        self.processes.len()
    }

    /// Registers or removes a machine's process.
    pub(crate) fn set(&self, machine: MachineId, process: Option<(Handle, Arc<Slot>)>) {
        *self.processes[machine]
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = process;
    }

    /// Whether a machine has a running process.
    pub(crate) fn is_open(&self, machine: MachineId) -> bool {
        let process = self.processes[machine].lock();
        process.unwrap_or_else(PoisonError::into_inner).is_some()
    }

    /// Calls a machine's broker. Returns `None` if there is no node, it dies during the call, or the call times out.
    pub(crate) async fn call<F, T>(
        &self,
        machine: MachineId,
        operation: impl FnOnce(Broker) -> F + Send + 'static,
    ) -> Option<T>
    where
        F: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        self.call_node(machine, |slot| Some(slot.node()?.broker()), operation)
            .await
    }

    /// Like `call`, for the operator API.
    pub(crate) async fn operate<F, T>(
        &self,
        machine: MachineId,
        operation: impl FnOnce(Operator) -> F + Send + 'static,
    ) -> Option<T>
    where
        F: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        self.call_node(machine, |slot| Some(slot.node()?.operator()), operation)
            .await
    }

    /// Like `call`, for the node's authentication state.
    pub(crate) async fn identify<F, T>(
        &self,
        machine: MachineId,
        operation: impl FnOnce(Arc<Identity>) -> F + Send + 'static,
    ) -> Option<T>
    where
        F: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        self.call_node(machine, Slot::identity, operation).await
    }

    /// Like `call`, for any component of the process.
    pub(crate) async fn call_node<D: Send + 'static, F, T>(
        &self,
        machine: MachineId,
        select: impl FnOnce(&Slot) -> Option<D>,
        operation: impl FnOnce(D) -> F + Send + 'static,
    ) -> Option<T>
    where
        F: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        tokio::time::sleep(ONE_WAY_DELAY).await;
        let process = self.processes[machine]
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let (handle, slot) = process?;
        let select = select(&slot)?;
        drop(slot);
        let pending = handle.spawn(async move { operation(select).await });
        drop(handle);
        // A paused node can outlast the timeout, and still executes the call when it resumes.
        tokio::time::timeout(CALL_TIMEOUT, pending).await.ok()?.ok()
    }
}
