//! The released forms of this crate's [scenario types](crate::spec), and the released functions that take them.
//! [`gameday_algorithms::released`] explains the conversion.
#![allow(clippy::disallowed_types, reason = "this module defines the released types")]

pub(crate) mod brokers_and_caches;
pub(crate) mod chaos;
pub(crate) mod component;
pub(crate) mod database;
pub(crate) mod service;
