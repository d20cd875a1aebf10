//! Recognises the result files that the user has changed since gameday wrote them.
//!
//! The manifest has a checksum of each file. That of gameday 0.4.0 and earlier has none, so there a file counts as
//! edited if it is newer than the manifest. Copying a folder resets those times, so any scenario in it counts too.

use std::fs;
use std::path::Path;
use std::time::Duration;

use gameday_syntax::source::has_ron_extension;
use serde_json::Value;

use super::MANIFEST;

/// The key of the manifest that holds the checksum of each file, by its name.
pub(super) const CHECKSUMS: &str = "checksums";
/// The files of one copy or checkout of a folder get times that differ by less than this.
const COPY_TIME: Duration = Duration::from_secs(2);

/// The CRC-32 of a file's content, as the manifest has it.
pub(super) fn checksum(bytes: &[u8]) -> String {
    format!("{:08x}", crc32fast::hash(bytes))
}

/// Whether the result file `name` in `folder`, which has this `manifest`, may hold something that the user wrote.
pub(super) fn is_edited(folder: &Path, manifest: &Value, name: &Path) -> bool {
    let path = folder.join(name);
    if let Some(checksums) = manifest.get(CHECKSUMS) {
        let Some(written) = name.to_str().and_then(|name| checksums.get(name)) else { return false };
        return !fs::read(&path).is_ok_and(|bytes| *written == checksum(&bytes));
    }

    let modified = |path: &Path| path.metadata().and_then(|metadata| metadata.modified()).ok();
    let times = modified(&path).zip(modified(&folder.join(MANIFEST)));
    has_ron_extension(name) || times.is_some_and(|(file, manifest)| file > manifest + COPY_TIME)
}
