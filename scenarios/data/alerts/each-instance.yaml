# An Alertmanager configuration without grouping: every alert is sent as a separate notification.
route: { receiver: on-call, group_by: ['...'], group_wait: 30s }
receivers: [{ name: on-call, pagerduty_configs: [{}] }]
