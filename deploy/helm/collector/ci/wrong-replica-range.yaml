# fails: minReplicas is 30, but maxReplicas is 20
preset: cluster
controller:
  autoscaling:
    horizontal:
      minReplicas: 30
