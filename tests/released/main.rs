//! Tests of the released Rust API, whose types are converted to those that gameday uses.
#![allow(clippy::disallowed_types, reason = "these tests use the released types")]

// `api_compatibility` was written when both names led to the same functions.
extern crate scenarios as gameday_analysis;

mod api_compatibility;
mod conversion;
mod digests;
mod studies;

/// What commit afe42d22 added to the offered API. `tests/compatibility.rs` has the rest, and explains the method.
#[allow(warnings, clippy::all, clippy::disallowed_methods, reason = "generated code")]
mod afe42d22 {
    include!("../fixtures/format-3-afe42d22/api/mod.rs");
}

/// What commit c19037f3 added to the offered API.
#[allow(warnings, clippy::all, clippy::disallowed_methods, reason = "generated code")]
mod c19037f3 {
    include!("../fixtures/format-3-c19037f3/api/mod.rs");
}

/// What version 0.4.0 added to the offered API.
#[allow(warnings, clippy::all, clippy::disallowed_methods, reason = "generated code")]
mod v0_4_0 {
    include!("../fixtures/format-3-0.4.0/api/mod.rs");
}

mod support {
    /// Loads a built-in scenario through the released function.
    pub(crate) fn load(name: &str, overrides: &[&str]) -> scenarios::Loaded {
        let overrides = Vec::from_iter(overrides.iter().map(|text| (*text).to_owned()));
        scenarios::load(name, &overrides).unwrap()
    }

    /// The digest of a run through the released function, as the binary prints it.
    pub(crate) fn digest(loaded: &scenarios::Loaded) -> String {
        let run = scenarios::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default());
        format!("{:016x}", run.results.digest)
    }
}
