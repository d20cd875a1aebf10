//! The state that the readers of all input formats, such as Kubernetes and Compose, share during an import.

use std::collections::{BTreeMap, BTreeSet};

use crate::referenced_files::FileSystem;
use crate::system::System;
use crate::yaml::ParseError;
use crate::{ImportError, Options, calls, kubernetes};

/// The system being built, and the lookup tables that the readers of all input formats share.
pub(crate) struct Reading<'a> {
    pub(crate) system: System,
    pub(crate) files: &'a dyn FileSystem,
    pub(crate) options: &'a Options,
    pub(crate) known: Vec<calls::Known>,
    pub(crate) kubernetes: kubernetes::State,
    /// Maps each object name that occurs in several namespaces to those namespaces.
    pub(crate) namespaces: BTreeMap<String, BTreeSet<String>>,
}

impl Reading<'_> {
    /// The name of an object in the scenario. The namespace is appended if the same name occurs in several namespaces.
    pub(crate) fn qualified_name(&self, name: &str, namespace: &str) -> String {
        let is_shared = self.namespaces.get(name).is_some_and(|all| all.contains(namespace));
        if is_shared { format!("{name}-{namespace}") } else { name.to_owned() }
    }

    /// Records an error in one file or object. The rest of the input is still read.
    pub(crate) fn check(&mut self, file: &str, result: Result<(), ParseError>) {
        self.system.errors.extend(result.err().map(|error| ImportError::from_parse_error(file, error)));
    }
}
