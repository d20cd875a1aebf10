//! Decides what `gameday audit` works on.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use gameday_loader::text::{Diagnostics, Source};
use gameday_review::audit::listed;
use gameday_syntax::tree::one_line;
use import::File;
use import::layout::targets::{LoadError, Target};
use import::layout::{Input, read_to_end};

use crate::Options;
use crate::locations::Locations;
use crate::project::{FILE, Project, joined};
use crate::targets::{Listing, MAIN, ensure_known};
use crate::versions::{ensure_configuration, scenario, scenario_path};

pub enum Kind {
    /// A scenario, and the folder of its data files.
    Scenario(Source, PathBuf),
    Target(Box<Target>),
}

impl Kind {
    pub fn name(&self) -> &str {
        if let Kind::Target(target) = self { &target.name } else { MAIN }
    }

    pub fn description(&self) -> &str {
        match self {
            Kind::Scenario(source, _) => source.name(),
            Kind::Target(target) => &target.description,
        }
    }
}

pub struct Selection {
    pub chosen: Vec<Kind>,
    /// The targets that are not audited, because they are not production or were not named.
    pub others: Vec<Target>,
    pub project: Project,
    /// The folder of the project file.
    pub folder: PathBuf,
    /// The folder that is audited, or that has the audited file.
    pub root: PathBuf,
}

impl Selection {
    /// The inner error holds the diagnostics of an invalid scenario.
    pub fn of(options: &Options) -> anyhow::Result<Result<Selection, Diagnostics>> {
        let first = &options.files[0];
        let folder = if first.join(FILE).is_file() { first.clone() } else { PathBuf::from(".") };
        let root = if first.is_dir() { first.clone() } else { joined(first.parent().unwrap_or(Path::new("")), "") };
        let project = Project::read(&folder)?.unwrap_or_default();
        let mut selection = Selection { chosen: Vec::new(), others: Vec::new(), project, folder, root };
        if let Some(path) = scenario_path(&options.files) {
            ensure_known(&options.targets, &[MAIN])?;
            let place = path.parent().unwrap_or(Path::new("")).to_owned();
            let chosen = scenario(path, &options.overrides)?.map(|source| vec![Kind::Scenario(source, place)]);
            return Ok(chosen.map(|chosen| Selection { chosen, ..selection }));
        }
        let Listing { mut targets, is_listed, .. } = selection.listing(options)?;
        ensure_known(&options.targets, &Vec::from_iter(targets.iter().map(|own| own.name.as_str())))?;
        targets.retain(|target| options.targets.contains(&target.name) || !target.only_declares_others());
        let names =
            if options.targets.is_empty() { default_names(&targets, is_listed) } else { options.targets.clone() };
        let (chosen, others): (Vec<Target>, Vec<Target>) =
            targets.into_iter().partition(|target| names.contains(&target.name));
        selection.chosen = chosen.into_iter().map(|own| Kind::Target(Box::new(own))).collect();
        Ok(Ok(Selection { others, ..selection }))
    }

    fn listing(&self, options: &Options) -> anyhow::Result<Listing> {
        let mut request = options.request.clone();
        if let Some(root) = crate::targets::repository(&options.files, &options.request) {
            let project = if root == self.folder { &self.project } else { &Project::default() };
            let listing = Listing::of(root, project, &request, options.run_commands)?;
            listing.ensure_complete()?;
            if !listing.is_plain() {
                return Ok(listing);
            }
        }
        for path in &options.files {
            ensure_configuration(path)?;
            request.inputs.push(if path == Path::new("-") { standard_input()? } else { Input::Path(path.clone()) });
        }
        Ok(Listing { targets: vec![Target::of_request(MAIN, request, &self.root)], ..Listing::default() })
    }

    /// The names of the targets and how to choose among them, if there are several.
    pub fn announcement(&self) -> Option<String> {
        let names = Vec::from_iter(self.chosen.iter().map(Kind::name));
        let choice = "To audit fewer, pass --target NAME. --list describes them all.";
        (names.len() > 1)
            .then(|| format!("Auditing {} targets in turn: {}\n{choice}", names.len(), one_line(&listed(&names))))
    }

    /// The files at which the findings are shown in SARIF. `first` is the first path of the command.
    pub fn locations(&self, first: &Path) -> Locations {
        let mut locations = Locations::new(first);
        for kind in &self.chosen {
            if let Kind::Target(target) = kind {
                locations.add_target(&target.name, target.watched().into_iter().chain(target.declared_in().clone()));
            }
        }
        locations
    }

    /// One line for each target.
    pub fn list(&self) -> String {
        let chosen = self.chosen.iter().map(|own| (own.name(), own.description(), ""));
        let others =
            self.others.iter().map(|own| (own.name.as_str(), own.description.as_str(), " (not audited by default)"));
        let all = Vec::from_iter(chosen.chain(others));
        let width = all.iter().map(|(name, ..)| name.chars().count()).max().unwrap_or(0);
        all.iter().map(|(name, description, mark)| format!("{name:width$}  {description}{mark}\n")).collect()
    }
}

/// The names of the `targets` that may be production. If none of those has a workload, the choice is among the others.
fn default_names(targets: &[Target], is_listed: bool) -> Vec<String> {
    let has_production = targets.iter().any(|target| target.may_be_production(targets));
    let (chosen, others): (Vec<Target>, Vec<Target>) = targets.iter().cloned().partition(|target| {
        !has_production || target.may_be_production(targets) || is_listed && target.reads_other_files()
    });
    let is_idle = |target: &Target| match target.load() {
        Ok(snapshot) => snapshot.imported.system.workloads.is_empty(),
        Err(error) => matches!(error, LoadError::Empty),
    };

    if !others.is_empty() && chosen.iter().all(is_idle) {
        return default_names(&others, is_listed);
    }
    chosen.into_iter().map(|target| target.name).collect()
}

fn standard_input() -> anyhow::Result<Input> {
    let mut bytes = Vec::new();
    let text = read_to_end(&mut io::stdin().lock(), &mut bytes).and_then(|()| gameday_files::text::decode(bytes));
    Ok(Input::Text(File { name: "standard input".to_owned(), text: text.context("cannot read standard input")? }))
}
