# has: memory: 512Mi
# warns: generate a new key each time
preset: cluster
alloy:
  resources:
    requests:
      cpu: 1
      memory: 256Mi
