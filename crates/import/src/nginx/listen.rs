//! Finds all ports on which a container's nginx listens.

use std::collections::BTreeSet;

use crate::proxy::directive::Directive;
use crate::referenced_files::file_name;
use crate::system::Program;
use crate::value_origin::{Origin, Sourced};

/// The ports of the `default.conf` in the official images.
const DEFAULT_SITE: [u16; 2] = [80, 8080];

/// Returns the ports on which nginx listens, with the first `listen` directive as their origin. Returns `None` if any
/// port is unknown, or if a script may edit the directives.
pub(super) fn ports(root: &Directive, program: &Program) -> Option<Sourced<BTreeSet<u16>>> {
    let scripts = program.arguments().map(|word| word.value.as_str());
    let mut scripts = scripts.chain(program.dockerfile.iter().map(|file| &*file.text));
    if scripts.any(|text| text.contains("sed ") && text.contains("listen")) {
        return None;
    }
    let mut ports = BTreeSet::<u16>::new();
    let mut first = None;
    let blocks = root.inner().iter().filter(|block| matches!(block.name(), "http" | "stream"));
    for server in blocks.flat_map(|block| block.all("server")) {
        if server.all("listen").next().is_none() {
            ports.insert(80);
        }
        for listen in server.all("listen") {
            ports.insert(listen.first().rsplit(':').next()?.parse().ok()?);
            first.get_or_insert_with(|| listen.head.location.clone());
        }
    }
    let is_replaced = |name: &str| name.starts_with("default.conf") || name.starts_with("nginx.conf");
    if !program.files.iter().any(|file| is_replaced(file_name(&file.path))) {
        ports.extend(DEFAULT_SITE);
    }
    Some(Sourced::new(ports, Origin::File(first?)))
}
