# Common starter alerts: error ratio, latency and instances that are down.
groups:
  - name: ratios
    rules:
      - alert: ErrorRatio
        expr: |
          sum by (job) (rate(http_requests_total{code=~"5.."}[5m]))
            / sum by (job) (rate(http_requests_total[5m])) > 0.01
        for: 1m
        labels: { severity: page }
        annotations: { summary: '{{ $labels.job }} fails {{ $value | humanizePercentage }} of its requests' }
      - alert: SlowAnswers
        expr: |
          histogram_quantile(0.99, sum by (job, le) (rate(http_request_duration_seconds_bucket[5m]))) > 1
        for: 2m
        labels: { severity: page }
        annotations: { summary: 'one answer of {{ $labels.job }} in a hundred takes {{ $value | humanizeDuration }}' }
      - alert: InstanceDown
        expr: up == 0
        for: 2m
        labels: { severity: ticket }
        annotations: { summary: '{{ $labels.instance }} cannot be scraped' }
