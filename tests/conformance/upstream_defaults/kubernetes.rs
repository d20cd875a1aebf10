//! Defaults of pods, nodes and the kubelet, under their Kubernetes names.

use models::cluster::{EVICTION_MONITORING_PERIOD, EVICTION_PRESSURE_TRANSITION_PERIOD};
use models::node::lifecycle::{LEASE_RENEW_INTERVAL, LifecycleSettings, UNHEALTHY_NODES_TOLERATED};
use models::pod::backoff::CrashLoopSettings;
use models::pod::probe::ProbeSettings;
use models::pod::termination::{GRACE_PERIOD_MIN, Termination};
use models::schedule::NodeSpec;
use sim_core::SimDuration;

use super::{Constant, number, span};

// The following constants are not modelled. The models treat these steps as instantaneous.

/// The burst size of the node eviction rate limiter (`EvictionRateLimiterBurst`).
const EVICTION_BURST: u32 = 1;
/// How long a kubelet's lease is valid (`nodeLeaseDurationSeconds`).
const LEASE_DURATION: SimDuration = SimDuration::from_secs(40);
/// How often the kubelet checks whether its node's status has changed (`nodeStatusUpdateFrequency`).
const STATUS_UPDATE_FREQUENCY: SimDuration = SimDuration::from_secs(10);
/// How often the kubelet posts an unchanged status (`nodeStatusReportFrequency`).
const STATUS_REPORT_FREQUENCY: SimDuration = SimDuration::from_secs(300);
/// The number of immediate retries if the status cannot be posted (`nodeStatusUpdateRetry`).
const STATUS_UPDATE_RETRIES: u32 = 5;
/// How often the kubelet syncs each pod when there are no events (`syncFrequency`).
const SYNC_FREQUENCY: SimDuration = SimDuration::from_secs(60);
/// The kubelet's backoff after a pod sync error (`backOffPeriod`).
const SYNC_BACKOFF: SimDuration = SimDuration::from_secs(10);
/// How often the kubelet cleans up after deleted pods (`housekeepingPeriod`).
const HOUSEKEEPING_PERIOD: SimDuration = SimDuration::from_secs(2);
/// How often the kubelet relists the state of its containers (`genericPlegRelistPeriod`).
const RELIST_PERIOD: SimDuration = SimDuration::from_secs(1);
/// The first wait before an image is pulled again (`imageBackOffPeriod`).
const IMAGE_BACKOFF_INITIAL: SimDuration = SimDuration::from_secs(10);
/// The maximum image pull backoff (`MaxImageBackOff`).
const IMAGE_BACKOFF_MAX: SimDuration = SimDuration::from_secs(300);
/// The initial crash loop backoff with `ReduceDefaultCrashLoopBackOffDecay` enabled.
const REDUCED_BACKOFF_INITIAL: SimDuration = SimDuration::from_secs(1);
/// The maximum crash loop backoff with `ReduceDefaultCrashLoopBackOffDecay` enabled.
const REDUCED_BACKOFF_MAX: SimDuration = SimDuration::from_secs(60);

