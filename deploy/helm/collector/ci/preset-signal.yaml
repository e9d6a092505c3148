# KEDA polls the cluster's load.
# has: kind: ScaledObject
# has: url: "http://test-collector.monitoring.svc:12345/ui/api/v1/cluster/scale?target=0.6"
# has: targetValue: "0.6"
# has: stabilizationWindowSeconds: 900
# has: maxReplicaCount: 50
# lacks: kind: HorizontalPodAutoscaler
# lacks: replicas:
# warns: generate a new key each time
preset: cluster
alloy:
  uiPathPrefix: /ui
controller:
  autoscaling:
    horizontal:
      maxReplicas: 50
      signal:
        enabled: true
        target: 0.6
