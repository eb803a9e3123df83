//! Adapts a function's command and environment to the place where it runs: a sandbox, or the host's file system.

use std::ffi::OsString;

use super::paths::Paths;
use super::shell;
use crate::environment::is_configurable;
use crate::function::Function;

const WRAPPER: &str = "AWS_LAMBDA_EXEC_WRAPPER";
/// Where Amazon Linux has the system's certificates. The CDK's functions specify these paths.
const SYSTEM_CA_BUNDLES: [&str; 3] = [
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/var/runtime/ca-cert.pem",
];
pub(super) const CA_VARIABLES: [&str; 3] =
    ["AWS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE"];

/// As on AWS, only a managed runtime starts through a wrapper script.
pub(super) fn adapt(
    function: &mut Function,
    paths: &Paths,
    is_managed: bool,
    launcher: &[OsString],
) {
    // The host's certificates apply instead.
    function.environment.retain(|(name, value)| {
        !(CA_VARIABLES.contains(&name.as_str()) && SYSTEM_CA_BUNDLES.contains(&value.as_str()))
    });
    if function.sandbox.is_some() {
        // An interpreter retains its own path.
        for word in function.command.iter_mut().skip(is_managed.into()) {
            *word = paths.to_sandbox(&word.to_string_lossy()).into();
        }
        for (_, value) in &mut function.inherited {
            *value = paths.to_sandbox(value);
        }
    } else {
        // Only the variables that load code: any other may be the application's data.
        for (_, value) in function
            .environment
            .iter_mut()
            .filter(|(name, _)| name == WRAPPER || !is_configurable(name, ""))
        {
            *value = paths.to_host(value);
        }
    }
    let mut variables = function.environment.iter();
    if let Some((_, wrapper)) =
        variables.find(|(name, value)| is_managed && name == WRAPPER && !value.is_empty())
    {
        function.command.insert(0, wrapper.into());
    }
    if let Some(program) = function.command.first() {
        let mut on_host = program.to_string_lossy().into_owned();
        if function.sandbox.is_some() {
            on_host = paths.to_host(&on_host);
        }
        let interpreter = shell::interpreter_of(&paths.task.join(on_host));
        function.command.splice(..0, interpreter);
    }
    // A sandbox exits with the host by itself.
    if function.sandbox.is_none() {
        function.command = [launcher, &function.command].concat();
    }
}
