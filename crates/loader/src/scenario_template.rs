//! A parsed scenario from which variants are derived by overrides.
//!
//! The file and its data files are read and parsed once. An override edits the scenario's text, because results contain
//! that text and diagnostics quote it. However, only the sections that the override changes are parsed and hashed
//! again. Validation covers the whole variant, because any section can refer to any other.

use std::fmt::{self, Write as _};
use std::sync::OnceLock;

use indexmap::IndexMap;
use sim_core::rng::{hash_name, mix};

use crate::Loaded;
use crate::data_files::{CachedFiles, DataFiles};
use crate::inputs::Inputs;
use crate::schema::{Scenario, Sections, Service};
use crate::text::{Diagnostic, Diagnostics, Document, Problem, Source};

/// A scenario that has been parsed, but not yet validated.
#[derive(Debug)]
pub struct Template {
    source: Source,
    /// The source text with the location of each value. It is built lazily, for the first override.
    document: OnceLock<Document>,
    scenario: Scenario,
    files: CachedFiles,
    /// A cache of each service's hash. It is filled from the first variant that is hashed, and omits the services that
    /// were overridden in that variant.
    hashed: OnceLock<IndexMap<String, (Service, u64)>>,
}

impl Template {
    /// Parses `source`, whose data files are in `files`.
    ///
    /// # Errors
    ///
    /// The first syntax or type error.
    pub fn new(source: Source, files: DataFiles<'_>) -> Result<Template, Diagnostic> {
        let source = source.composed(&files.path(""), crate::outages::OUTAGES)?;
        let scenario = Scenario::from_source(&source)?;
        let files = CachedFiles::new(files);
        Ok(Template { source, document: OnceLock::new(), scenario, files, hashed: OnceLock::new() })
    }

    /// The scenario's source text, before any overrides.
    pub fn source(&self) -> &Source {
        &self.source
    }

    /// The scenario as it is written, without the defaults that depend on other fields.
    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Applies `overrides` and validates the result. If it is valid, `check` can find further problems.
    ///
    /// # Errors
    ///
    /// The first error in an override, or else every validation error, each with its location.
    pub fn load(&self, overrides: &[String], check: &dyn Fn(&Loaded) -> Vec<Problem>) -> Result<Loaded, Diagnostics> {
        let (scenario, source) = self.apply(overrides)?;
        let loaded = crate::check(scenario, &source, self.files.get())?;
        match check(&loaded) {
            problems if problems.is_empty() => Ok(loaded),
            problems => Err(Diagnostics::locate(&problems, &source)),
        }
    }

    /// Builds a variant again without validating it.
    ///
    /// # Panics
    ///
    /// If `overrides` are invalid. Pass only overrides that [`load`](Template::load) has accepted.
    pub fn reload(&self, overrides: &[String]) -> Loaded {
        let (mut scenario, source) = self.apply(overrides).expect("the overrides have been accepted before");
        crate::settle(&mut scenario, &source);
        let inputs = Inputs::read_from(&scenario, self.files.get());
        Loaded::new(scenario, inputs, &source)
    }

    fn apply(&self, overrides: &[String]) -> Result<(Scenario, Source), Diagnostic> {
        if overrides.is_empty() {
            return Ok((self.scenario.clone(), self.source.clone()));
        }
        let mut document = self.document.get_or_init(|| Document::scanned(self.source.clone())).clone();
        overrides.iter().try_for_each(|argument| document.set(argument))?;
        let sections = Sections::from_overrides(overrides);
        if sections.are_all() {
            let source = document.source.composed(&self.files.get().path(""), crate::outages::OUTAGES)?;
            return Ok((Scenario::from_source(&source)?, source));
        }
        let excerpt = Scenario::from_source(&document.excerpt(&|field, key| sections.needs(field, key)))?;
        let mut scenario = self.scenario.clone();
        scenario.replace_sections(excerpt, &sections);
        Ok((scenario, document.source))
    }

    /// Computes [`Loaded::identity`] for `variant`, which was built with `overrides`, reusing the cached hashes of
    /// unchanged services.
    pub fn identity(&self, variant: &Loaded, overrides: &[String]) -> u64 {
        let sections = Sections::from_overrides(overrides);
        // Never reuse the cached hash of an overridden service: its maps could compare equal but differ in order, which
        // changes the hash.
        let is_kept = |name: &str| !sections.contains("services", name);
        let hashed = self.hashed.get_or_init(|| {
            let kept = variant.scenario.services.iter().filter(|(name, _)| is_kept(name));
            kept.map(|(name, service)| (name.clone(), (service.clone(), hash_service(service)))).collect()
        });
        variant.identity_with(&|name, service| match hashed.get(name) {
            Some((known, hash)) if is_kept(name) && known == service => *hash,
            _ => hash_service(service),
        })
    }
}

impl Loaded {
    /// A hash of everything that determines the result of a replication. Stored runs are named by it.
    pub fn identity(&self) -> u64 {
        self.identity_with(&|_, service| hash_service(service))
    }

    fn identity_with(&self, hash_service: &dyn Fn(&str, &Service) -> u64) -> u64 {
        let rest = Scenario { replications: 1, services: IndexMap::new(), ..self.scenario.clone() };
        let mut hash = Hash(0);
        // Hashing cannot fail.
        let _ = write!(hash, "{}{:?}", rest.compact(), self.inputs);
        let services = self.scenario.services.iter();
        services.fold(hash.0, |hash, (name, service)| mix(mix(hash ^ hash_name(name)) ^ hash_service(name, service)))
    }
}

fn hash_service(service: &Service) -> u64 {
    hash_name(&service.compact())
}

/// A hash of the text written to it.
struct Hash(u64);

impl fmt::Write for Hash {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0 = text.bytes().fold(self.0, |hash, byte| mix(hash ^ u64::from(byte)));
        Ok(())
    }
}
