//! The outage scenarios in `scenarios/outages/`, embedded in the binary so that they can be run by name.

macro_rules! files {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("../../../scenarios/outages/", $name, ".ron")))),*] };
}

/// The name and scenario text of each built-in outage, oldest first.
pub static OUTAGES: &[(&str, &str)] = files![
    "dynamodb-2015",
    "github-2018",
    "cloudflare-2019",
    "kinesis-2020",
    "slack-2021",
    "aws-2021",
    "slack-2022",
    "openai-2024",
    "spotify-2025",
    "google-2025",
];

/// The names of the built-in outages.
pub fn names() -> impl Iterator<Item = &'static str> + Clone {
    OUTAGES.iter().map(|(name, _)| *name)
}

/// The scenario text of the built-in outage called `name`.
pub fn text(name: &str) -> Option<&'static str> {
    OUTAGES.iter().find(|(known, _)| *known == name).map(|(_, text)| *text)
}

/// Parses the "Prevented by" comment of an outage scenario into a description of the fix and its `--set` overrides.
/// Tests and the documentation's images use it.
pub fn remedy(text: &str) -> Option<(&str, Vec<String>)> {
    let mut lines = text.split_once("// Prevented by: ")?.1.lines();
    let description = lines.next()?.trim_end_matches('.');
    let set = lines.map_while(|line| line.strip_prefix("//   --set ")).map(|set| set.trim_matches('\'').to_owned());
    Some((description, set.collect()))
}
