//! "Did you mean" suggestions: the known name closest to a misspelt one, or the place where a feature is configured.

/// The maximum number of known names that a message lists.
const LISTED_MAX: usize = 24;

/// Hints for users who put a feature in the wrong part of a scenario. Each entry has the substrings to look for in an
/// unknown name, and advice on where to configure that feature.
const ELSEWHERE: &[(&[&str], &str)] = &[
    (&["breaker", "bulkhead"], "use a call policy: CircuitBreaker(), Bulkhead(at_once: 25)"),
    (&["retrybudget"], "set a budget on the retry policy: Retry(budget: Share(\"20%\"))"),
    (&["ratelimit", "tokenbucket"], "use a call policy: RateLimit(by: TokenBucket(rate: \"100/s\"))"),
    (
        &["maxconn", "healthcheck", "timeoutqueue"],
        "set `proxy: (maxconn: 10, queue_timeout: \"5s\", check: (inter: \"2s\", fall: 3, rise: 2))` on the \
             service",
    ),
    (&["prompt", "output"], "set token counts on the workload: `prompt: (mean: 1000, cv: 1)` and `output`"),
    (&["loadshed"], "set `shedding: CoDel()` on the service"),
    (&["fallback"], "use a step: Fallback(of: [(to: \"prices\"), (to: \"old prices\")])"),
    (
        &["cache", "semaphore", "mutex"],
        "define a Cache or a Lock in `components`, and add the step Use(of: \"NAME\", steps: […])",
    ),
    (
        &["connectionpool", "hikari"],
        "define a Pool in `components`, and wrap the calls in Use(of: \"NAME\", steps: […])",
    ),
    (
        &["publish", "consume", "enqueue", "topic", "broker", "kafka"],
        "define a Queue in `components`, and publish asynchronously with the step Use(of: \"NAME\")",
    ),
];

/// The candidate nearest to `name` by case-insensitive Damerau-Levenshtein distance, if it is near enough for `name` to
/// be a typo. The first candidate wins a tie.
pub fn closest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let wanted = name.to_lowercase();
    let limit = (wanted.chars().count() / 3).max(1);
    candidates
        .into_iter()
        .map(|candidate| (strsim::damerau_levenshtein(&wanted, &candidate.to_lowercase()), candidate))
        .filter(|(distance, _)| *distance <= limit)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

/// An edit of the text that a diagnostic underlines, which an editor can make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Correction {
    /// Writes a comma.
    Comma,
    /// Replaces a misspelt name.
    Rename {
        /// The name as it is written.
        wrong: String,
        /// The known name that is closest to it.
        right: String,
    },
}

impl Correction {
    /// The text in place of `underlined`. `None` if that does not have the misspelt name.
    pub(crate) fn apply(&self, underlined: &str) -> Option<String> {
        let Correction::Rename { wrong, right } = self else { return Some(",".to_owned()) };

        // The misspelt name may be only a part of a string, as in "web/get".
        let after_slash = underlined.rsplit_once(wrong).filter(|(before, _)| before.ends_with('/'));
        let (before, after) = after_slash.or(underlined.split_once(wrong)).filter(|_| !wrong.is_empty())?;
        Some(format!("{before}{right}{after}"))
    }
}

/// The help for a mistake, and its correction if there is an obvious one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suggestion {
    /// The help line.
    pub help: String,
    /// The edit that the help line proposes.
    pub correction: Option<Correction>,
}

impl Suggestion {
    /// The suggestion for an unknown `name`: the closest of the `known` names, and a list of them.
    pub fn for_name<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Suggestion {
        let known: Vec<&str> = known.into_iter().collect();
        let mut list = known.iter().take(LISTED_MAX).copied().collect::<Vec<_>>().join(", ");
        if known.len() > LISTED_MAX {
            list.push_str(", …");
        }

        match closest(name, known.iter().copied()) {
            Some(near) => Suggestion::rename(name, near, &format!(" (known: {list})")),
            None if known.is_empty() => Suggestion::plain("none are defined"),
            None => Suggestion::plain(format!("known: {list}")),
        }
    }

    /// The suggestion for an unknown variant or field, with a hint if that feature is configured elsewhere.
    pub fn for_setting<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Suggestion {
        let suggestion = Suggestion::for_name(name, known);
        let plain: String = name.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_lowercase();
        let elsewhere = ELSEWHERE.iter().find(|(parts, _)| parts.iter().any(|part| plain.contains(part)));

        match elsewhere.filter(|_| suggestion.correction.is_none()) {
            Some((_, instead)) => Suggestion::plain(format!("{instead}; {}", suggestion.help)),
            None => suggestion,
        }
    }

    /// Suggests the name `right` in place of `wrong`. The help line ends with `remark`.
    pub fn rename(wrong: &str, right: &str, remark: &str) -> Suggestion {
        let correction = Correction::Rename { wrong: wrong.to_owned(), right: right.to_owned() };
        Suggestion { help: format!("did you mean `{right}`?{remark}"), correction: Some(correction) }
    }

    /// A help line without a correction.
    pub fn plain(help: impl Into<String>) -> Suggestion {
        Suggestion { help: help.into(), correction: None }
    }
}

/// A help line for an unknown `name`: ``did you mean `timeout`? (known: name, workers, timeout)``.
pub fn did_you_mean<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    Suggestion::for_name(name, known).help
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typos_get_a_suggestion_and_unrelated_names_do_not() {
        let known = ["name", "workers", "timeout"];
        assert_eq!(closest("tiemout", known), Some("timeout"));
        assert_eq!(closest("Timeout", known), Some("timeout"));
        assert_eq!(closest("nam", known), Some("name"));
        assert_eq!(closest("replicas", known), None);
        assert_eq!(closest("", known), None);
        assert_eq!(did_you_mean("x", known), "known: name, workers, timeout");
    }

    #[test]
    fn help_for_an_unknown_name_suggests_a_similar_name_or_says_where_the_feature_is_configured() {
        let known = ["Timeout", "Retry"];
        for (name, help) in [
            ("load_shedding", "set `shedding: CoDel()` on the service; known: Timeout, Retry"),
            ("Rerty", "did you mean `Retry`? (known: Timeout, Retry)"),
            ("Patience", "known: Timeout, Retry"),
        ] {
            assert_eq!(Suggestion::for_setting(name, known).help, help);
        }
    }
}
