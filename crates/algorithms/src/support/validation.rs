//! Helpers for the `validate` methods of settings.

use sim_core::SettingsError;

/// Returns a [`SettingsError`] from the enclosing function if the condition holds.
///
/// The arguments are the condition, the field path (a `&str`, empty for the settings as a whole), and the message in
/// `format!` syntax: `refuse!(self.max < min, "max", "must be at least {min}")`.
#[macro_export]
macro_rules! refuse {
    ($invalid:expr, $field:expr, $($message:tt)+) => {
        if $invalid {
            return Err(sim_core::SettingsError::at($field, format_args!($($message)+)));
        }
    };
}

pub use refuse;

/// Converts the error string from a `check` method into a `SettingsError` without a field path. The default `validate`
/// methods of the settings traits use this.
#[inline(never)]
pub fn from_check(result: Result<(), String>) -> Result<(), SettingsError> {
    result.map_err(|message| SettingsError::new(format_args!("{message}")))
}
