//! The error that settings return from `validate`: the path of the invalid field, and a message.
//!
//! The constructors are marked `#[cold]`, are never inlined and are not generic. They have hundreds of call sites in
//! fully optimised code, so inlining them would cost build time.

use std::fmt;

/// An invalid setting. It is displayed as `path: message`, or as the message alone if the path is empty.
///
/// ```
/// use sim_core::SettingsError;
///
/// let error = SettingsError::at("attempts", format_args!("must be at least 1")).within("retry");
/// assert_eq!(error.path(), "retry.attempts");
/// assert_eq!(error.to_string(), "retry.attempts: must be at least 1");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingsError(Box<Details>);

/// The contents of a `SettingsError`, boxed so that `Result<(), SettingsError>` fits in a register.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Details {
    path: String,
    /// The path as it is displayed. It differs from `path` only after [`SettingsError::under`].
    label: String,
    message: String,
}

impl SettingsError {
    /// Creates an error about the settings as a whole.
    #[cold]
    #[inline(never)]
    pub fn new(message: fmt::Arguments<'_>) -> SettingsError {
        SettingsError::at("", message)
    }

    /// Creates an error about the field at `path`, such as `attempts` or `phases[1].mean`.
    #[cold]
    #[inline(never)]
    pub fn at(path: &str, message: fmt::Arguments<'_>) -> SettingsError {
        SettingsError(Box::new(Details {
            path: path.to_owned(),
            label: path.to_owned(),
            message: fmt::format(message),
        }))
    }

    /// Prefixes the path with the field that contains these settings: `parent.field`, or `parent[1]` for an index.
    #[cold]
    #[inline(never)]
    #[must_use]
    pub fn within(self, parent: &str) -> SettingsError {
        let separator = if self.0.path.starts_with('[') { "" } else { "." };
        self.prefixed(parent, separator, separator)
    }

    /// Prefixes the path as `parent.field`, but displays the parent separately: `parent: field: message`.
    #[cold]
    #[inline(never)]
    #[must_use]
    pub fn under(self, parent: &str) -> SettingsError {
        self.prefixed(parent, ".", ": ")
    }

    /// The path of the invalid field, relative to the validated settings. Empty for the settings as a whole.
    pub fn path(&self) -> &str {
        &self.0.path
    }

    /// The message, without the path.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    fn prefixed(mut self, parent: &str, path_separator: &str, label_separator: &str) -> SettingsError {
        let join = |separator: &str, child: &str| {
            let separator = if parent.is_empty() || child.is_empty() { "" } else { separator };
            format!("{parent}{separator}{child}")
        };
        self.0.path = join(path_separator, &self.0.path);
        self.0.label = join(label_separator, &self.0.label);
        self
    }
}

impl fmt::Display for SettingsError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Details { label, message, .. } = &*self.0;
        if label.is_empty() { formatter.write_str(message) } else { write!(formatter, "{label}: {message}") }
    }
}

impl std::error::Error for SettingsError {}

impl From<SettingsError> for String {
    #[cold]
    #[inline(never)]
    fn from(error: SettingsError) -> String {
        error.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::SettingsError;

    #[test]
    fn a_colon_in_the_message_is_not_part_of_the_path() {
        let error = SettingsError::new(format_args!("hint: write `select: Disabled`"));
        assert_eq!((error.path(), error.message()), ("", "hint: write `select: Disabled`"));
        assert_eq!(error.to_string(), "hint: write `select: Disabled`");

        let error = error.within("policy");
        assert_eq!((error.path(), error.message()), ("policy", "hint: write `select: Disabled`"));
        assert_eq!(error.to_string(), "policy: hint: write `select: Disabled`");
    }

    #[test]
    fn the_within_and_under_methods_add_a_prefix_to_the_error_path() {
        let error = SettingsError::at("[0]", format_args!("must be at 0s")).within("by[1]").within("").within("Sum[2]");
        assert_eq!(error.path(), "Sum[2].by[1][0]");
        assert_eq!(error.to_string(), "Sum[2].by[1][0]: must be at 0s");

        let error = error.under("rate");
        assert_eq!(error.path(), "rate.Sum[2].by[1][0]");
        assert_eq!(String::from(error), "rate: Sum[2].by[1][0]: must be at 0s");
    }
}
