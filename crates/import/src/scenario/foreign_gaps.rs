//! Selects the annotations and unknown kinds that an audit lists as gaps. No verdict of a review depends on this.

use crate::field_accounting::Omission;
use crate::system::System;

/// The kinds of known products that only supply secrets, certificates, monitoring or permissions.
const ASIDE: &str = "SealedSecret ExternalSecret ClusterExternalSecret PushSecret SecretStore ClusterSecretStore \
    SecretProviderClass VaultStaticSecret VaultDynamicSecret VaultAuth OnePasswordItem Certificate ManagedCertificate \
    Issuer ClusterIssuer PrometheusRule AlertmanagerConfig Probe ScrapeConfig PodMonitoring ClusterPodMonitoring \
    VMServiceScrape VMPodScrape VMRule GrafanaDashboard AppProject";

impl System {
    /// Whether `omission` may bear on resilience. An unknown annotation may on a pod, a Service or a route, where it
    /// configures a sidecar or a proxy, but not on the workload itself.
    pub fn bears_on_resilience(&self, omission: &Omission) -> bool {
        let is_of_workload = self.workload(&omission.name).is_some_and(|workload| workload.kind == omission.kind);
        let is_aside = is_of_workload && omission.field.starts_with("metadata.annotations")
            || ASIDE.split_whitespace().any(|kind| kind == omission.kind);
        omission.affects_traffic && (omission.reason.is_some() || !is_aside)
    }
}
