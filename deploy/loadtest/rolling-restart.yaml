# Simulates a rolling update. Each node restarts once the previous one is ready again.
#
#   collector loadtest --scenario deploy/loadtest/rolling-restart.yaml
cluster:
  nodes: 3
targets:
  count: 60
  series: 200
  interval: 2s
steps:
  - at: 15s
    restart: {apart: 5s}
for: 1m
