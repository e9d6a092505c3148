# The backend is down for a minute, then returns errors, then responds slowly. All samples scraped meanwhile arrive in order.
#
#   collector loadtest --scenario deploy/loadtest/receiver-down.yaml
cluster:
  nodes: 3
targets:
  count: 60
  series: 200
  interval: 2s
steps:
  - at: 15s
    receiver: {fault: down, for: 1m}
  - at: 1m30s
    receiver: {fault: error, status: 503, for: 20s}
  - at: 2m
    receiver: {fault: slow, delay: 1s, for: 20s}
