# A single-window SLO alert: the error ratio over one hour exceeds the objective. Slow to fire and slow to resolve.
groups:
  - name: one window
    rules:
      - alert: ObjectiveMissed
        expr: |
          sum by (job) (rate(http_requests_total{code=~"5.."}[1h]))
            / sum by (job) (rate(http_requests_total[1h])) > 0.001
        for: 5m
        labels: { severity: page }
        annotations: { summary: '{{ $labels.job }} failed {{ $value | humanizePercentage }} of its requests in an hour' }
