# Unresponsive nodes. One node is paused for less than the failure detection timeout, then one for longer. Finally, one is
# partitioned from its peers but can still reach the targets and the backend. Duplicates are unavoidable in that case,
# because both sides scrape (docs/concepts/cluster.md#failures).
#
#   collector loadtest --scenario deploy/loadtest/silence.yaml
cluster:
  nodes: 4
targets:
  count: 60
  series: 200
  interval: 1s
steps:
  - at: 15s
    pause: {node: any, for: 3s}
  - at: 40s
    pause: {node: any, for: 20s}
  - at: 1m30s
    cut: {node: newest, for: 20s}
