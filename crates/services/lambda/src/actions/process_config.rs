//! The settings that a function's process is started with. Each event carries their digest, so that a supervisor
//! restarts a process whose settings are out of date before it handles the event.

use std::collections::BTreeMap;

use levada_host::Host;
use levada_wire::lambda::LATEST;
use sha2::{Digest as _, Sha256};

use crate::actions::execution_role::role_id;
use crate::dispatch::pool::{HOSTED_GROUP, Job};
use crate::format::to_json;
use crate::model::function::Function;
use crate::model::name::{FunctionRef, ResourceKey};
use crate::model::version::{Resolved, Routing, version_of};
use crate::shapes::Registration;

/// The length to which the SHA-256 digest is truncated. It only has to distinguish one function's configurations.
const DIGEST_BYTES: usize = 8;

/// The kind of program that polls for a function's jobs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WorkerKind {
    /// A supervisor of all versions.
    Shared,
    /// A supervisor of one version or alias.
    Dedicated,
    Host,
}

impl WorkerKind {
    pub(super) fn for_group(group: &str) -> Self {
        match group {
            "" => Self::Shared,
            HOSTED_GROUP => Self::Host,
            _ => Self::Dedicated,
        }
    }
}

/// Describes a version to a supervisor or a host.
pub(super) fn registration(host: &Host, resolved: &Resolved, kind: WorkerKind) -> Registration {
    let is_dedicated = kind != WorkerKind::Shared;
    let process_settings = |function: &Function| {
        let variables = function.settings.variables().cloned().unwrap_or_default();
        (
            function.memory_mb(),
            variables,
            function.settings.handler.clone(),
        )
    };
    let (latest, snapshot) = (&resolved.function, resolved.snapshot());
    let settings = process_settings(snapshot);
    // A shared supervisor runs the same program for all versions, so a version with the same settings as `$LATEST`
    // reuses its processes instead of restarting them.
    let is_shared = !is_dedicated && settings == process_settings(latest);
    let version = if is_shared {
        LATEST.to_owned()
    } else {
        resolved.version_name()
    };
    // The update time changes with every update, even if only the code changed.
    let updated_ms = if is_dedicated { snapshot } else { latest }.updated_ms;
    let mut digest = Sha256::new_with_prefix(to_json(&(&version, &settings, updated_ms)));
    if kind == WorkerKind::Host {
        let credentials = (host.identity().mode().as_str(), role_id(host, resolved));
        digest.update(to_json(&(
            &snapshot.code_sha256,
            &snapshot.settings,
            credentials,
        )));
    }
    let digest = digest.finalize();
    let (memory_mb, environment, handler) = settings;
    Registration {
        arn: resolved.target.scope_arn(),
        timeout_secs: snapshot.timeout_secs(),
        exchanges: true,
        log_group: snapshot.log_group(),
        digest: levada_types::hex(&digest[..DIGEST_BYTES]),
        version,
        memory_mb,
        environment,
        handler,
    }
}

/// The tags (`VERSION:DIGEST`) of one function's versions, cached until the catalog changes.
#[derive(Default)]
pub(super) struct ConfigTags {
    generation: u64,
    by_version: BTreeMap<String, String>,
}

impl ConfigTags {
    /// The tag for a job. If this node lacks the version, or its catalog is not confirmed to be current, the digest is
    /// empty and the worker requests the settings.
    pub(super) fn tag_for(
        &mut self,
        host: &Host,
        key: &ResourceKey,
        job: &Job,
        kind: WorkerKind,
        is_confirmed: bool,
    ) -> String {
        let version = version_of(&job.groups);
        if !is_confirmed {
            return format!("{version}:");
        }
        let broker = host.broker();
        let generation = broker.catalog().generation();
        if std::mem::replace(&mut self.generation, generation) != generation {
            self.by_version.clear();
        }

        let tag = self
            .by_version
            .entry(version.to_owned())
            .or_insert_with(|| {
                let resolved = Resolved::find(
                    broker,
                    &FunctionRef::new(key, Some(version)),
                    Routing::Primary,
                );
                let digest = resolved.map(|resolved| registration(host, &resolved, kind).digest);
                format!("{version}:{}", digest.unwrap_or_default())
            });
        tag.clone()
    }
}
