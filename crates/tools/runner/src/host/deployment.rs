//! A deployment is a function version that is ready to start: its unpacked code, command, environment and credentials.
//!
//! It is immutable. An update, aging credentials or a failover produce a new one, which reuses the unpacked code.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, SystemTime};

use levada_wire::lambda::package::UNZIPPED_BYTES_MAX;
use serde::Deserialize;
use serde_json::json;

use super::error::StartError;
use super::hot_reload::LocalCode;
use super::machine::Machine;
use super::paths::Paths;
use super::placement;
use super::runtime::Layout;
use super::sdk::{self, Imports};
use super::unzip::unzip;
use super::workspace::TempDir;
use crate::function::Function;
use crate::limits::DEPLOYMENTS_MAX;
use crate::log_shipper::LogBuffer;
use crate::node::requests::{FunctionSettings, ServedFunction};
use crate::node::{NodeClient, Nodes};

/// The response of `GetHostedFunction`. Packages are identified by their hashes.
#[derive(Deserialize)]
struct Specification {
    settings: FunctionSettings,
    runtime: String,
    code: String,
    layers: Vec<String>,
    notices: Vec<String>,
    access_key: String,
    secret_key: String,
    session_token: String,
}

/// A function's package, or all of its layers.
struct Unpacked {
    directory: TempDir,
    bytes: u64,
    imports: Imports,
    /// Replaces the directory.
    local: Option<LocalCode>,
}

/// By the hashes of the packages.
type UnpackedCache = BTreeMap<Vec<String>, Weak<Unpacked>>;

pub(super) struct Deployment {
    pub(super) function: Function,
    /// Differences from AWS, for the log and for initialization errors.
    pub(super) notices: Vec<String>,
    /// Unlike an `Instant`, this accounts for the time that a laptop is suspended.
    created_at: SystemTime,
    endpoint: String,
    is_retired: AtomicBool,
    code: Arc<Unpacked>,
    _layers: Arc<Unpacked>,
}

impl Deployment {
    /// Prevents further invocations, so that its processes are stopped.
    pub(super) fn retire(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::Relaxed)
    }

    /// Retires the deployment if its code is a local directory that has changed.
    pub(super) async fn retire_if_changed(&self) -> bool {
        if let Some(local) = self.code.local.clone()
            && local.has_changed().await
        {
            self.retire();
            return true;
        }
        false
    }

    fn age(&self) -> Duration {
        self.created_at.elapsed().unwrap_or(Duration::MAX)
    }
}

/// The deployments of one function.
pub(super) struct Deployments {
    pub(super) machine: Arc<Machine>,
    pub(super) nodes: Arc<Nodes>,
    pub(super) served: Arc<ServedFunction>,
    pub(super) logs: Arc<LogBuffer>,
    /// At most one for each version, oldest first.
    current: Mutex<Vec<Arc<Deployment>>>,
    /// Locked during a build, so that concurrent invocations share the build.
    unpacked: tokio::sync::Mutex<UnpackedCache>,
}

impl Deployments {
    pub(super) fn new(machine: &Arc<Machine>, region: &str, name: &str) -> Self {
        let clients = machine.config.clients.iter().cloned();
        let clients: Vec<_> = clients
            .map(|client| client.with_region(Some(region.to_owned())))
            .collect();
        Self {
            machine: Arc::clone(machine),
            nodes: Arc::new(Nodes::new(&clients, machine.output.clone())),
            served: Arc::new(ServedFunction {
                name: name.to_owned(),
                version: None,
                is_hosted: true,
            }),
            logs: Arc::default(),
            current: Mutex::default(),
            unpacked: tokio::sync::Mutex::default(),
        }
    }

