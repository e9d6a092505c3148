# has: memory: 512Mi
preset: cluster
alloy:
  resources:
    requests:
      cpu: 1
      memory: 256Mi
