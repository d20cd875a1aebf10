//! The optional `format` field of scenario and study files.
//!
//! It is checked before anything else, because a newer file may have fields that this release does not know. It
//! describes the file rather than the system, so the deserialized types have no field for it.

use std::ops::Range;

use gameday_syntax::codes::Code;
use gameday_syntax::diagnostic::Problem;
use gameday_syntax::outline::Outline;

/// Validates the file's `format` field and returns its byte range, up to the next field. Returns `None` if there is no
/// such field.
pub(super) fn find(outline: &Outline<'_>) -> Result<Option<Range<usize>>, Problem> {
    if !matches!(outline.name(), "Scenario" | "Study") {
        return Ok(None);
    }
    let mut fields = outline.root.entries().unwrap_or_default().iter();
    let Some(marker) = fields.find(|field| field.name == "format") else { return Ok(None) };
    sim_core::format::parse(&outline.text[marker.value.span.clone()])
        .map_err(|error| Problem::new(Code::InvalidValue, "format", error.to_string()))?;
    Ok(Some(marker.key.start..fields.next().map_or(outline.root.span.end - 1, |next| next.key.start)))
}
