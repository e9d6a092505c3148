# A metrics adapter exposes the sum of collector_scale_load_ratio to the HorizontalPodAutoscaler.
# has: kind: HorizontalPodAutoscaler
# has: averageValue: 700m
# lacks: type: Resource
# warns: generate a new key each time
preset: cluster
alloy:
  resources:
    limits:
      memory: 1Gi
controller:
  autoscaling:
    horizontal:
      metrics:
        - type: External
          external:
            metric:
              name: collector_scale_load_ratio
            target:
              type: AverageValue
              averageValue: 700m
