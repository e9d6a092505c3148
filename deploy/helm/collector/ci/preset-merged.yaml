# One key keeps its neighbors, false wins, and null removes a key.
# has: fsGroup: 2000
# has: runAsNonRoot: true
# has: runAsUser: 473
# has: type: RuntimeDefault
# has: readOnlyRootFilesystem: false
# has: - ALL
# has: cpu: 100m
# has: memory: 256Mi
# has: tcpSocket:
# lacks: 512Mi
# lacks: runAsGroup
# warns: generate a new key each time
preset: cluster
global:
  podSecurityContext:
    fsGroup: 2000
    runAsGroup: null
alloy:
  securityContext:
    readOnlyRootFilesystem: false
  livenessProbe:
    periodSeconds: 30
  resources:
    limits:
      memory: 256Mi
