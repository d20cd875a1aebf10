//! Reads files from disk, optionally only those inside one folder.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::{fs, io};

use gameday_files::paths::canonical;
use gameday_files::text::decode;
use sim_core::order::Order;

use super::paths::{file_name, identity, join, parent, real, shown};
use crate::FileSystem;
use crate::image_sources::is_auxiliary;

/// The largest configuration file, in bytes.
const FILE_BYTES_MAX: usize = 256 << 20;

/// Why a file or folder cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum DiskError {
    #[error("it is outside the working folder {}", shown(.boundary))]
    Outside { boundary: PathBuf },
    #[error("it is a symbolic link that leads out of the repository, or lies behind one")]
    LeavesRepository,
    #[error("it is not a regular file")]
    NotRegular,
    #[error("it is larger than {max_mib} MiB; name it to import it")]
    TooLarge { max_mib: u64 },
    #[error("{} is a loop of symbolic links", shown(.folder))]
    LinkLoop { folder: PathBuf },
    #[error("cannot read {}: {cause}", shown(.path))]
    At { path: PathBuf, cause: Box<DiskError> },
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Appends the rest of `input` to `bytes`, which already holds the start of a configuration file.
///
/// # Errors
///
/// If `input` cannot be read, or the file is larger than 256 MiB.
pub fn read_to_end(input: &mut dyn Read, bytes: &mut Vec<u8>) -> io::Result<()> {
    input.take((FILE_BYTES_MAX + 1).saturating_sub(bytes.len()) as u64).read_to_end(bytes)?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it is larger than the limit of {} MiB", FILE_BYTES_MAX >> 20)));
    }
    Ok(())
}

impl DiskError {
    /// Adds the path that could not be read to this error.
    pub(super) fn at(self, path: &Path) -> DiskError {
        DiskError::At { path: path.to_owned(), cause: Box::new(self) }
    }
}

/// The local file system.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    /// The canonical path of the folder that no read may leave.
    boundary: Option<PathBuf>,
    /// Whether to refuse a symbolic link that leads out of the Git repository that contains it.
    stays_in_repositories: bool,
    /// The texts that stand in for files while a patch is tested, by [`identity`].
    edits: BTreeMap<PathBuf, String>,
}

impl Disk {
    /// A file system that refuses every path that leads out of `folder`, by `..` or by a symbolic link.
    pub fn confined_to(folder: &Path) -> Disk {
        Disk { boundary: Some(real(folder)), ..Disk::default() }
    }

    /// Also refuses every symbolic link that leads out of the Git repository that contains it. Use this for files from a
    /// pull request, whose author could otherwise make any file of this machine part of the output.
    #[must_use]
    pub fn staying_in_repositories(self) -> Disk {
        Disk { stays_in_repositories: true, ..self }
    }

    /// Checks that `path` may be read, without reading it.
    ///
    /// # Errors
    ///
    /// If this file system refuses the path. The error kind is `PermissionDenied`.
    pub fn check(&self, path: &Path) -> io::Result<()> {
        self.allow(path).map_err(|reason| io::Error::new(io::ErrorKind::PermissionDenied, reason))
    }

    /// Makes `text` the content of `path` for this file system only.
    pub(super) fn edit(&mut self, path: &Path, text: String) {
        self.edits.insert(identity(path), text);
    }

    pub(super) fn edited(&self, path: &Path) -> Option<&String> {
        self.edits.first_key_value().and_then(|_| self.edits.get(&identity(path)))
    }

    /// Reads a file of any encoding.
    pub(super) fn bytes(&self, path: &Path) -> Result<Vec<u8>, DiskError> {
        self.allow(path)?;
        Ok(self.edited(path).map_or_else(|| fs::read(path), |text| Ok(text.clone().into_bytes()))?)
    }

    pub(super) fn boundary(&self) -> Option<&Path> {
        self.boundary.as_deref()
    }

    /// Fails if `path` leads outside the folder or the repository to which reads are confined.
    pub(super) fn allow(&self, path: &Path) -> Result<(), DiskError> {
        if self.stays_in_repositories && path.ancestors().any(is_link_out_of_repository) {
            return Err(DiskError::LeavesRepository);
        }
        let Some(boundary) = &self.boundary else { return Ok(()) };
        // For a missing file, check its nearest existing ancestor, so that errors do not reveal which files exist
        // outside the allowed folder.
        let whole = Path::new(".").join(path);
        match whole.ancestors().find_map(|part| canonical(part).ok()) {
            Some(found) if found.starts_with(boundary) => Ok(()),
            _ => Err(DiskError::Outside { boundary: boundary.clone() }),
        }
    }

