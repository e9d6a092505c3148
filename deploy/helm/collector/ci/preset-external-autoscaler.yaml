# An external autoscaler manages the replica count.
# has: kind: StatefulSet
# lacks: replicas:
# lacks: kind: HorizontalPodAutoscaler
# warns: generate a new key each time
preset: cluster
controller:
  autoscaling:
    horizontal:
      externalHPA: true
