#!/usr/bin/env bash
# Regenerates the stored JSON schema and the tables in docs/reference. Run it after changing a setting, its doc
# comment, an option or a metric.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

GAMEDAY_UPDATE_SCHEMA=1 cargo test --package gameday-loader --lib stored_schema_matches
cargo run -- reference docs/reference