    /// Reads a regular file as text. Rejects pipes and devices, because opening one could block for ever.
    pub(super) fn text(&self, path: &Path) -> Result<String, DiskError> {
        self.allow(path)?;
        if let Some(text) = self.edited(path) {
            return Ok(text.clone());
        }
        if !fs::metadata(path)?.is_file() {
            return Err(DiskError::NotRegular);
        }
        let mut bytes = Vec::new();
        let read = fs::File::open(path).and_then(|mut file| read_to_end(&mut file, &mut bytes));
        Ok(read.and_then(|()| decode(bytes))?)
    }

    /// Returns the folders to search for Dockerfiles when importing `path`. The first is the root of its Git
    /// repository, if there is one. The folder `path` is also returned if a search from that root would not reach it,
    /// for example because it is below `examples/`.
    pub(super) fn build_roots(&self, path: &Path) -> Vec<String> {
        if !path.is_dir() && !path.is_file() {
            return Vec::new();
        }
        let start = join(if path.is_dir() { path } else { parent(path) }, ".");
        let whole = real(&start);
        let folders = std::iter::successors(Some(start.clone()), |folder| Some(join(folder, "..")));
        let mut folders = folders.take(whole.components().count()).take_while(|folder| self.allow(folder).is_ok());
        let root = folders.find(|folder| folder.join(".git").exists());
        let below = root.as_ref().and_then(|root| whole.strip_prefix(real(root)).ok());
        let is_reached = below.is_some_and(|below| !below.iter().any(|name| is_auxiliary(&name.to_string_lossy())));
        root.into_iter().chain((path.is_dir() && !is_reached).then_some(start)).map(|root| shown(&root)).collect()
    }

    /// The entries of a folder, sorted by name.
    pub(super) fn entries(&self, folder: &Path) -> Result<Vec<PathBuf>, DiskError> {
        self.allow(folder)?;
        let mut paths = Vec::new();
        for entry in fs::read_dir(folder)? {
            paths.push(join(folder, entry?.file_name()));
        }
        paths.order_by(Ord::cmp);
        Ok(paths)
    }

    /// Every file below `folder`, following symbolic links as Helm does.
    pub(super) fn tree(&self, folder: &Path) -> Result<Vec<PathBuf>, DiskError> {
        let mut files = Vec::new();
        let mut folders = vec![(folder.to_owned(), Vec::new())];
        while let Some((folder, mut ancestors)) = folders.pop() {
            let identity = real(&folder);
            if ancestors.contains(&identity) {
                return Err(DiskError::LinkLoop { folder });
            }
            ancestors.push(identity);
            for path in self.entries(&folder).map_err(|error| error.at(&folder))? {
                self.allow(&path).map_err(|error| error.at(&path))?;
                if path.is_file() {
                    files.push(path);
                } else if path.is_dir() && !path.ends_with(".git") {
                    folders.push((path, ancestors.clone()));
                }
            }
        }
        Ok(files)
    }
}

/// Whether `path` is a symbolic link in a Git repository, and its target is not a file or folder of that repository.
///
/// A dangling link counts too, so that errors do not reveal which files exist elsewhere. So does a link into `.git`,
/// where CI systems keep their tokens.
fn is_link_out_of_repository(path: &Path) -> bool {
    // Collecting the components drops a trailing slash, with which the link would be followed.
    let path: PathBuf = path.components().collect();
    if !path.is_symlink() {
        return false;
    }
    let folder = real(&join(parent(&path), "."));
    let Some(root) = folder.ancestors().find(|folder| folder.join(".git").exists()) else { return false };
    !canonical(&path).is_ok_and(|target| target.starts_with(root) && !target.starts_with(root.join(".git")))
}

impl FileSystem for Disk {
    fn read(&self, path: &str) -> io::Result<String> {
        let path = Path::new(path);
        self.check(path)?;
        // Keep the `NotFound` error kind, which readers use to detect a missing file.
        fs::metadata(path)?;
        self.text(path).map_err(io::Error::other)
    }

    fn list(&self, folder: &str) -> Vec<String> {
        let entries = self.entries(&join(Path::new("."), folder)).unwrap_or_default();
        entries.iter().map(|path| format!("{}{}", file_name(path), if path.is_dir() { "/" } else { "" })).collect()
    }

    fn is_link(&self, path: &str) -> bool {
        Path::new(path).is_symlink()
    }

    fn size(&self, path: &str) -> Option<u64> {
        self.allow(Path::new(path)).ok()?;
        fs::metadata(path).ok().filter(fs::Metadata::is_file).map(|metadata| metadata.len())
    }
}
