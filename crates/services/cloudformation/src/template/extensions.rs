//! The `AWS::LanguageExtensions` transform: expands loops, and resolves the expressions that do not depend on resources, so that
//! the SAM transform sees their values.

use serde_json::{Map, Value, json};

use super::evaluate::{Deployed, Evaluator, Scope};
use super::scalar::Dialect;
use super::sections::Template;
use super::{for_each, tree};

/// Binds a template's parameters and pseudo parameters.
pub(crate) type Bind<'a> = &'a dyn Fn(Template) -> Result<Scope, String>;

pub(super) fn transform(
    root: &mut Map<String, Value>,
    bind: Bind<'_>,
    dialect: Dialect,
) -> Result<(), String> {
    let deployed = Deployed::new();
    if let Some(mut conditions) = root.remove("Conditions") {
        let scope = bind(Template::read_inputs(root)?)?;
        for_each::expand(&mut conditions, Evaluator::new(&scope, &deployed))?;
        root.insert("Conditions".to_owned(), conditions);
    }
    let scope = bind(Template::read_inputs(root)?)?;
    let mut evaluator = Evaluator::new(&scope, &deployed);
    for name in ["Globals", "Resources", "Outputs"] {
        if let Some(section) = root.get_mut(name) {
            for_each::expand(section, Evaluator::new(&scope, &deployed))?;
            if dialect == Dialect::Aws {
                resolve(section, &mut evaluator);
            }
        }
    }
    Ok(())
}

/// Replaces the functions in `value` with their results, and returns whether none remains. A function that fails is
/// left in place, because a condition may disable its resource.
///
/// `AWS::NoValue` also remains, so that it overrides a value in SAM's `Globals`.
fn resolve(value: &mut Value, evaluator: &mut Evaluator<'_>) -> bool {
    let is_function = tree::is_intrinsic(value);
    if is_function
        && let Some(Value::Array(arguments)) = value.get_mut("Fn::If")
        && let [Value::String(condition), then, otherwise] = &mut arguments[..]
        && let Ok(is_true) = evaluator.scope.is_enabled(Some(condition))
    {
        *value = if is_true {
            then.take()
        } else {
            otherwise.take()
        };
        return resolve(value, evaluator);
    }
    let mut is_resolved = true;
    match value {
        Value::Array(items) => items
            .iter_mut()
            .for_each(|item| is_resolved &= resolve(item, evaluator)),
        Value::Object(members) => members
            .values_mut()
            .for_each(|member| is_resolved &= resolve(member, evaluator)),
        _ => {}
    }
    if !is_function {
        return is_resolved;
    }
    if is_resolved && let Ok(Some(constant)) = evaluator.evaluate_constant(value) {
        if !constant.is_null() {
            *value = constant;
        }
        return true;
    }
    if let Some(Value::String(format)) = value.get_mut("Fn::Sub") {
        *format = tree::replace_variables(format, &mut |name| {
            let constant = evaluator
                .evaluate_constant(&json!({ "Ref": name }))
                .ok()??;
            // Do not inline text with `$` or `{`, which could form another `Fn::Sub` variable.
            tree::text(&constant).filter(|text| !text.is_empty() && !text.contains(['$', '{']))
        });
    }
    false
}