pub(super) fn table() -> Vec<Constant> {
    let node = LifecycleSettings::default();
    let probe = ProbeSettings::default();
    let crash_loop = CrashLoopSettings::default();
    vec![
        span(&["node.monitorGracePeriod", "node.nodeMonitorGracePeriod"], node.monitor_grace_period),
        span(&["node.startupGracePeriod", "node.nodeStartupGracePeriod"], node.startup_grace_period),
        number(
            &["node.evictionRate", "node.nodeEvictionRate", "node.evictionLimiterQPS"],
            node.eviction_rate.as_per_second(),
        ),
        number(
            &["node.secondaryEvictionRate", "node.secondaryNodeEvictionRate"],
            node.secondary_eviction_rate.as_per_second(),
        ),
        number(&["node.evictionBurst", "node.evictionRateLimiterBurst"], EVICTION_BURST),
        number(&["node.unhealthyZoneThreshold"], node.unhealthy_zone_threshold.fraction()),
        number(
            &[
                "node.largeClusterThreshold",
                "node.largeClusterSizeThreshold",
                "node.largeClusterSize",
                "node.largeCluster",
                "node.largeZoneThreshold",
            ],
            node.large_cluster_threshold,
        ),
        number(&["node.unhealthyNodesTolerated", "node.unhealthyZoneMinNodes"], UNHEALTHY_NODES_TOLERATED),
        span(&["node.monitorPeriod", "node.nodeMonitorPeriod"], node.monitor_period),
        span(&["kubelet.nodeLeaseDuration", "kubelet.leaseDuration", "node.leaseDuration"], LEASE_DURATION),
        number(
            &["kubelet.nodeLeaseRenewFraction", "kubelet.leaseRenewFraction", "node.leaseRenewFraction"],
            LEASE_RENEW_INTERVAL.as_secs_f64() / LEASE_DURATION.as_secs_f64(),
        ),
        span(
            &["kubelet.nodeLeaseRenewInterval", "kubelet.leaseRenewInterval", "node.leaseRenewInterval"],
            LEASE_RENEW_INTERVAL,
        ),
        span(&["kubelet.nodeStatusUpdateFrequency", "kubelet.statusUpdateFrequency"], STATUS_UPDATE_FREQUENCY),
        span(&["kubelet.nodeStatusReportFrequency", "kubelet.statusReportFrequency"], STATUS_REPORT_FREQUENCY),
        number(&["kubelet.nodeStatusUpdateRetry"], STATUS_UPDATE_RETRIES),
        span(&["kubelet.syncFrequency"], SYNC_FREQUENCY),
        span(&["kubelet.backOffPeriod", "kubelet.syncBackOffPeriod", "kubelet.podSyncBackOff"], SYNC_BACKOFF),
        span(&["kubelet.housekeepingPeriod", "kubelet.podHousekeepingPeriod"], HOUSEKEEPING_PERIOD),
        span(
            &[
                "kubelet.plegRelistPeriod",
                "kubelet.genericPlegRelistPeriod",
                "kubelet.plegPeriod",
                "kubelet.relistPeriod",
            ],
            RELIST_PERIOD,
        ),
        span(&["kubelet.evictionMonitoringPeriod"], EVICTION_MONITORING_PERIOD),
        span(&["kubelet.evictionPressureTransitionPeriod"], EVICTION_PRESSURE_TRANSITION_PERIOD),
        number(&["kubelet.maxPods", "node.maxPods"], NodeSpec::default().pods),
        span(
            &[
                "kubelet.imageBackOff.initial",
                "kubelet.imageBackOffPeriod",
                "kubelet.imageBackOff.base",
                "kubelet.imageBackOff.min",
            ],
            IMAGE_BACKOFF_INITIAL,
        ),
        span(&["kubelet.imageBackOff.max"], IMAGE_BACKOFF_MAX),
        span(
            &[
                "kubelet.containerBackOff.initial",
                "kubelet.containerBackOff.base",
                "kubelet.containerBackOff.min",
                "kubelet.containerBackOff.start",
                "kubelet.containerBackOff.period",
                "kubelet.crashLoopBackOff.initial",
                "pod.crashLoopBackOff.initial",
            ],
            crash_loop.initial,
        ),
        span(
            &[
                "kubelet.containerBackOff.max",
                "kubelet.crashLoopBackOff.max",
                "kubelet.crashLoopBackOff.maxContainerRestartPeriod",
                "pod.crashLoopBackOff.max",
            ],
            crash_loop.max,
        ),
        span(
            &[
                "kubelet.containerBackOff.reset",
                "kubelet.containerBackOff.resetAfter",
                "kubelet.containerBackOff.expiry",
            ],
            crash_loop.stable,
        ),
        span(
            &["kubelet.containerBackOff.reducedInitial", "kubelet.reducedContainerBackOffPeriod"],
            REDUCED_BACKOFF_INITIAL,
        ),
        span(&["kubelet.containerBackOff.reducedMax"], REDUCED_BACKOFF_MAX),
        span(&["probe.initialDelay"], probe.initial_delay),
        span(&["probe.timeout"], probe.timeout),
        span(&["probe.period"], probe.period),
        number(&["probe.successThreshold"], probe.success_threshold),
        number(&["probe.failureThreshold"], probe.failure_threshold),
        span(&["pod.terminationGracePeriod", "pod.gracePeriod"], Termination::default().grace_period),
        span(
            &[
                "pod.minimumGracePeriod",
                "pod.minimumGracePeriodInSeconds",
                "pod.gracePeriod.min",
                "pod.terminationGracePeriod.min",
                "pod.preStopExtension",
                "pod.preStopExtraGracePeriod",
                "kubelet.minimumGracePeriod",
                "kubelet.minimumGracePeriodInSeconds",
            ],
            GRACE_PERIOD_MIN,
        ),
        span(
            &[
                "pod.tolerationSeconds",
                "pod.notReadyTolerationSeconds",
                "pod.unreachableTolerationSeconds",
                "node.tolerationSeconds",
                "node.notReadyTolerationSeconds",
                "node.unreachableTolerationSeconds",
                "node.podEvictionTimeout",
            ],
            node.toleration,
        ),
    ]
}
