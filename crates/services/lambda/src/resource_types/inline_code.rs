//! Packages a function's inline source code, together with the module that custom resources use to respond.

/// The paths and contents of the package; `None` if the runtime does not support inline code.
pub(super) fn files<'a>(runtime: &str, source: &'a str) -> Option<Vec<(&'static str, &'a str)>> {
    if runtime.starts_with("python") {
        Some(vec![
            ("index.py", source),
            ("cfnresponse.py", include_str!("cfnresponse.py")),
        ])
    } else if runtime.starts_with("nodejs") {
        // Templates import both `cfn-response` and `./cfn-response`.
        let module = include_str!("cfn-response.js");
        Some(vec![
            ("index.js", source),
            ("cfn-response.js", module),
            ("node_modules/cfn-response.js", module),
        ])
    } else {
        None
    }
}
