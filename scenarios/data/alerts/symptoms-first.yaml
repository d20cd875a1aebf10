# An Alertmanager configuration that pages on symptoms only. Pages go to on-call and the rest become tickets. While a
# page is firing, tickets for the same job (such as single instances that are down) are inhibited.
route:
  receiver: tickets
  group_by: [alertname, job]
  routes: [{ matchers: [severity="page"], receiver: on-call }]
inhibit_rules: [{ source_matchers: [severity="page"], target_matchers: [severity="ticket"], equal: [job] }]
receivers: [{ name: on-call, pagerduty_configs: [{}] }, { name: tickets }]
