//! Validates node pools and pod placement constraints, and checks that every pod fits on some node.

use models::cluster::UNREACHABLE_TAINT;
use models::schedule::Labels;
use sim_core::{Bytes, Cores};

use super::Check;
use crate::schema::{Neighbour, NodePool, Pod, PoolScale, Reserved, Service, Spread};
use crate::text::{Code, key};

// Generous upper limits, meant only to catch mistyped values.
const NODES_MAX: u32 = 100_000;
const POOLS_MAX: usize = 1_000;
const CPU_MAX: Cores = Cores::milli(100_000_000);
const MEMORY_MAX: Bytes = Bytes::new(1 << 47);
/// The maximum weight of a scheduling preference, as in Kubernetes.
const WEIGHT_MAX: i64 = 100;

/// The maximum price per node-hour. It guards against typos.
const PRICE_MAX: f64 = 1e9;

impl Check<'_> {
    pub(super) fn nodes(&mut self) {
        let pools = &self.scenario.nodes;
        self.at_most("nodes", "node pools", pools.len(), POOLS_MAX);
        for (name, pool) in pools {
            self.pool(&format!("nodes.{}", key(name)), pool);
        }
        let count = self.scenario.nodes_max();
        if !pools.is_empty() && count == 0 {
            self.invalid("nodes", "at least one pool must have a node");
        }
        if count > NODES_MAX {
            self.invalid("nodes", format!("too many nodes: the limit is {NODES_MAX}, found {count}"));
        }
    }

    fn pool(&mut self, path: &str, pool: &NodePool) {
        if pool.cpu == Cores::default() {
            self.invalid(&format!("{path}.cpu"), "`cpu` must be greater than 0");
        }
        if pool.memory.count() == 0 {
            self.invalid(&format!("{path}.memory"), "`memory` must be at least 1B");
        }
        self.machine(path, pool.cpu, pool.memory);
        if pool.pods == 0 {
            self.invalid(&format!("{path}.pods"), "`pods` must be at least 1");
        }
        for (index, region) in pool.regions.iter().enumerate() {
            self.region(&format!("{path}.regions[{index}]"), region);
        }
        self.pool_zones(path, pool);
        self.reserved_label(&format!("{path}.labels"), &pool.labels, "pool", "the pool name");
        for (index, _) in pool.taints.iter().enumerate().filter(|(_, taint)| taint.key.is_empty()) {
            self.invalid(&format!("{path}.taints[{index}].key"), "a taint's `key` must not be empty");
        }
        self.price(&format!("{path}.price"), pool.price);
        if let Some(Reserved { count, price }) = pool.reserved {
            self.price(&format!("{path}.reserved.price"), price);
            if count == 0 {
                self.invalid(
                    &format!("{path}.reserved.count"),
                    "`count` must be at least 1; omit `reserved` to reserve no nodes",
                );
            }
            if let Some(capacity) = pool.capacity.filter(|capacity| *capacity < count) {
                let message =
                    format!("the reserved `count` must be at most the pool's `capacity` ({capacity}), found {count}");
                self.invalid(&format!("{path}.reserved.count"), message);
            }
        }
        self.capacity_of(path, pool);
        if let Some(PoolScale { min, max }) = pool.scale {
            if min > max {
                self.invalid(
                    &format!("{path}.scale.max"),
                    format!("`max` must be at least `min` ({min}), found {max}"),
                );
            } else if !(min..=max).contains(&pool.count) {
                let message =
                    format!("`count` must be within the pool's `scale` range, {min} to {max}, found {}", pool.count);
                self.invalid(&format!("{path}.count"), message);
            }
        }
        self.distribution(&format!("{path}.provision"), &pool.provision);
        if let Some(spot) = &pool.spot {
            self.distribution(&format!("{path}.spot.lifetime"), &spot.lifetime);
        }
    }

    fn pool_zones(&mut self, path: &str, pool: &NodePool) {
        let own =
            self.scenario.regions.iter().filter(|(name, _)| pool.regions.is_empty() || pool.regions.contains(name));
        let fewest = own.map(|(_, region)| u32::from(region.zones)).min().unwrap_or(0);
        if let Some(zone) = pool.zones.iter().find(|zone| u32::from(**zone) >= fewest) {
            let message = format!("zone {zone} does not exist in every region of the pool");
            let help = "declare the zones in `regions`; they are numbered from 0";
            self.advise(Code::InvalidValue, format!("{path}.zones"), message, help);
        }
    }

    fn price(&mut self, path: &str, price: f64) {
        if !(0.0..=PRICE_MAX).contains(&price) {
            self.invalid(path, format!("the price per node-hour must be between 0 and {PRICE_MAX}, found {price}"));
        }
    }

    /// Checks a pool's `capacity`, the most nodes that the cloud provider can supply. It must be at least `count`, and
    /// is allowed only if the pool autoscales.
    fn capacity_of(&mut self, path: &str, pool: &NodePool) {
        let Some(capacity) = pool.capacity else { return };
        let path = format!("{path}.capacity");
        if capacity < pool.count {
            self.invalid(
                &path,
                format!("`capacity` must be at least the pool's `count` ({}), found {capacity}", pool.count),
            );
        } else if pool.scale.is_none() {
            let message = "`capacity` has no effect on a pool that does not autoscale";
            self.advise(Code::InvalidValue, path, message, "enable autoscaling, for example `scale: (max: 20)`");
        }
    }

    /// Checks that amounts of CPU and memory are plausible for one machine.
    pub(super) fn machine(&mut self, path: &str, cpu: Cores, memory: Bytes) {
        if cpu > CPU_MAX {
            self.invalid(&format!("{path}.cpu"), format!("`cpu` must be at most {CPU_MAX} cores, found {cpu}"));
        }
        self.memory(&format!("{path}.memory"), memory);
    }

    pub(super) fn memory(&mut self, path: &str, memory: Bytes) {
        if memory > MEMORY_MAX {
            self.invalid(path, format!("memory must be at most {MEMORY_MAX}, found {memory}"));
        }
    }

    /// Validates a pod's labels, node affinity, pod affinity and topology spread constraints.
    pub(super) fn placement(&mut self, path: &str, service: &Service) {
        let Pod { labels, nodes, spread, near, apart, tolerations, .. } = &service.pod;
        let path = format!("{path}.pod");
        // A dedicated node can be lost too.
        let has_constraints = !(spread.is_empty() && near.is_empty() && apart.is_empty())
            || tolerations.iter().any(|own| own.key != UNREACHABLE_TAINT)
            || *nodes != Default::default();
        if has_constraints && self.scenario.nodes.is_empty() {
            self.invalid(
                &path,
                "placement constraints require `nodes`; without node pools, each pod has its own machine",
            );
        }
        self.reserved_label(&format!("{path}.labels"), labels, "app", "the service name");
        self.reserved_label(&format!("{path}.labels"), labels, "group", "the group index");
        for (index, (weight, _)) in nodes.preferred.iter().enumerate() {
            self.preference_weight(&format!("{path}.nodes.preferred[{index}][0]"), *weight);
        }
        for (index, Spread { max_skew, .. }) in spread.iter().enumerate() {
            if *max_skew == 0 {
                let at = format!("{path}.spread[{index}].max_skew");
                self.invalid(&at, "`max_skew` must be at least 1");
            }
        }
        for (field, neighbours) in [("near", near), ("apart", apart)] {
            for (index, Neighbour { labels, weight, .. }) in neighbours.iter().enumerate() {
                let at = format!("{path}.{field}[{index}]");
                if labels.is_empty() {
                    self.invalid(
                        &format!("{at}.labels"),
                        "`labels` must select pods, for example { \"app\": \"shop\" }",
                    );
                }
                if let Some(weight) = weight {
                    self.preference_weight(&format!("{at}.weight"), *weight);
                }
            }
        }
    }

    fn preference_weight(&mut self, path: &str, weight: i64) {
        if !(1..=WEIGHT_MAX).contains(&weight) {
            self.invalid(path, format!("the weight must be between 1 and {WEIGHT_MAX}, found {weight}"));
        }
    }

    /// Rejects a label that the simulator sets automatically.
    fn reserved_label(&mut self, path: &str, labels: &Labels, name: &str, what: &str) {
        if labels.contains_key(name) {
            self.invalid(
                &format!("{path}.{}", key(name)),
                format!("label `{name}` is reserved for {what}; use another key"),
            );
        }
    }

    /// Checks that the service's pods fit on some node in their regions. Otherwise they would stay pending for ever.
    pub(super) fn fits_some_node(&mut self, name: &str, service: &Service) {
        let path = &format!("services.{}.pod", key(name));
        let nodes = &self.scenario.nodes;
        // Pods that are listed without a node are pending in the real cluster too.
        if nodes.is_empty() || !service.initial_pods().is_empty() {
            return;
        }
        let filled = service.filled_pod();
        let cpu = filled.effective_cpu().unwrap_or_default();
        let memory = filled.effective_memory().unwrap_or_default();
        let released = self.scenario.releases.iter().filter(|release| release.service == name);
        let versions = released.map(|release| Some(&release.version)).chain([None]);
        let gpus = versions.map(|version| self.scenario.gpus_of(name, version)).max().unwrap_or(0);
        if gpus > 0 && nodes.values().all(|pool| pool.gpus == 0) {
            let message = "the service's models require GPUs, but no node has any";
            let help = "set the number of GPUs per node: `nodes: { \"gpus\": (count: 4, gpus: 1, …) }`";
            return self.advise(Code::InvalidValue, path.trim_end_matches(".pod"), message, help);
        }
        let has_room = |pool: &&NodePool| cpu <= pool.cpu && memory <= pool.memory && gpus <= pool.gpus;
        if !nodes.values().any(|pool| has_room(&pool)) {
            let of_gpus = |gpus: u32| match gpus {
                0 => String::new(),
                1 => ", 1 GPU".to_owned(),
                gpus => format!(", {gpus} GPUs"),
            };
            let pools = nodes.iter().map(|(name, pool)| {
                format!("pool {name:?} has CPU {}, memory {}{}", pool.cpu, pool.memory, of_gpus(pool.gpus))
            });
            let message =
                format!("no node is large enough for a pod that requests CPU {cpu}, memory {memory}{}", of_gpus(gpus));
            let help = pools.collect::<Vec<_>>().join("; ");
            return self.advise(Code::InvalidValue, path, message, help);
        }
        for group in service.all_groups() {
            let regions = service.regions_of(&group);
            let is_in =
                |pool: &&NodePool| pool.regions.is_empty() || pool.regions.iter().any(|at| regions.contains(at));
            if !regions.is_empty() && !nodes.values().filter(has_room).any(|pool| is_in(&pool)) {
                let message = format!("no node in {} is large enough for the service's pods", regions.join(" or "));
                return self.invalid(path.trim_end_matches(".pod"), message);
            }
        }
    }
}
