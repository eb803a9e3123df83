//! The environment variables that must not reach a function's process.

use std::ffi::OsString;

/// Variables that make a shell or a language runtime load code.
const LOADER_NAMES: &[&str] = &[
    "BASH_ENV",
    "CLASSPATH",
    "DOTNET_ADDITIONAL_DEPS",
    "DOTNET_ROOT",
    "DOTNET_STARTUP_HOOKS",
    "GCONV_PATH",
    "GEM_HOME",
    "GEM_PATH",
    "HOME",
    "JAVA_HOME",
    "JAVA_TOOL_OPTIONS",
    "JDK_JAVA_OPTIONS",
    "LD_AUDIT",
    "LD_DEBUG_OUTPUT",
    "LD_LIBRARY_PATH",
    "LD_ORIGIN_PATH",
    "LD_PRELOAD",
    "NODE_OPTIONS",
    "NODE_PATH",
    "OPENSSL_CONF",
    "OPENSSL_ENGINES",
    "OPENSSL_MODULES",
    "PATH",
    "PERL5LIB",
    "PERL5OPT",
    "PERLLIB",
    "PHPRC",
    "PHP_INI_SCAN_DIR",
    "PYTHONBREAKPOINT",
    "PYTHONHOME",
    "PYTHONPATH",
    "PYTHONPLATLIBDIR",
    "PYTHONPYCACHEPREFIX",
    "PYTHONSTARTUP",
    "PYTHONUSERBASE",
    "PYTHONWARNINGS",
    "RUBYLIB",
    "RUBYOPT",
    "SHELLOPTS",
    "_JAVA_OPTIONS",
];
const LOADER_PREFIXES: &[&str] = &["BASH_FUNC_", "CORECLR_", "DYLD_", "NPM_CONFIG_"];

/// Whether a variable from the function's configuration is passed on. Only the supervisor's own environment decides where code is
/// loaded from.
pub(crate) fn is_configurable(name: &str, value: &str) -> bool {
    // npm reads its variables in either case.
    let upper = name.to_ascii_uppercase();
    let loads_code = LOADER_NAMES.contains(&name)
        || LOADER_PREFIXES
            .iter()
            .any(|prefix| upper.starts_with(prefix));
    !(loads_code || name.contains(['=', '\0']) || value.contains('\0'))
}

/// The supervisor's variables that a process does not inherit: a node's settings, which include the root and master keys.
pub(crate) fn private_names() -> impl Iterator<Item = OsString> {
    let names = std::env::vars_os().map(|(name, _)| name);
    names.filter(|name| name.as_encoded_bytes().starts_with(b"LEVADA_"))
}
