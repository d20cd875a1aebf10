//! Lists the changes to those keys of Argo CD, Flux and Helmfile that have no effect on the rendering.

use std::path::Path;

use super::{Change, object_diff, yaml_field_diff};
use crate::layout::targets::Target;
use crate::summary::Position;

impl Target {
    /// The changes since the `old` version to keys such as Flux's `interval`.
    pub fn changes_without_effect(&self, old: &Target) -> Vec<Change> {
        let (before, _) = old.settings_without_effect();
        let (after, declaring_file) = self.settings_without_effect();

        let mut changes = Vec::new();
        for (owner, new) in after {
            let Some(old) = before.get(owner) else { continue };
            for difference in yaml_field_diff::differences(Some(old), Some(new)) {
                let mut change = Change { object: owner.clone(), ..object_diff::describe(new, &difference) };
                // The output of a template or an overlay has no lines in a file.
                if !Path::new(&change.position.file).is_file() {
                    change.position = Position::new(&declaring_file, 0, &[]);
                    change.end_line = None;
                }
                changes.push(change);
            }
        }
        changes
    }
}
