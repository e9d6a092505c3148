# Kills a node, adds a replacement, then kills another node. A killed node's targets miss slots until its peers detect the
# failure, and no slot is scraped twice. `detection` is the time limit for detecting it.
#
#   collector loadtest --scenario deploy/loadtest/kill.yaml --interval 1s
cluster:
  nodes: 4
targets:
  count: 60
  series: 200
  interval: 2s
detection: 5s
steps:
  - at: 15s
    kill: any
  - at: 35s
    join: 1
  - at: 50s
    kill: oldest
