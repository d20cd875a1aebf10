# Deployment alerts: a release was rolled back, or releases are taking too long.
groups:
  - name: deployments
    rules:
      - alert: DeploymentFailed
        expr: sum by (service, reason) (increase(rollback_total[10m])) > 0
        labels: { severity: page }
        annotations: { summary: 'a release of {{ $labels.service }} has gone back in the last ten minutes: {{ $labels.reason }}' }
      - alert: SlowDeployments
        expr: |
          histogram_quantile(0.95, sum by (service, le) (rate(deployment_duration_seconds_bucket[1h]))) > 300
        for: 5m
        labels: { severity: ticket }
        annotations: { summary: 'one release of {{ $labels.service }} in twenty takes {{ $value | humanizeDuration }}' }
