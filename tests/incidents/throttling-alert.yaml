groups:
  - name: cpu
    rules:
      - alert: CPUThrottlingHigh
        expr: >
          increase(container_cpu_cfs_throttled_periods_total[1m]) / increase(container_cpu_cfs_periods_total[1m]) > 0.25
