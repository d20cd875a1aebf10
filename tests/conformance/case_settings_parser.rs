//! Reads settings that a case gives as text, such as `max_connections=3, retry_budget 20 %`.

use std::collections::BTreeMap;

/// The settings that have not been read yet, by name.
pub(crate) struct Settings<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Settings<'a> {
    /// Splits comma-separated settings. Each is a name and a value, in either order, separated by a space or `=`.
    pub(crate) fn new(text: &'a str) -> Settings<'a> {
        let pair = |setting: &'a str| match setting.split_once(['=', ' ']) {
            Some((value, name)) if value.parse::<f64>().is_ok() => (name, value),
            Some((name, value)) => (name, value.trim()),
            None => (setting, ""),
        };
        Settings(text.split(',').map(str::trim).filter(|setting| !setting.is_empty()).map(pair).collect())
    }

    /// Removes the setting `name` and returns its raw text.
    pub(crate) fn text(&mut self, name: &str) -> Option<&'a str> {
        self.0.remove(name)
    }

    /// Removes the setting `name` and parses it as a number, ignoring a trailing percent sign.
    pub(crate) fn number<T: std::str::FromStr>(&mut self, name: &str) -> Result<Option<T>, String> {
        let parse =
            |text: &str| text.trim_end_matches(['%', ' ']).parse().map_err(|_| format!("invalid {name}: {text}"));
        self.text(name).map(parse).transpose()
    }

    /// Removes the setting `name` and parses it as a duration in `s` or `ms`.
    pub(crate) fn duration(&mut self, name: &str) -> Result<Option<sim_core::SimDuration>, String> {
        let parse = |text: &str| {
            let (number, per_second) = match text.strip_suffix("ms") {
                Some(number) => (Some(number), 1e3),
                None => (text.strip_suffix('s'), 1.0),
            };
            let number = number.and_then(|number| number.trim().parse::<f64>().ok());
            let seconds = number.ok_or_else(|| format!("invalid {name}: {text}"))? / per_second;
            Ok(sim_core::SimDuration::from_secs_f64(seconds))
        };
        self.text(name).map(parse).transpose()
    }

    /// Fails if any setting was not read.
    pub(crate) fn finish(self) -> Result<(), String> {
        self.0.keys().next().map_or(Ok(()), |name| Err(format!("the runner does not read `{name}`")))
    }
}
