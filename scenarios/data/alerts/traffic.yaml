# An alert on missing traffic, which error ratios cannot detect.
groups:
  - name: traffic
    rules:
      - alert: TrafficMissing
        expr: |
          sum by (job) (rate(http_requests_total[2m]))
            < 0.5 * sum by (job) (rate(http_requests_total[2m] offset 10m))
        for: 1m
        labels: { severity: page }
        annotations: { summary: '{{ $labels.job }} has less than half of the requests that it had ten minutes ago' }
