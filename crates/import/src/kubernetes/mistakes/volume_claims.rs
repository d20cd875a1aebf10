//! Reports missing PersistentVolumeClaims, which leave a pod Pending.
//!
//! Claims are often created outside the imported files, so a missing claim is reported only if the files define at
//! least one other claim.

use std::collections::BTreeSet;

use super::{Findings, Object, is_placeholder, items};
use crate::field_accounting::{Missing, Reason};
use crate::yaml::Node;

/// The PersistentVolumeClaims defined in the imported files.
pub(super) struct Claims<'a> {
    names: BTreeSet<&'a str>,
    /// The names of the claims that StatefulSets create, without the ordinal.
    generated: BTreeSet<String>,
}

fn templates<'a>(object: &Object<'a>) -> impl Iterator<Item = &'a str> + use<'a> {
    items(object.node.at("spec.volumeClaimTemplates")).iter().filter_map(|template| template.at("metadata.name").peek())
}

impl<'a> Claims<'a> {
    pub(super) fn new(objects: &[Object<'a>]) -> Claims<'a> {
        let mut claims = Claims { names: BTreeSet::new(), generated: BTreeSet::new() };
        for object in objects {
            claims.names.extend((object.kind() == "PersistentVolumeClaim").then(|| object.own_name()));
            claims.generated.extend(templates(object).map(|name| format!("{name}-{}", object.own_name())));
        }
        claims
    }

    pub(super) fn check(&self, object: &Object<'a>, pod: &Node, found: &mut Findings) {
        // Skip a volume that has the same name as a claim template, because the template replaces it.
        let is_own = |volume: &&Node| templates(object).all(|name| Some(name) != volume.key("name").peek());
        for volume in items(pod.key("volumes")).iter().filter(is_own) {
            let node = volume.at("persistentVolumeClaim.claimName");
            let Some(name) = node.peek().filter(|name| !is_placeholder(name)) else { continue };
            let is_generated = name.rsplit_once('-').is_some_and(|(start, _)| self.generated.contains(start));
            if !self.names.is_empty() && !self.names.contains(name) && !is_generated {
                let advice = "import it if it exists, since the pod stays Pending without it";
                let text = format!("the files have other claims, but not {name}; {advice}");
                found.add(node, Reason::missing(Missing::ExpectedObject, text));
            }
        }
    }
}
