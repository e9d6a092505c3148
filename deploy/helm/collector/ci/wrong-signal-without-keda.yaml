# A kind among the API versions means that Helm is connected to a cluster. This one has no KEDA.
# helm: --api-versions apps/v1/StatefulSet
# fails: install KEDA
preset: cluster
controller:
  autoscaling:
    horizontal:
      signal:
        enabled: true
