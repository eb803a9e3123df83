//! Reads one environment variable into a setting.

use super::ConfigError;
use super::listen::Listen;
use super::values::ParseResult;

/// A function that reads environment variables.
pub(super) struct Variables<'a>(pub(super) &'a dyn Fn(&str) -> Option<String>);

impl Variables<'_> {
    /// Sets a setting from a variable, if the variable has a value.
    pub(super) fn set<T>(
        &self,
        name: &'static str,
        to: &mut Option<T>,
        parse_value: impl Fn(&str) -> ParseResult<T>,
    ) -> Result<(), ConfigError> {
        // An empty variable counts as unset, because container platforms omit variables that way.
        let Some(value) = (self.0)(name).filter(|value| !value.is_empty()) else {
            return Ok(());
        };
        match parse_value(&value) {
            Ok(parsed) => *to = Some(parsed),
            Err(expected) => {
                return Err(ConfigError::Variable {
                    name,
                    value,
                    expected,
                });
            }
        }
        Ok(())
    }

    /// Like [`Self::set`], for a listen address. A host or port that the variable omits is unchanged.
    pub(super) fn set_listen(
        &self,
        name: &'static str,
        to: &mut Option<Listen>,
    ) -> Result<(), ConfigError> {
        let below = to.clone();
        self.set(name, to, |text| {
            Ok(Listen::parse(text)?.over(below.as_ref()))
        })
    }
}
