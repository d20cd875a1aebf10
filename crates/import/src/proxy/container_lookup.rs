//! Looks up a proxy container's image, its variables (including those of its Dockerfile) and the source positions of
//! its mounted files.

use crate::applications::role_of_image;
use crate::system::{MountedFile, Program, Role};
use crate::value_origin::{Location, Origin};

/// The source position of a mounted file's first line. For a multi-line ConfigMap entry, that is the line below its
/// key.
pub(crate) fn start(file: &MountedFile) -> Option<Location> {
    let at = file.origin.location().filter(|_| file.secret.is_none())?;
    Some(if at.column() > 1 && file.text.contains('\n') { at.at(at.line() + 1, at.column()) } else { at.clone() })
}

/// The image and the variables of a container, including those of its Dockerfile's last stage.
#[derive(Default)]
pub(crate) struct Environment<'a> {
    pub(crate) program: Option<&'a Program>,
    base: Option<String>,
    built_in: Vec<(String, String)>,
}

impl<'a> Environment<'a> {
    pub(crate) fn new(program: Option<&'a Program>) -> Environment<'a> {
        let mut environment = Environment { program, ..Environment::default() };
        let text = program.and_then(|program| program.dockerfile.as_ref()).map_or("", |file| &file.text);
        for line in text.replace('\r', "").replace("\\\n", " ").lines() {
            let words: Vec<&str> = line.split_whitespace().filter(|word| !word.starts_with("--")).collect();
            let pair = |name: &str, value: &str| (name.to_owned(), value.trim_matches(['"', '\'']).to_owned());
            match (words.first().map(|word| word.to_ascii_uppercase()).as_deref(), words.get(1..).unwrap_or_default()) {
                (Some("FROM"), [image, ..]) => {
                    (environment.base, environment.built_in) = (Some((*image).to_owned()), Vec::new())
                }
                (Some("ENV"), [name, value]) if !name.contains('=') => environment.built_in.push(pair(name, value)),
                (Some("ENV"), pairs) => {
                    let pairs = pairs.iter().filter_map(|word| word.split_once('='));
                    environment.built_in.extend(pairs.map(|(name, value)| pair(name, value)));
                }
                _ => {}
            }
        }
        environment
    }

    /// The image that the container runs, or is built on.
    pub(crate) fn image(&self) -> &str {
        self.base.as_deref().or(self.program.map(|program| program.image.as_str())).unwrap_or_default()
    }

    /// Whether the container runs a data store. A store can mount the same ConfigMap as its proxy without being a
    /// proxy.
    pub(crate) fn is_store(&self) -> bool {
        role_of_image(self.image()).is_some_and(Role::is_store)
    }

    /// The value of a variable that is not secret, with its origin if a manifest or a Compose file sets it.
    pub(crate) fn variable(&self, name: &str) -> Option<(&str, Option<&Origin>)> {
        match self.program?.variable(name) {
            Some(variable) => {
                variable.secret.is_none().then_some((&variable.value.value, Some(&variable.value.origin)))
            }
            None => self.built_in.iter().rfind(|(known, _)| known == name).map(|(_, value)| (value.as_str(), None)),
        }
    }
}
