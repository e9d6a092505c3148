# fails: alloy.resources.requests.cpu is missing; set it
preset: cluster
alloy:
  resources:
    requests: {}
    limits:
      memory: 1Gi
