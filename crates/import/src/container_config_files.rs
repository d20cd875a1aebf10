//! Collects the configuration files that a container sees: those that its Dockerfile copies, and those that are mounted
//! over them.

use std::sync::Arc;

use crate::dockerfile_variables::BuildVariables;
use crate::referenced_files::{FileSystem, file_name, join, read_bounded};
use crate::system::MountedFile;
use crate::value_origin::{Location, Origin};

/// The file name suffixes that are read from a mounted folder. An individually mounted file is read whatever its name.
const ENDINGS: [&str; 11] =
    [".conf", ".template", ".cfg", ".cnf", ".ini", ".yaml", ".yml", ".toml", ".properties", "Caddyfile", ".conf.py"];
/// These constants limit the search of a mounted folder, which can be a whole source tree.
const DEPTH_MAX: usize = 2;
const FILES_MAX: usize = 64;
const FOLDERS_MAX: usize = 5_000;
/// A `COPY` destination under `/etc/nginx` with at least this many path segments is treated as a file, even without an
/// extension. An example is `/etc/nginx/sites-enabled/default`.
const NGINX_FILE_DEPTH: usize = 4;

pub(crate) fn mounted(path: String, text: &str, start: Location) -> MountedFile {
    MountedFile { path, text: Arc::from(text), origin: Origin::File(start), secret: None }
}

/// The configuration files of one container.
pub(crate) struct Mounts<'a> {
    files: &'a dyn FileSystem,
    pub(crate) all: Vec<MountedFile>,
    /// How many folders the search has reached.
    folders: usize,
    /// Notes on files and folders that were too large to search.
    pub(crate) notes: Vec<String>,
}

impl<'a> Mounts<'a> {
    /// The files that `dockerfile` copies into the image.
    pub(crate) fn from_image(dockerfile: Option<&MountedFile>, files: &'a dyn FileSystem) -> Mounts<'a> {
        let mut mounts = Mounts { files, all: Vec::new(), folders: 0, notes: Vec::new() };
        dockerfile.into_iter().for_each(|dockerfile| mounts.copied(dockerfile));
        mounts
    }

    /// Mounts the file or folder `source` at `target`, hiding the image's files below `target`.
    pub(crate) fn mount(&mut self, source: &str, target: &str) {
        self.all.retain(|file| !file.path.strip_prefix(target).is_some_and(|rest| rest.starts_with('/')));
        if !self.file(source, target) {
            self.folder(source, target, 0);
        }
    }

    pub(crate) fn put(&mut self, file: MountedFile) {
        self.all.retain(|known| known.path != file.path);
        self.all.push(file);
    }

    /// Adds `source` if it is a text file. Returns true if it is text, or is too large to check.
    fn file(&mut self, source: &str, target: &str) -> bool {
        let noted = self.notes.len();
        let Some(text) = read_bounded(self.files, source, &mut self.notes) else { return self.notes.len() > noted };
        // Skip Kubernetes manifests that `COPY . .` puts in the image: they contain every service's address, and would
        // imply false calls.
        let is_manifest = ["apiVersion:", "kind:"].iter().all(|key| text.lines().any(|line| line.starts_with(key)));
        if !is_manifest {
            self.put(mounted(target.to_owned(), &text, Location::new(source, 1, 1)));
        }
        true
    }

    fn folder(&mut self, source: &str, target: &str, depth: usize) {
        self.folders += 1;
        if self.folders == FOLDERS_MAX + 1 {
            self.notes
                .push(format!("only the first {FOLDERS_MAX} mounted or copied folders were searched for settings"));
        }
        if self.folders > FOLDERS_MAX {
            return;
        }
        // Under `/etc/nginx`, also read files without a known extension, because nginx includes such files, as in
        // `sites-enabled`.
        let is_nginx = target.starts_with("/etc/nginx");
        for name in self.files.list(source) {
            let inner = join(source, &name);
            let inner_target = join(if target.is_empty() { "/" } else { target }, &name);
            if name.starts_with('.')
                || name.contains("compose")
                || name == "node_modules/"
                || (self.all.len() >= FILES_MAX && !is_nginx)
            {
                continue;
            }
            if name.ends_with('/') && depth < DEPTH_MAX {
                self.folder(&inner, &inner_target, depth + 1);
            } else if ENDINGS.iter().any(|ending| name.ends_with(ending)) || (is_nginx && !is_key(&name)) {
                self.file(&inner, &inner_target);
            }
        }
    }

    /// Adds the configuration that `COPY` and `ADD` take from the build context.
    fn copied(&mut self, dockerfile: &MountedFile) {
        for Copied { source, target, is_folder } in copies(&dockerfile.text) {
            let source = join(&dockerfile.path, &source);
            let Some((start, end)) = file_name(&source).split_once('*') else {
                self.copy(&source, &target, is_folder);
                continue;
            };
            let folder = crate::referenced_files::folder(&source);
            let matches = |name: &String| name.starts_with(start) && name.ends_with(end);
            for name in self.files.list(folder).into_iter().filter(matches) {
                self.copy(&join(folder, &name), &target, true);
            }
        }
    }

    fn copy(&mut self, source: &str, target: &str, is_folder: bool) {
        let name = file_name(source);
        // Treat a `COPY` destination such as `/etc/nginx/conf.d` as a folder even without a trailing slash, because the
        // base image has that folder.
        let is_folder = is_folder
            || target.ends_with(".d")
            || (name.contains('.')
                && !file_name(target).contains('.')
                && target.starts_with("/etc/nginx")
                && target.matches('/').count() < NGINX_FILE_DEPTH);
        let path = if is_folder { join(target, name) } else { target.to_owned() };
        let is_configuration = path.starts_with("/etc/") || ENDINGS.iter().any(|ending| name.ends_with(ending));
        if !(is_configuration && !is_key(name) && self.file(source, &path)) {
            self.folder(source, target.trim_end_matches('/'), 0);
        }
    }
}

/// One source of a `COPY` or `ADD`.
pub(crate) struct Copied {
    /// The source path, relative to the build context.
    pub(crate) source: String,
    target: String,
    is_folder: bool,
}

/// Lists the paths that a Dockerfile's `COPY` and `ADD` instructions take from the build context.
pub(crate) fn copies(dockerfile: &str) -> Vec<Copied> {
    let mut all = Vec::new();
    let mut folder = "/".to_owned();
    let mut variables = BuildVariables::default();
    for line in dockerfile.replace('\r', "").replace("\\\n", " ").lines() {
        let line = variables.read(line);
        let words = line.split([' ', '\t', '[', ']', ',', '"']).filter(|word| !word.is_empty());
        let words: Vec<&str> = words.filter(|word| !word.starts_with("--")).collect();
        match (words.first().map(|word| word.to_ascii_uppercase()).as_deref(), words.get(1..).unwrap_or_default()) {
            (Some("FROM"), _) => "/".clone_into(&mut folder),
            (Some("WORKDIR"), [path]) => folder = join(&folder, path),
            (Some("COPY" | "ADD"), [sources @ .., target]) if !line.contains("--from") => {
                let is_folder = target.ends_with(['/', '.']) || sources.len() > 1;
                all.extend(sources.iter().map(|source| Copied {
                    source: source.trim_start_matches('/').to_owned(),
                    target: join(&folder, target),
                    is_folder,
                }));
            }
            _ => {}
        }
    }
    all
}

fn is_key(name: &str) -> bool {
    [".key", ".pem", ".crt", "htpasswd"].iter().any(|ending| name.ends_with(ending))
}
