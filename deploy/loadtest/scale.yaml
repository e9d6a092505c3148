# Simulates an autoscaler going from three nodes to nine and back. Six nodes join at once, then leave one at a time.
# Planned changes cause no gaps, duplicates or rejected samples.
#
#   collector loadtest --scenario deploy/loadtest/scale.yaml --targets 200 --interval 5s
cluster:
  nodes: 3
targets:
  count: 90
  series: 200
  interval: 2s
steps:
  - at: 15s
    join: 6
  - at: 40s
    leave: {node: newest, count: 6, apart: 3s}
