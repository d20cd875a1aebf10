//! Disruption budgets as the scheduler and the cluster autoscaler see them: how many of a group of pods can be evicted
//! now. The caller keeps these counts up to date.

use super::cluster::Cluster;
use super::pod_class::ClassId;
use super::selector::Selector;

/// The ID of a disruption budget. IDs count up from 0 in order of registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BudgetId(pub u32);

#[derive(Clone, Debug)]
pub(super) struct Budget {
    namespace: String,
    selector: Selector,
    allowed: u32,
}

/// The evictions that each budget still allows while several evictions are simulated.
#[derive(Clone, Debug)]
pub(crate) struct BudgetsLeft(Vec<u32>);

impl Cluster {
    /// Adds a budget for the pods in `namespace` that match `selector`. It initially allows no evictions.
    pub fn add_budget(&mut self, namespace: &str, selector: Selector) -> BudgetId {
        self.budgets.push(Budget { namespace: namespace.to_owned(), selector, allowed: 0 });
        BudgetId(u32::try_from(self.budgets.len() - 1).expect("fewer than 2^32 budgets"))
    }

    /// Sets the number of evictions that a budget currently allows.
    pub fn set_allowed(&mut self, budget: BudgetId, allowed: u32) {
        self.budgets[budget.0 as usize].allowed = allowed;
    }

    /// Returns the number of evictions that each budget currently allows.
    pub(crate) fn budgets_left(&self) -> BudgetsLeft {
        BudgetsLeft(self.budgets.iter().map(|budget| budget.allowed).collect())
    }

    fn covers(&self, class: ClassId) -> impl Iterator<Item = usize> + '_ {
        let spec = self.class(class);
        let covers = move |budget: &Budget| budget.namespace == spec.namespace && budget.selector.matches(&spec.labels);
        self.budgets.iter().enumerate().filter(move |(_, budget)| covers(budget)).map(|(index, _)| index)
    }
}

impl BudgetsLeft {
    /// Counts the eviction of a pod of `class`. Returns `false` if that violates one of its budgets.
    pub(crate) fn take(&mut self, cluster: &Cluster, class: ClassId) -> bool {
        let mut allowed = true;
        for budget in cluster.covers(class) {
            allowed &= self.0[budget] > 0;
            self.0[budget] = self.0[budget].saturating_sub(1);
        }
        allowed
    }
}
