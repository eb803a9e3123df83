//! Implements the admin endpoints that the gateway serves.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::Instant;

use bytes::Bytes;
use levada_admin_model::status::{Readiness, Status};
use levada_cluster::master::MasterKeys;
use levada_gateway::{Admin, AdminResponse, AuthMode, Operation, RequestMetrics};
use levada_host::Host;
use levada_node::{Node, StartPhase};
use levada_types::AccountId;
use serde_json::json;

use crate::certificate_expiry::Certificates;
use crate::config::Config;
use crate::peer_tls::TlsTransport;
use crate::{auth, doctor, operations, prometheus, scrub, status, tiering};

/// The state behind the admin endpoints.
pub(crate) struct Pages {
    /// Set when the node has joined its cluster, and removed when the process stops.
    node: RwLock<Option<Node>>,
    /// The reason for not being ready until `node` is set.
    start_phase: RwLock<StartPhase>,
    /// Set together with `node`.
    host: OnceLock<Arc<Host>>,
    /// Set once the auth mode is confirmed and the initial root key exists.
    admits_callers: AtomicBool,
    /// The reason for not being ready until the configured resources exist.
    startup_step: RwLock<Option<&'static str>>,
    /// Unlike a startup step, this delays only readiness, so that a node can serve while a partition is unavailable.
    has_declared_queues: AtomicBool,
    stopping: AtomicBool,
    was_ready: AtomicBool,
    requests: Arc<RequestMetrics>,
    /// The account of callers whose access key is not an account number.
    account: AccountId,
    /// The master keys that encrypt backups, if there are any.
    master_keys: Option<MasterKeys>,
    is_encrypted_at_rest: bool,
    /// Set once they are loaded.
    pub(crate) certificates: OnceLock<Certificates>,
    started: Instant,
}

impl Pages {
    /// Creates the state of a process that has just started.
    pub(crate) fn new(
        requests: Arc<RequestMetrics>,
        config: &Config,
        master_keys: Option<MasterKeys>,
        startup_step: Option<&'static str>,
    ) -> Self {
        Self {
            node: RwLock::new(None),
            start_phase: RwLock::new(StartPhase::Loading),
            host: OnceLock::new(),
            admits_callers: AtomicBool::new(false),
            startup_step: RwLock::new(startup_step),
            has_declared_queues: AtomicBool::new(config.queues.is_empty()),
            stopping: AtomicBool::new(false),
            was_ready: AtomicBool::new(false),
            requests,
            account: config.account,
            is_encrypted_at_rest: master_keys.is_some() || config.has_encrypted_disk,
            master_keys,
            certificates: OnceLock::new(),
            started: Instant::now(),
        }
    }

