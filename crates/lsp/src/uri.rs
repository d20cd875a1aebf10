//! Converts between paths and `file` URIs, as RFC 8089 defines them.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The characters that are escaped in the path of a URI.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_').remove(b':');

/// The path of a URI. One with another scheme, such as that of an unsaved buffer, only serves as a name.
pub(crate) fn to_path(uri: &str, is_windows: bool) -> String {
    let uri = percent_decode_str(uri).decode_utf8_lossy();
    let Some((_, rest)) = uri.split_once(':').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("file")) else {
        return uri.to_string();
    };

    let (host, path) = match rest.strip_prefix("//") {
        Some(rest) => rest.split_at(rest.find('/').unwrap_or(rest.len())),
        None => ("", rest),
    };
    if !host.is_empty() && !host.eq_ignore_ascii_case("localhost") {
        return format!("//{host}{path}");
    }

    // A drive follows a slash: file:///C:/shop.ron.
    let has_drive = is_windows && matches!(path.as_bytes(), [b'/', _, b':', ..]);
    path[usize::from(has_drive)..].to_owned()
}

/// The URI of an absolute path.
pub(crate) fn of_path(path: &str, is_windows: bool) -> String {
    let path = if is_windows { path.replace('\\', "/") } else { path.to_owned() };
    match path.strip_prefix("//") {
        Some(share) => format!("file://{}", utf8_percent_encode(share, ESCAPED)),
        None => format!("file:///{}", utf8_percent_encode(path.trim_start_matches('/'), ESCAPED)),
    }
}

#[cfg(test)]
mod tests {
    use super::{of_path, to_path};

    #[test]
    fn every_form_of_a_file_uri_gives_its_path() {
        for uri in ["file:///a%20b/c.ron", "file:/a%20b/c.ron", "file://localhost/a%20b/c.ron", "FILE:///a b/c.ron"] {
            assert_eq!(to_path(uri, false), "/a b/c.ron", "{uri}");
        }
        for uri in ["file:///C:/c.ron", "file:///C%3A/c.ron", "file:/C:/c.ron", "file:C:/c.ron"] {
            assert_eq!(to_path(uri, true), "C:/c.ron", "{uri}");
        }
        for uri in ["file://server/share/c.ron", "file:////server/share/c.ron"] {
            assert_eq!(to_path(uri, true), "//server/share/c.ron", "{uri}");
        }
        assert_eq!(to_path("untitled:Untitled-1", false), "untitled:Untitled-1");
    }

    #[test]
    fn a_path_gives_its_uri() {
        assert_eq!(of_path("/a b/c.ron", false), "file:///a%20b/c.ron");
        assert_eq!(of_path(r"C:\a\c.ron", true), "file:///C:/a/c.ron");
        assert_eq!(of_path(r"\\server\share\c.ron", true), "file://server/share/c.ron");
    }
}
