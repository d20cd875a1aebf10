//! Tests path handling, with the paths of Windows on every platform.

use std::fs;
use std::path::Path;

use gameday_files::paths::Syntax::{Posix, Windows};
use gameday_files::paths::{canonical, identity, relative};

/// The folder `shop` on a drive and on a network share, in each way that Windows writes it.
const FOLDERS: [&str; 6] = [
    r"C:\shop",
    "C:/shop",
    r"\\?\C:\shop",
    r"\\server\share\shop",
    "//server/share/shop",
    r"\\?\UNC\server\share\shop",
];

#[test]
fn a_windows_path_is_shown_with_forward_slashes_and_no_prefix() {
    assert_eq!(Windows.plain(r"\\?\C:\shop"), r"C:\shop");
    assert_eq!(Windows.plain(r"\\?\Volume{1}\shop"), r"\\?\Volume{1}\shop");
    assert_eq!(Windows.shown(r"\\?\C:\shop\web.yaml"), "C:/shop/web.yaml");
    assert_eq!(Windows.shown(r"\\?\UNC\server\share\web.yaml"), "//server/share/web.yaml");
    assert_eq!(Windows.shown(r"..\base/wéb.yaml"), "../base/wéb.yaml");
    assert_eq!(Posix.shown(r"\\?\a\b"), r"\\?\a\b");
}

#[test]
fn a_relative_path_leads_from_the_folder_to_the_file() {
    for folder in FOLDERS {
        let file = format!(r"{folder}\base\web.yaml");
        assert_eq!(Windows.relative(folder, &file), "base/web.yaml", "{folder}");
        assert_eq!(Windows.relative(&format!(r"{folder}\base-2\eu"), &file), "../../base/web.yaml", "{folder}");
        assert_eq!(Windows.relative(folder, folder), ".", "{folder}");
    }
    assert_eq!(Windows.relative(r"\\?\C:\shop", "c:/shop/web.yaml"), "web.yaml");
    assert_eq!(Windows.relative(r"\\server\share", r"\\server\share\web.yaml"), "web.yaml");
    assert_eq!(Posix.relative("/shop/out", r"/shop/a\b.yaml"), r"../a\b.yaml");
    assert_eq!(Posix.relative("/", "/web.yaml"), "web.yaml");
}

#[test]
fn a_file_on_another_drive_keeps_its_whole_path() {
    assert_eq!(Windows.relative(r"\\?\C:\shop", r"\\?\D:\shop\web.yaml"), "D:/shop/web.yaml");
    assert_eq!(Windows.relative(r"\\server\one\shop", r"\\server\two\shop"), "//server/two/shop");
}

#[test]
fn a_reference_is_resolved_in_its_folder_unless_it_has_a_root() {
    for folder in FOLDERS {
        let expected = format!("{}/web.env", Windows.shown(folder));
        assert_eq!(Windows.resolve(&format!(r"{folder}\eu\"), r".\..\web.env"), expected);
        assert_eq!(Windows.resolve("other", &format!(r"{folder}\web.env")), expected);
    }
    assert_eq!(Windows.resolve("shop", "/etc/nginx/../hosts"), "/etc/hosts");
    assert_eq!(Windows.resolve("/", "etc/nginx/nginx.conf"), "/etc/nginx/nginx.conf");
    assert_eq!(Posix.resolve("shop", r"..\..\web.env"), "../web.env");
    assert_eq!(Posix.resolve("shop", "c:/web.env"), "shop/c:/web.env");
}

#[test]
fn a_name_with_a_drive_or_a_root_or_a_climb_leaves_its_folder() {
    for name in FOLDERS.into_iter().chain([r"\shop", "/shop", "C:shop", r"a\..\..\b", "..", "a/C:/b"]) {
        assert!(!Windows.stays_inside(name), "{name}");
    }
    assert!(Windows.stays_inside(r".\base\..web.yaml"));
    assert!(Posix.stays_inside(r"C:\..\shop"));
    assert!(!Posix.stays_inside("/shop") && !Posix.stays_inside("a/../../b"));
}

#[test]
fn a_mirrored_path_stays_in_the_temporary_folder() {
    for folder in FOLDERS {
        assert_eq!(Windows.mirrored(&format!(r"{folder}\link\..\web.yaml")), "shop/web.yaml", "{folder}");
    }
    for path in ["/shop/web.yaml", "/shop/link/../web.yaml", "/../../shop/web.yaml"] {
        assert_eq!(Posix.mirrored(path), "shop/web.yaml", "{path}");
    }
}

#[test]
fn a_temporary_folder_is_removed_from_a_message_with_either_slash() {
    let message = r"C:/Temp/base/chart/values.yaml: cannot read C:\Temp\base\web.yaml";
    for folder in [r"C:\Temp\base", r"\\?\C:\Temp\base"] {
        assert_eq!(Windows.without_folder(message, folder), "chart/values.yaml: cannot read web.yaml");
    }
    assert_eq!(Posix.without_folder("/tmp/a/web.yaml, /tmp/ab", "/tmp/a"), "web.yaml, /tmp/ab");
}

#[test]
fn a_path_that_does_not_exist_yet_has_an_identity() {
    let here = canonical(Path::new(".")).unwrap();
    assert_eq!(identity(Path::new("")), here);
    assert_eq!(identity(Path::new("src/../missing/shop.ron")), here.join("missing/shop.ron"));
    assert_eq!(relative(&identity(Path::new("missing/../out")), &here.join("src")), "../src");
}

/// On Windows, the results of `canonicalize` and `canonical` differ, so a comparison of the two would never match.
#[test]
fn only_the_module_for_paths_calls_canonicalize() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut pending = vec![package.join("src"), package.join("../../src")];
    while let Some(path) = pending.pop() {
        if path.is_dir() && path != package.join("src/paths") {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let code = fs::read_to_string(&path).unwrap();
            assert!(!code.contains("canonicalize"), "{} must use gameday_files::paths::canonical", path.display());
        }
    }
}
