//! Tests path handling.

use std::fs;
use std::path::Path;

use gameday_files::paths::{canonical, identity, mirrored, relative, resolve, stays_inside};

#[test]
fn a_relative_path_leads_from_the_folder_to_the_file() {
    let way = |folder: &str, path: &str| relative(Path::new(folder), Path::new(path));
    assert_eq!(way("/shop/base-2/eu", "/shop/base/web.yaml"), "../../base/web.yaml");
    assert_eq!(way("/shop", "/shop"), ".");
    assert_eq!(way("/", "/web.yaml"), "web.yaml");
}

#[test]
fn a_reference_is_resolved_in_its_folder_unless_it_has_a_root() {
    assert_eq!(resolve("shop", "/etc/nginx/../hosts"), "/etc/hosts");
    assert_eq!(resolve("/", "etc/nginx/nginx.conf"), "/etc/nginx/nginx.conf");
    assert_eq!(resolve("shop", r"..\..\web.env"), "../web.env");
    assert_eq!(resolve("", "./web.env"), "web.env");
}

#[test]
fn a_name_with_a_root_or_a_climb_leaves_its_folder() {
    for name in ["/shop", "a/../../b", ".."] {
        assert!(!stays_inside(Path::new(name)), "{name}");
    }
    assert_eq!(stays_inside(Path::new("a/C:/b")), !cfg!(windows));
    assert!(stays_inside(Path::new("./base/..web.yaml")));
}

#[test]
fn a_mirrored_path_stays_in_the_temporary_folder() {
    for path in ["/shop/web.yaml", "/shop/link/../web.yaml", "/../../shop/web.yaml"] {
        assert_eq!(mirrored(Path::new(path)), Path::new("shop/web.yaml"), "{path}");
    }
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
