# Explicit values override the preset.
# has: kind: Deployment
# has: minAvailable: 50%
# has: emptyDir
# has: runAsUser: 1000
# has: storage.path=/data
# lacks: maxUnavailable
# lacks: runAsUser: 473
# lacks: serviceName
# lacks: terminationGracePeriodSeconds: 60
# warns: controller.volumeClaimTemplates: a deployment has no volume claims
# warns: generate a new key each time
preset: cluster
global:
  podSecurityContext:
    runAsUser: 1000
controller:
  type: deployment
  terminationGracePeriodSeconds: 40
  podDisruptionBudget:
    minAvailable: 50%
  # Ignored, because only StatefulSets have volume claim templates.
  volumeClaimTemplates:
    - metadata:
        name: data
alloy:
  storagePath: /data
