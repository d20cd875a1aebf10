//! The options with which `import`, `audit` and `review` render and read configuration.

use std::path::PathBuf;

use clap::Args;
use gameday_repository::boundary::disk;
use import::layout::Request;

use super::{COMPOSE, HELM};

pub(crate) const TRUSTED: &str = "For files that you trust";

#[derive(Debug, Args)]
pub(crate) struct RenderOptions {
    /// Values file for a Helm chart; repeatable, and later files take precedence
    #[arg(help_heading = HELM, long, value_name = "FILE")]
    pub(crate) values: Vec<PathBuf>,
    /// Value for a Helm chart, as for Helm's --set; repeatable
    #[arg(help_heading = HELM, long, value_name = "KEY=VALUE")]
    pub(crate) helm_set: Vec<String>,
    /// API version that a chart finds in .Capabilities, such as keda.sh/v1alpha1; repeatable
    #[arg(help_heading = HELM, long, value_name = "VERSION")]
    pub(crate) api_versions: Vec<String>,
    /// Render a chart without the dependencies that are not downloaded
    #[arg(help_heading = HELM, long)]
    pub(crate) skip_missing_charts: bool,
    /// Let Helm and Kustomize download charts and bases, into a temporary folder
    #[arg(help_heading = TRUSTED, long, conflicts_with = "skip_missing_charts")]
    pub(crate) download: bool,
    /// Run the `render` commands of gameday.ron; a review takes them from the old version
    #[arg(help_heading = TRUSTED, long)]
    pub(crate) run_commands: bool,
    /// Compose profile to enable; repeatable
    #[arg(help_heading = COMPOSE, long, value_name = "NAME")]
    pub(crate) profile: Vec<String>,
    /// File of variables for Compose, instead of .env; repeatable
    #[arg(help_heading = COMPOSE, long, value_name = "FILE")]
    pub(crate) env_file: Vec<PathBuf>,
}

impl RenderOptions {
    /// A request with these options, and no inputs yet.
    pub(crate) fn request(&self) -> Request {
        let mut request = Request::default();
        request.values.clone_from(&self.values);
        request.helm_set.clone_from(&self.helm_set);
        request.api_versions.clone_from(&self.api_versions);
        request.skip_missing_charts = self.skip_missing_charts;
        request.download = self.download;
        request.options.profiles.clone_from(&self.profile);
        request.options.env_files = self.env_file.iter().map(|file| file.to_string_lossy().into_owned()).collect();
        request.disk = disk();
        request
    }
}