    pub(super) fn line(&self) -> NodeClient {
        NodeClient::new(Arc::clone(&self.nodes), self.machine.node_index())
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<Deployment>>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The usable deployment with a digest, which covers the version, its code and its settings.
    pub(super) fn cached(&self, digest: &str) -> Option<Arc<Deployment>> {
        let found = self
            .lock()
            .iter()
            .find(|deployment| deployment.function.digest == digest)
            .cloned()?;
        let is_usable = !found.is_retired()
            && found.age() < self.machine.config.recycle_after
            && found.endpoint == self.machine.endpoint();
        is_usable.then_some(found)
    }

    /// Frees the disk space of deployments that are at least this old.
    pub(super) fn evict(&self, age: Duration) {
        self.lock()
            .extract_if(.., |deployment| deployment.age() >= age)
            .for_each(|deployment| deployment.retire());
    }

    /// Returns a deployment of a version, which is newer than `digest` if the function has changed since.
    pub(super) async fn load(
        self: Arc<Self>,
        version: String,
        digest: String,
    ) -> Result<Arc<Deployment>, StartError> {
        let mut unpacked = self.unpacked.lock().await;
        if let Some(deployment) = self.cached(&digest) {
            return Ok(deployment);
        }
        let request = self.served.host_request("", &json!({"version": version}));
        let specification: Specification = self.line().send_with_retries(&request).await?.json()?;
        if let Some(deployment) = self.cached(&specification.settings.digest) {
            return Ok(deployment);
        }
        let deployment = Arc::new(self.build(specification, version, &mut unpacked).await?);

        let mut current = self.lock();
        let previous = current
            .iter()
            .position(|other| other.function.version == deployment.function.version);
        if let Some(index) = previous.or((current.len() >= DEPLOYMENTS_MAX).then_some(0)) {
            current.remove(index).retire();
        }
        current.push(Arc::clone(&deployment));
        Ok(deployment)
    }

    async fn build(
        &self,
        specification: Specification,
        version: String,
        cache: &mut UnpackedCache,
    ) -> Result<Deployment, StartError> {
        let (machine, created_at) = (&self.machine, SystemTime::now());
        let endpoint = machine.endpoint().to_owned();
        let sdk_variables = self.sdk_variables(&specification, &endpoint);
        let Specification {
            settings,
            runtime,
            code,
            layers,
            mut notices,
            ..
        } = specification;
        let interpreter = machine.interpreters.find(&runtime).await?;
        let code = self
            .unpack(&version, vec![code], UNZIPPED_BYTES_MAX, cache)
            .await?;
        let layers = self
            .unpack(&version, layers, UNZIPPED_BYTES_MAX - code.bytes, cache)
            .await?;

        let paths = Paths {
            task: code
                .local
                .as_ref()
                .map_or(&code.directory.path, |local| &local.path)
                .clone(),
            layers: layers.directory.path.clone(),
            clients: machine.workspace.clients.clone(),
            sdks: machine.workspace.sdks.clone(),
        };
        let layout = Layout {
            runtime: &runtime,
            task: &paths.task,
            layers: &paths.layers,
            clients: &paths.clients,
        };
        let launch = match interpreter.as_deref() {
            None => layout.custom(settings.handler.as_deref().unwrap_or_default())?,
            Some(interpreter) => {
                let (mut libraries, imports) = (
                    layout.libraries(interpreter),
                    &code.imports | &layers.imports,
                );
                match machine
                    .sdks
                    .provide(&machine.workspace, interpreter, &imports, &libraries)
                    .await
                {
                    Ok(sdk) => libraries.extend(sdk),
                    Err(notice) => notices.push(notice),
                }
                notices.extend(interpreter.mismatch(&runtime));
                layout.managed(interpreter, libraries, settings.memory_mb)
            }
        };
        // Python would reuse the bytecode of a file that changed within the same second.
        let reload_variable = code
            .local
            .as_ref()
            .map(|_| ("PYTHONDONTWRITEBYTECODE", "1".to_owned()));
        let variables = launch
            .variables
            .into_iter()
            .chain(sdk_variables)
            .chain(reload_variable);
        let mut function = Function {
            name: self.served.name.clone(),
            version: settings.version,
            command: launch.command,
            region: self.nodes.client(0).region().to_owned(),
            memory_mb: settings.memory_mb,
            inherited: variables
                .map(|(name, value)| (name.to_owned(), value))
                .collect(),
            environment: settings.environment.into_iter().collect(),
            handler: settings.handler,
            has_handler_argument: false,
            digest: settings.digest,
            task_root: Some(paths.task.clone()),
            home: None,
            sandbox: machine
                .sandboxes
                .create(interpreter.as_deref(), &paths)
                .await?,
            log_group: settings.log_group,
            logs: Some(Arc::clone(&self.logs)),
            output: machine.output.labeled(&self.served.name),
            memory: Arc::clone(&machine.memory),
        };
        placement::adapt(
            &mut function,
            &paths,
            interpreter.is_some(),
            &machine.config.launcher,
        );
        Ok(Deployment {
            function,
            notices,
            created_at,
            endpoint,
            is_retired: AtomicBool::new(false),
            code,
            _layers: layers,
        })
    }

    /// The variables that make a function's AWS SDK call Levada as the execution role.
    fn sdk_variables(
        &self,
        specification: &Specification,
        endpoint: &str,
    ) -> Vec<(&'static str, String)> {
        let mut variables = vec![
            ("AWS_ACCESS_KEY_ID", specification.access_key.clone()),
            ("AWS_SECRET_ACCESS_KEY", specification.secret_key.clone()),
            ("AWS_SESSION_TOKEN", specification.session_token.clone()),
            // With an IP address, S3 clients do not put the bucket into the host name.
            (
                "AWS_ENDPOINT_URL",
                endpoint.replace("http://localhost:", "http://127.0.0.1:"),
            ),
            ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
        ];
        if let Some(path) = &self.machine.ca_bundle {
            variables
                .extend(placement::CA_VARIABLES.map(|name| (name, path.display().to_string())));
        }
        variables
    }

    async fn unpack(
        &self,
        version: &str,
        hashes: Vec<String>,
        bytes_max: u64,
        cache: &mut UnpackedCache,
    ) -> Result<Arc<Unpacked>, StartError> {
        cache.retain(|_, unpacked| unpacked.strong_count() > 0);
        if let Some(unpacked) = cache
            .get(&hashes)
            .and_then(Weak::upgrade)
            .filter(|unpacked| unpacked.bytes <= bytes_max && unpacked.local.is_none())
        {
            return Ok(unpacked);
        }
        // The semaphore is never closed.
        let _permit = self.machine.downloads.acquire().await;
        let mut zips = Vec::new();
        for sha256 in &hashes {
            let request = self
                .served
                .host_request("/package", &json!({"version": version, "sha256": sha256}));
            zips.push(self.line().send_with_retries(&request).await?.body);
        }
        let directory = self.machine.workspace.temporary()?;
        let hot_reloads = self.machine.config.hot_reloads;
        let unpacking = tokio::task::spawn_blocking(move || -> io::Result<Unpacked> {
            let bytes = unzip(&zips, &directory.path, bytes_max)?;
            let local = if hot_reloads {
                LocalCode::of(&directory.path)?
            } else {
                None
            };
            Ok(Unpacked {
                imports: sdk::scan(local.as_ref().map_or(&directory.path, |local| &local.path))?,
                bytes,
                local,
                directory,
            })
        });
        let unpacked = Arc::new(unpacking.await.map_err(io::Error::from)??);
        cache.insert(hashes, Arc::downgrade(&unpacked));
        Ok(unpacked)
    }
}
