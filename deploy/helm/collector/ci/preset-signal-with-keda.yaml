# A cluster with KEDA installed.
# helm: --api-versions apps/v1/StatefulSet --api-versions keda.sh/v1alpha1
# has: kind: ScaledObject
# warns: generate a new key each time
preset: cluster
controller:
  autoscaling:
    horizontal:
      signal:
        enabled: true
