# Horizontal and vertical autoscalers, configured as in Alloy's chart.
# helm: --api-versions autoscaling.k8s.io/v1
# has: averageUtilization: 60
# has: averageUtilization: 80
# has: selectPolicy: Min
# has: kind: VerticalPodAutoscaler
# has: containerName: collector
# has: maxReplicas: 5
# has: minAvailable: 1
# lacks: containerName: alloy
# lacks: replicas:
controller:
  type: deployment
  podDisruptionBudget:
    enabled: true
    minAvailable: 1
  autoscaling:
    horizontal:
      enabled: true
      targetCPUUtilizationPercentage: 60
      scaleDown:
        policies:
          - type: Pods
            value: 1
            periodSeconds: 60
        selectPolicy: Min
    vertical:
      enabled: true
      resourcePolicy:
        containerPolicies:
          - containerName: alloy
            maxAllowed:
              cpu: 500m
      updatePolicy:
        updateMode: "Off"
alloy:
  resources:
    requests:
      cpu: 100m
      memory: 100Mi
