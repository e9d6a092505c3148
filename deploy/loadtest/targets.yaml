# Adds and removes targets, churns their series, and adds a configuration block one node at a time. Other targets are unaffected.
#
#   collector loadtest --scenario deploy/loadtest/targets.yaml
cluster:
  nodes: 3
targets:
  count: 60
  series: 200
  interval: 2s
  churn: 10%
  shuffle: true
steps:
  - at: 15s
    targets: {add: 20}
  - at: 30s
    targets: {churn: true}
  - at: 40s
    targets: {remove: 30}
  - at: 55s
    configure:
      append: |
        prometheus.exporter.self "collector" {}
      apart: 5s
