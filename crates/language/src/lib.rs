//! Parses and validates gameday scenario files, with the types that earlier releases offered.
//!
//! - [`parse`] turns a [`Source`] into a validated scenario, or into diagnostics with locations.
//! - [`Template`] derives many variants of one scenario, without parsing it again.
//! - [`schema`] has the fields of a scenario, and [`extensions`] the settings that are newer than those types.
//! - [`text`] reads RON, applies `--set` overrides and renders diagnostics.
//! - [`layout`] maps names to the IDs that the simulation uses.
//!
//! The `scenarios` package runs the result. The file format is documented in `docs/reference/`.
//!
//! This whole package is the library's boundary. gameday itself uses the internal types of `gameday-spec`, and each
//! function here converts its arguments to them. A conversion copies the scenario. If that has
//! extensions, it passes through its text, in which a percentage has ten decimal places.
//!
//! # Example
//!
//! ```
//! use std::path::Path;
//!
//! use language::text::Source;
//!
//! let text = r#"Scenario(
//!     name: "Shop",
//!     duration: "1min",
//!     services: { "shop": (endpoints: { "buy": [Work("5ms")] }) },
//!     workloads: { "users": (to: "shop/buy", rate: "100/s") },
//! )"#;
//! let source = Source::new("shop.ron", text).set("services.shop.replicas=3").unwrap();
//! let loaded = language::parse(&source, Path::new(".")).unwrap();
//! assert_eq!(loaded.scenario.services["shop"].replica_count(), 3);
//! ```
#![allow(clippy::disallowed_types, reason = "this package defines and converts the released types")]

pub mod extensions;
pub mod inputs;
pub mod layout;
mod loaded;
mod partial_source;
pub mod schema;
mod template;
pub mod validate;

use std::path::Path;

use gameday_algorithms::released::Released;
pub use gameday_spec::{DataFiles, bundles, catalog, description, outages, series};
#[doc(hidden)]
pub use gameday_spec::{SCRIPTING_HASH, SOURCE_HASH};

use self::extensions::Extensions;
pub use self::loaded::Loaded;
#[doc(hidden)]
pub use self::loaded::{internal_parts, released_or_error};
use self::schema::Scenario;
pub use self::template::Template;
use self::text::{Diagnostics, Outline, Source};

/// Reads, overrides and parses RON text, and reports errors in it.
pub mod text {
    #[doc(hidden)]
    pub use gameday_spec::text::deserialize;
    pub use gameday_spec::text::{
        Code, Diagnostic, Diagnostics, GUESS, Guess, Member, Outline, Problem, SIZE_MAX, Source, closest, did_you_mean,
        key, parse, write, write_explained,
    };
}

/// Parses and validates a scenario. Paths of data files and of extended files are relative to `folder`. The metric
/// names in `expect` are not checked here.
///
/// # Errors
///
/// The first syntax or type error, or else every validation error, each with its location. It is also an error if the
/// scenario has a type of fault, or another variant, that is newer than the types of [`schema`].
pub fn parse(source: &Source, folder: &Path) -> Result<Loaded, Diagnostics> {
    released_or_error(&gameday_spec::parse(source, folder)?, source.name())
}

/// Reads the data files of a scenario that was parsed from `source`, and validates it. Its [`extensions`] are read from
/// `source`, which may leave out the other fields.
///
/// # Errors
///
/// Every validation error, each with its location.
pub fn check(scenario: Scenario, source: &Source, files: DataFiles<'_>) -> Result<Loaded, Diagnostics> {
    // A program that has built its own scenario can pass a text without fields, which only names the diagnostics.
    let has_fields =
        Outline::parse(source.text()).is_ok_and(|outline| !outline.root.entries().unwrap_or_default().is_empty());
    let mut extensions = Extensions::default();
    if has_fields {
        let composed = source.clone().composed(&files.path(""), outages::OUTAGES)?;
        let written = gameday_spec::schema::Scenario::from_source(&composed)
            .or_else(|error| partial_source::completed(&composed, &scenario.to_internal()).ok_or(error))?;
        (_, extensions) = Extensions::split(&written).map_err(|error| loaded::new_variant(&error, source.name()))?;
    }

    let whole = extensions.apply_to(scenario.to_internal());
    released_or_error(&gameday_spec::check(whole, source, files)?, source.name())
}
