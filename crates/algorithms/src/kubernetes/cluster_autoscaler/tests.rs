//! Scripted tests of the cluster autoscaler's main loop.

use sim_core::{Bytes, Cores, Seed, SimDuration, Time};

use super::*;
use crate::kubernetes::pod::Resources;
use crate::kubernetes::schedule::{
    ClassId, ClassSpec, Cluster, DefaultSpread, NodeSpec, Owner, PodKey, Requests, SchedulerSettings, Selector,
    Unplaced,
};
use crate::place::NodeId;

fn resources(cpu: u64) -> Resources {
    Resources { cpu: Cores::milli(cpu), memory: Bytes::new(cpu << 20) }
}

fn at(seconds: u64) -> Time {
    Time::ZERO + SimDuration::from_secs(seconds)
}

/// A cluster of node pools that the autoscaler scans every ten seconds.
struct Fixture {
    cluster: Cluster,
    autoscaler: ClusterAutoscaler,
    nodes: Vec<NodeView>,
    starting: Vec<Starting>,
    pending: Vec<Unplaced>,
    seconds: u64,
}

impl Fixture {
    /// Creates pools of 1 to 10 nodes with the given millicores per node. The first pool starts with `nodes` nodes.
    fn new(pools: &[u64], nodes: u32) -> Fixture {
        let pool = |&cpu: &u64| Pool {
            template: NodeSpec::new("", "r", "a", resources(cpu)),
            min: 1,
            max: 10,
            price: cpu as f64,
        };
        let pools: Vec<Pool> = pools.iter().map(pool).collect();
        let mut cluster = Cluster::new(DefaultSpread::System);
        let join = |index: u32| NodeView {
            node: cluster.add_node(&pools[0].template.named(&format!("node-{index}"))),
            pool: PoolId(0),
            ready: true,
            scale_down_disabled: false,
            deleting: None,
        };
        let nodes = (0..nodes).map(join).collect();
        let settings = ClusterAutoscalerSettings::default();
        settings.validate().expect("the defaults are valid");
        let filters = SchedulerSettings::default().filters;
        let autoscaler = ClusterAutoscaler::new(&settings, pools, &filters, Seed::new(3).stream("autoscaler"));
        Fixture { cluster, autoscaler, nodes, starting: Vec::new(), pending: Vec::new(), seconds: 0 }
    }

    fn class(&mut self, cpu: u64) -> ClassId {
        let labels = [("app".to_owned(), "web".to_owned())].into();
        self.cluster.add_class(ClassSpec { labels, requests: Requests::from(resources(cpu)), ..ClassSpec::default() })
    }

    fn add_pending(&mut self, class: ClassId, pods: std::ops::Range<u64>) {
        let since = at(self.seconds);
        self.pending.extend(pods.map(|pod| Unplaced { pod: PodKey(pod), class, since }));
    }

    fn scan(&mut self) -> Vec<Action> {
        let view =
            View { cluster: &self.cluster, nodes: &self.nodes, starting: &self.starting, pending: &self.pending };
        self.autoscaler.step(at(self.seconds), &view)
    }

    /// Scans until the autoscaler acts, and returns the time in seconds and the actions.
    fn scan_until(&mut self, end: u64) -> Option<(u64, Vec<Action>)> {
        while self.seconds < end {
            self.seconds += 10;
            let actions = self.scan();
            if !actions.is_empty() {
                return Some((self.seconds, actions));
            }
        }
        None
    }
}

const POOL: PoolId = PoolId(0);

#[test]
fn scale_up_adds_no_nodes_for_pods_that_fit_on_starting_nodes() {
    let mut fixture = Fixture::new(&[1_000], 0);
    let class = fixture.class(400);
    fixture.add_pending(class, 0..5);
    assert_eq!(fixture.scan(), [Action::Add { pool: POOL, count: 3 }]);
    fixture.starting = vec![Starting { pool: POOL, since: at(0) }; 3];
    assert_eq!(fixture.scan(), []);
    fixture.add_pending(class, 5..100);
    assert_eq!(fixture.scan(), [Action::Add { pool: POOL, count: 7 }], "the pool's maximum is ten nodes");
}

#[test]
fn scale_up_chooses_the_node_pool_with_the_least_waste() {
    let mut fixture = Fixture::new(&[8_000, 1_000, 500], 0);
    let class = fixture.class(900);
    fixture.add_pending(class, 0..2);
    assert_eq!(fixture.scan(), [Action::Add { pool: PoolId(1), count: 2 }]);
}

#[test]
fn a_pod_too_large_for_any_node_pool_triggers_no_scale_up() {
    let mut fixture = Fixture::new(&[1_000], 1);
    let class = fixture.class(1_001);
    fixture.add_pending(class, 0..1);
    assert_eq!(fixture.scan(), []);
}