    pub(crate) fn start_phase(&self) -> StartPhase {
        let phase = self.start_phase.read();
        phase.unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set_start_phase(&self, phase: StartPhase) {
        *self
            .start_phase
            .write()
            .unwrap_or_else(PoisonError::into_inner) = phase;
    }

    /// Publishes the node once it has joined its cluster.
    pub(crate) fn put_node(&self, node: Node, host: Arc<Host>) {
        let _ = self.host.set(host);
        *self.node.write().unwrap_or_else(PoisonError::into_inner) = Some(node);
    }

    /// The peer addresses of the members.
    pub(crate) fn peer_addresses(&self) -> Vec<String> {
        let members = self.with_node(|node| node.status().members);
        let members = members.into_iter().flatten();
        members.map(|member| member.peer_address).collect()
    }

    /// The peer addresses of the other members. `None` until the node has joined its cluster.
    pub(crate) fn other_peer_addresses(&self) -> Option<Vec<String>> {
        let status = self.with_node(Node::status)?;
        let others = status
            .members
            .into_iter()
            .filter(|member| member.node != status.node);
        Some(others.map(|member| member.peer_address).collect())
    }

    /// Records that the auth mode is confirmed, so that callers can be admitted.
    pub(crate) fn admit_callers(&self) {
        self.admits_callers.store(true, Ordering::SeqCst);
    }

    pub(crate) fn host(&self) -> Option<&Arc<Host>> {
        self.host.get()
    }

    /// Makes the node report that it is not ready, so that load balancers send it no new clients.
    pub(crate) fn start_stopping(&self) {
        self.stopping.store(true, Ordering::SeqCst);
    }

    /// See [`Node::finish_work`].
    pub(crate) async fn finish_work(&self) {
        if let Some(finishing) = self.with_node(Node::finish_work) {
            finishing.await;
        }
    }

    /// Removes the node in order to shut it down.
    pub(crate) fn take_node(&self) -> Option<Node> {
        self.node
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .take()
    }

    /// The effective auth mode.
    fn mode(&self) -> AuthMode {
        self.host()
            .map_or(AuthMode::Enforce, |host| host.identity().mode())
    }

    pub(crate) fn finish_startup(&self) {
        self.has_declared_queues.store(true, Ordering::SeqCst);
        *self
            .startup_step
            .write()
            .unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Readiness, regardless of the startup template and scripts.
    pub(crate) fn can_serve(&self) -> Result<(), String> {
        self.check(Node::ready)
    }

    fn check_startup(&self) -> Result<(), String> {
        let step = *self
            .startup_step
            .read()
            .unwrap_or_else(PoisonError::into_inner);
        step.map_or(Ok(()), |step| Err(step.to_owned()))
    }

    fn check(&self, probe: fn(&Node) -> Result<(), String>) -> Result<(), String> {
        if self.stopping.load(Ordering::SeqCst) {
            return Err("stopping".to_owned());
        }
        self.with_node(probe)
            .unwrap_or_else(|| Err(self.start_phase().to_string()))?;
        if self.admits_callers.load(Ordering::SeqCst) {
            Ok(())
        } else {
            Err("loading the auth mode from the cluster".to_owned())
        }
    }

    fn readiness(&self) -> Readiness {
        let reason = self.ready().err();
        Readiness {
            ready: reason.is_none(),
            reason,
        }
    }

    /// None until the node has joined its cluster.
    fn cluster_status(&self) -> Option<Status> {
        let cluster = self.with_node(Node::status)?;
        let peer_tls = self.certificates.get().and_then(|all| all.peers.as_ref());
        Some(status::document(
            cluster,
            self.readiness(),
            self.mode(),
            self.is_encrypted_at_rest,
            peer_tls.is_some_and(TlsTransport::allows_plaintext),
        ))
    }

    fn with_node<T>(&self, inspect: impl FnOnce(&Node) -> T) -> Option<T> {
        self.node
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .as_ref()
            .map(inspect)
    }
}

impl Admin for Pages {
    fn operate(&self, name: &str, body: Bytes) -> Operation {
        if name == "doctor" {
            let status = self.cluster_status().unwrap_or_else(|| Status {
                readiness: self.readiness(),
                ..Status::default()
            });
            let host = self.host().cloned();
            let outbox = Box::pin(async move {
                match host {
                    Some(host) => host.admin("outbox/list", None, b"{}").await.into(),
                    None => AdminResponse::no_cluster_yet(),
                }
            });
            let host = self.host().filter(|host| host.quotas.is_enabled()).cloned();
            let quotas = Box::pin(async move {
                match host {
                    Some(host) => host.admin("quotas/list", None, b"{}").await.into(),
                    None => AdminResponse::json(200, &json!({})),
                }
            });
            let report = self.operate("report", Bytes::from_static(b"{}"));
            let tiering = self.operate("tiering/status", Bytes::new());
            let scrub = self.operate("scrub/status", Bytes::new());
            return Box::pin(doctor::examine(
                status, report, outbox, quotas, tiering, scrub,
            ));
        }
        if name == "scrub/status" {
            return Box::pin(scrub::status(self.with_node(Node::maintenance), None));
        }
        if name == "scrub/start" {
            return Box::pin(scrub::start(self.with_node(Node::maintenance), body));
        }
        if name == "tiering/status" {
            return Box::pin(tiering::status(self.with_node(Node::broker)));
        }
        if name == "tiering/adopt" {
            return Box::pin(tiering::adopt(self.with_node(Node::broker)));
        }
        if auth::is_operation(name) {
            let host = self.with_node(|_| self.host().cloned()).flatten();
            return auth::operate(host, self.account, name, body);
        }
        let operator = self.with_node(|node| (node.operator(), node.status()));
        operations::operate(
            operator,
            self.host().cloned(),
            self.master_keys.clone(),
            name,
            body,
        )
    }

    fn ready(&self) -> Result<(), String> {
        self.can_serve()?;
        self.check_startup()?;
        if !self.has_declared_queues.load(Ordering::SeqCst) {
            return Err("creating the declared queues".to_owned());
        }
        self.was_ready.store(true, Ordering::SeqCst);
        Ok(())
    }

    fn serving(&self) -> Result<(), String> {
        self.check(Node::serving)?;
        self.check_startup()
    }

    fn ready_then_serving(&self) -> Result<(), String> {
        if !self.was_ready.load(Ordering::SeqCst) {
            return self.ready();
        }
        // A paused node must count against the disruption budget.
        self.check(|node| node.serving().and_then(|()| node.check_replication()))
    }

    fn metrics(&self) -> String {
        let ready = self.ready().is_ok();
        let auth = self.mode();
        let node = self.with_node(|node| prometheus::NodeMetrics {
            status: node.status(),
            stats: node.stats(),
            backups: crate::backups::last(&node.operator()),
            broker: node.broker(),
            maintenance: node.maintenance(),
            certificates: self.certificates.get().cloned().unwrap_or_default(),
            auth,
        });
        let up = self.started.elapsed();
        prometheus::page(
            &self.requests,
            self.host().map(Arc::as_ref),
            node.as_ref(),
            ready,
            up,
        )
    }

    fn status(&self) -> String {
        match self.cluster_status() {
            Some(status) => json!(status).to_string(),
            None => json!(self.readiness()).to_string(),
        }
    }
}
