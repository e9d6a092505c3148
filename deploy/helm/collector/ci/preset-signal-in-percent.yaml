# warns: signal.target: a pod is full at 1
preset: cluster
controller:
  autoscaling:
    horizontal:
      signal: {enabled: true, target: 70}
alloy:
  clustering:
    keySecret: {name: key}