#[test]
fn a_pool_backs_off_after_provisioning_times_out() {
    let mut fixture = Fixture::new(&[1_000], 0);
    let class = fixture.class(400);
    fixture.add_pending(class, 0..1);
    assert_eq!(fixture.scan().len(), 1);
    fixture.starting.push(Starting { pool: POOL, since: at(0) });
    assert_eq!(fixture.scan_until(2_000), Some((910, vec![Action::GiveUp { pool: POOL, count: 1 }])));
    fixture.starting.clear();
    assert_eq!(fixture.scan_until(2_000), Some((1_210, vec![Action::Add { pool: POOL, count: 1 }])));
}

#[test]
fn a_node_is_removed_after_ten_continuous_idle_minutes() {
    let mut fixture = Fixture::new(&[1_000], 2);
    let class = fixture.class(600);
    fixture.cluster.bind(PodKey(0), class, NodeId(0), at(0));
    assert_eq!(fixture.scan_until(300), None);
    // Node 1 is needed briefly, which resets its timer.
    fixture.cluster.bind(PodKey(1), class, NodeId(1), at(300));
    assert_eq!(fixture.scan_until(310), None);
    fixture.cluster.unbind(PodKey(1), NodeId(1));
    assert_eq!(fixture.scan_until(2_000), Some((930, vec![Action::Remove { node: NodeId(1) }])));
}

#[test]
fn a_node_is_drained_only_if_its_pods_fit_elsewhere_and_budgets_allow() {
    let mut fixture = Fixture::new(&[1_000], 2);
    let class = fixture.class(300);
    let budget = fixture.cluster.add_budget("default", Selector::labels([("app", "web")]));
    (0..2).for_each(|pod| fixture.cluster.bind(PodKey(pod), class, NodeId(pod as u32), at(0)));
    assert_eq!(fixture.scan_until(1_000), None, "the budget allows no eviction");
    fixture.cluster.set_allowed(budget, 1);
    let (when, actions) = fixture.scan_until(3_000).expect("a node is removed");
    // The last failed removal check was at 910 s. The node is rechecked five minutes later, and must then stay unneeded
    // for ten minutes.
    assert_eq!((when, actions), (1_820, vec![Action::Remove { node: NodeId(0) }]));

    let mut full = Fixture::new(&[1_000], 2);
    let small = full.class(300);
    let large = full.class(800);
    full.cluster.bind(PodKey(0), small, NodeId(0), at(0));
    full.cluster.bind(PodKey(1), large, NodeId(1), at(0));
    assert_eq!(full.scan_until(2_000), None, "the small pod fits nowhere else");
}

#[test]
fn bare_pods_block_scale_down_but_daemon_set_pods_do_not() {
    let mut fixture = Fixture::new(&[1_000], 3);
    for (node, owner) in [(0, Owner::Nobody), (1, Owner::DaemonSet), (2, Owner::Nobody)] {
        let requests = Requests::from(resources(100));
        let class = fixture.cluster.add_class(ClassSpec { owner, requests, ..ClassSpec::default() });
        fixture.cluster.bind(PodKey(node), class, NodeId(node as u32), at(0));
    }
    assert_eq!(fixture.scan_until(2_000), Some((620, vec![Action::Remove { node: NodeId(1) }])));
}

#[test]
fn scale_down_is_delayed_after_a_scale_up() {
    let mut fixture = Fixture::new(&[1_000], 2);
    fixture.seconds = 600;
    let class = fixture.class(900);
    fixture.add_pending(class, 0..3);
    assert_eq!(fixture.scan(), [Action::Add { pool: POOL, count: 1 }]);
    fixture.pending.clear();
    assert_eq!(fixture.scan_until(3_000), Some((1_220, vec![Action::Remove { node: NodeId(0) }])));
}

#[test]
fn empty_nodes_are_removed_together_down_to_the_pool_minimum() {
    let mut fixture = Fixture::new(&[1_000], 5);
    let (_, actions) = fixture.scan_until(2_000).expect("idle nodes are removed");
    assert_eq!(actions.len(), 4);
}

#[test]
fn autoscaling_pauses_while_half_of_the_nodes_are_unready() {
    let mut fixture = Fixture::new(&[1_000], 8);
    fixture.nodes.iter_mut().take(4).for_each(|node| node.ready = false);
    assert_eq!(fixture.scan_until(4_000), None);
    fixture.nodes[0].ready = true;
    let seconds = fixture.seconds;
    let (when, actions) = fixture.scan_until(8_000).expect("the healthy idle node is removed first");
    assert_eq!((when - seconds, actions.len()), (620, 5));
    assert!(!actions.contains(&Action::Remove { node: NodeId(1) }));
}
