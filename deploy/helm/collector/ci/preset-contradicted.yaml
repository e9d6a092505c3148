# The preset omits the keys that contradict these values.
# has: runAsUser: 0
# lacks: runAsNonRoot
# lacks: allowPrivilegeEscalation
# lacks: - ALL
# lacks: tcpSocket
# lacks: sleep:
# lacks: 100m
# warns: alloy.resources.limits: there is no memory limit
# warns: generate a new key each time
preset: cluster
alloy:
  securityContext:
    runAsUser: 0
  livenessProbe:
    httpGet: {path: /-/ready, port: 12345}
  lifecycle:
    preStop:
      httpGet: {path: /-/ready, port: 12345}
  extraPorts:
    - {name: push, port: 9999, targetPort: 9999}
  resources:
    limits:
      cpu: 200m
