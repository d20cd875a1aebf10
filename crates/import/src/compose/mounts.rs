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
        // An absolute path is usually outside the project, on the Docker host. Skip it unless it starts with the same
        // two folders as the Compose file's path.
        let is_local =
            |source: &&str| !source.starts_with('/') || volume.location.file().starts_with(first_folders(source));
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

/// The first two folders of an absolute path.
fn first_folders(path: &str) -> &str {
    path.match_indices('/').nth(2).map_or(path, |(at, _)| &path[..=at])
}
