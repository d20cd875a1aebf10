//! Finds what the images of a system are built from: their Dockerfiles and their source code.
//!
//! A manifest names only the image. The routes of a proxy, the command and the default addresses are often in the same
//! repository, in a folder that is named like the image.

mod addresses_in_source_code;
mod dockerfile_search;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use self::addresses_in_source_code::is_auxiliary;
use self::dockerfile_search::Build;
use crate::applications::role_of_image;
use crate::container_config_files::Mounts;
use crate::referenced_files::FileSystem;
use crate::system::{Program, System};
use crate::value_origin::Sourced;

/// Adds the Dockerfile, the files that it copies and the source code to each container for which they are found.
pub(crate) fn attach(system: &mut System, repositories: &[String], files: &dyn FileSystem) {
    let programs = system.workloads.iter().flat_map(|workload| &workload.process.containers);
    let has_builds = programs.clone().any(|program| program.dockerfile.is_some());
    let unbuilt = programs.filter(|program| program.dockerfile.is_none() && !program.is_init);
    let images: BTreeSet<&str> = unbuilt.map(|program| dockerfile_search::repository(&program.image)).collect();
    // Skip official images such as `redis`, which are known products with no owner in their name.
    let is_own = |image: &&str| !image.is_empty() && (image.contains('/') || role_of_image(image).is_none());
    let images: Vec<&str> = images.into_iter().filter(is_own).collect();
    let mut limits = Vec::new();
    let builds = dockerfile_search::builds(&images, has_builds, repositories, files, &mut limits);
    limits.into_iter().for_each(|text| system.note("", text));

    let mut code = CodeCache::new();
    let mut notes = Vec::new();
    for workload in &mut system.workloads {
        for program in workload.process.containers.iter_mut().filter(|program| !program.is_init) {
            let build =
                builds.get(dockerfile_search::repository(&program.image)).filter(|_| program.dockerfile.is_none());
            if let Some(build) = build {
                tracing::debug!(workload = workload.name, file = build.file, "image matched to a build");
                notes.push((
                    workload.name.clone(),
                    format!("the image of {} is assumed to be built from {}", workload.name, build.file),
                ));
                let skipped = add_dockerfile(program, build, files);
                notes.extend(skipped.into_iter().map(|text| (workload.name.clone(), text)));
            }
            let file = program.dockerfile.as_ref().and_then(|file| file.origin.location()).map(|at| at.file());
            let Some(folder) = file.or(build.map(|build| build.file.as_str())).and_then(dockerfile_search::code_folder)
            else {
                continue;
            };
            let lines = code.entry(folder).or_insert_with_key(|folder| {
                let found = addresses_in_source_code::read(folder, files);
                notes.extend(found.notes.into_iter().map(|text| (workload.name.clone(), text)));
                found.lines.into()
            });
            program.code = Some(Arc::clone(lines));
        }
    }
    notes.into_iter().for_each(|(about, text)| system.note(&about, text));
}

/// The source lines that may contain addresses, cached by the folder that was searched.
type CodeCache = BTreeMap<String, Arc<[Sourced<String>]>>;

/// Adds the files that the Dockerfile copies, unless a mount hides them. Returns notes on files that are too large.
fn add_dockerfile(program: &mut Program, build: &Build, files: &dyn FileSystem) -> Vec<String> {
    let Mounts { all: mut copied, notes, .. } = Mounts::from_image(build.dockerfile.as_ref(), files);
    // Drop the image's files from each folder that has a mounted file, because a ConfigMap usually hides the whole
    // folder.
    let folders: BTreeSet<&str> =
        program.files.iter().map(|file| crate::referenced_files::folder(&file.path)).collect();
    copied.retain(|file| !folders.contains(crate::referenced_files::folder(&file.path)));
    program.files.append(&mut copied);
    program.dockerfile.clone_from(&build.dockerfile);
    notes
}
