# An external autoscaler manages the replica count.
# has: kind: StatefulSet
# lacks: replicas:
# lacks: kind: HorizontalPodAutoscaler
preset: cluster
controller:
  autoscaling:
    horizontal:
      externalHPA: true
