//! Finds the configuration files that a Compose service sees: bind mounts, `configs`, and what its Dockerfile copies.

use crate::container_config_files::{Mounts, mounted};
use crate::referenced_files::{FileSystem, join, read_bounded};
use crate::system::MountedFile;
use crate::value_origin::Location;
use crate::yaml::Node;

/// Reads the Dockerfile of a `build` section. The returned file's path is the build context folder.
pub(super) fn dockerfile(
    build: &Node,
    home: &str,
    files: &dyn FileSystem,
    notes: &mut Vec<String>,
) -> Option<MountedFile> {
    let context = build.key("context").peek().unwrap_or(home).to_owned();
    let inline = build.key("dockerfile_inline");
    if let Some(text) = inline.peek() {
        return Some(mounted(context, text, inline.location.at(inline.location.line() + 1, 1)));
    }
    let path = join(&context, build.key("dockerfile").peek().unwrap_or("Dockerfile"));
    let text = (!build.is_null()).then(|| read_bounded(files, &path, notes))??;
    Some(mounted(context, &text, Location::new(&path, 1, 1)))
}

/// Collects the files that are mounted or copied into a service's container. `configs` is the project's top-level
/// `configs` map.
pub(super) fn files(
    service: &Node,
    configs: &Node,
    dockerfile: Option<&MountedFile>,
    files: &dyn FileSystem,
    notes: &mut Vec<String>,
) -> Vec<MountedFile> {
    let mut found = Mounts::from_image(dockerfile, files);
    for volume in service.key("volumes").items().unwrap_or_default() {
        let is_local = |source: &&str| is_in_project(source, volume.location.file());
        let source = volume.key("source").peek().filter(|_| volume.key("type").peek() == Some("bind")).filter(is_local);
        if let (Some(source), Some(target)) = (source, volume.key("target").peek()) {
            found.mount(source, target.trim_end_matches('/'));
        }
    }
    for config in service.key("configs").items().unwrap_or_default() {
        let name = config.key("source").peek().unwrap_or_default();
        let target = config.key("target").peek().map_or_else(|| format!("/{name}"), str::to_owned);
        let content = configs.key(name).key("content");
        match (configs.key(name).key("file").peek(), content.peek()) {
            (Some(source), _) => found.mount(source, &target),
            (_, Some(text)) => found.put(mounted(target, text, content.location.at(content.location.line() + 1, 1))),
            _ => {}
        }
    }
    notes.append(&mut found.notes);
    found.all
}

/// Whether the `source` of a bind mount belongs to the project of the Compose `file`, and not to the Docker host.
///
/// An absolute path must be in the file's folder, or start with the same two folders.
fn is_in_project(source: &str, file: &str) -> bool {
    let Some(source) = source.strip_prefix('/') else { return true };
    let Some((folder, _)) = file.strip_prefix('/').and_then(|file| file.rsplit_once('/')) else { return false };
    let mut folders = source.split('/');
    folder.split('/').take(2).all(|name| folders.next() == Some(name))
}

#[cfg(test)]
mod tests {
    use super::is_in_project;

    #[test]
    fn the_folders_of_the_docker_host_are_not_in_the_project() {
        let sources = ["/", "/srv", "/srv/sh", "/etc/app.conf", "/srv/shop", "/srv/shop/app.conf", "app.conf"];
        let found = sources.map(|source| is_in_project(source, "/srv/shop/deploy/compose.yaml"));
        assert_eq!(found, [false, false, false, false, true, true, true]);
        assert!(is_in_project("/shop/app.conf", "/shop/compose.yaml"));
        assert!(!is_in_project("/shop/app.conf", "shop/compose.yaml"));
    }
}
