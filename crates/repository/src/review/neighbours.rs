//! Renders the other targets of a cluster, if a change can break a reference to or from them.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;

use gameday_review::audit::listed;
use import::changes::Comparison;
use import::layout::Snapshot;
use import::layout::targets::{LoadError, Target};

use super::pairs::{Pair, newest};

/// The old and the new version of a target, as far as they can be rendered.
type Rendered = [Option<Arc<Snapshot>>; 2];

pub(super) struct Neighbours<'a> {
    /// Each target, and its versions once they have been needed.
    targets: Vec<(&'a Pair, OnceCell<Rendered>)>,
    /// Whether the change touches the files of a target.
    is_touched: &'a dyn Fn(&Pair) -> bool,
    /// The names of the targets that were needed, but cannot be rendered.
    left_out: RefCell<BTreeSet<String>>,
}

impl<'a> Neighbours<'a> {
    /// Only targets with a deployer count, because all other files of an environment are one target already.
    pub(super) fn new(pairs: &'a [Pair], is_touched: &'a dyn Fn(&Pair) -> bool) -> Neighbours<'a> {
        let declared = pairs.iter().filter(|pair| newest(pair).is_declared());
        let targets = declared.map(|pair| (pair, OnceCell::new())).collect();
        Neighbours { targets, is_touched, left_out: RefCell::default() }
    }

    /// Gives the `old` and the `new` version of `pair` their neighbours.
    pub(super) fn add_to(&self, pair: &Pair, old: &mut Snapshot, new: &mut Snapshot) {
        let [Some(before), Some(after)] = pair else { return };
        let mut others = Vec::from_iter(&self.targets);
        others.retain(|(other, ..)| newest(other).name != after.name && !are_apart(newest(other), after));
        if !after.is_declared() || others.is_empty() {
            return;
        }

        old.set_destination(before);
        new.set_destination(after);
        if Comparison::new(old, new).may_affect_other_targets() {
            let others = others.iter().map(|(other, cell)| cell.get_or_init(|| self.render(other)));
            old.set_neighbours(new, &Vec::from_iter(others.cloned()));
        }
    }

    /// A target that cannot be rendered resolves no reference. If the change touches it, its own review reports that.
    fn render(&self, pair: &Pair) -> Rendered {
        let version = |target: &Option<Target>| {
            let target = target.as_ref()?;
            let loaded = target.load();
            if !matches!(loaded, Ok(_) | Err(LoadError::Empty)) {
                self.left_out.borrow_mut().insert(target.name.clone());
            }
            let mut snapshot = loaded.ok()?;
            snapshot.set_destination(target);
            Some(Arc::new(snapshot))
        };
        let may_differ = (self.is_touched)(pair) || newest(pair).reads_other_files();
        let new = version(&pair[1]);
        [if may_differ { version(&pair[0]) } else { new.clone() }, new]
    }

    /// A note that names the targets that were left out, if there are any.
    pub(super) fn note(&self) -> Option<String> {
        let names = listed(&Vec::from_iter(self.left_out.borrow().iter().map(String::as_str)));
        (!names.is_empty())
            .then(|| format!("References to and from targets that cannot be rendered were not checked: {names}."))
    }
}

/// Whether the targets are for different stages, such as production and staging. Any other target can serve them all.
fn are_apart(first: &Target, second: &Target) -> bool {
    let has_stage = |target: &Target| target.is_production() || target.is_before_production();
    let [own, other] = [first, second].map(|target| target.name.rsplit_once('/').map(|(environment, _)| environment));
    has_stage(first) && has_stage(second) && own != other
}
