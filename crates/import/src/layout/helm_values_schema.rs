//! Decides whether Helm can validate a chart's values without a download.
//!
//! Helm fetches any remote schema that the `values.schema.json` of a chart or subchart refers to.

use std::path::PathBuf;

use super::Disk;
use super::paths::file_name;

/// The meta-schemas that Helm has built in, without their scheme and fragment.
const BUILT_IN: [&str; 6] = [
    "json-schema.org/schema",
    "json-schema.org/draft-04/schema",
    "json-schema.org/draft-06/schema",
    "json-schema.org/draft-07/schema",
    "json-schema.org/draft/2019-09/schema",
    "json-schema.org/draft/2020-12/schema",
];

/// Finds the first of a chart's `files` that may make Helm download a schema. Packaged subcharts (`.tgz`) are not
/// opened, so they are always assumed to need a download.
pub(super) fn may_download<'a>(files: &'a [PathBuf], disk: &Disk) -> Option<&'a PathBuf> {
    files.iter().find(|path| match file_name(path) {
        "values.schema.json" => !disk.text(path).is_ok_and(|text| is_self_contained(&text)),
        name => name.ends_with(".tgz"),
    })
}

/// Whether a JSON Schema has only internal references. A relative reference counts as external, because `$id` can make
/// it a URL.
fn is_self_contained(text: &str) -> bool {
    let values = |key: &'static str| {
        text.split(key).skip(1).map(|rest| rest.trim_start().trim_start_matches(':').split('"').nth(1).unwrap_or(""))
    };
    let is_built_in =
        |url: &str| url.split_once("://").is_some_and(|(_, rest)| BUILT_IN.contains(&rest.trim_end_matches('#')));
    let mut references = ["\"$ref\"", "\"$dynamicRef\"", "\"$recursiveRef\""].into_iter().flat_map(values);
    // Distrust a schema with Unicode escapes, because they could disguise `$ref` or `$schema`.
    !text.contains("\\u00") && references.all(|to| to.starts_with('#')) && values("\"$schema\"").all(is_built_in)
}
