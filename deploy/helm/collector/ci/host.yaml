# Host access. The container runs as root even when other security context fields are set.
# has: privileged: true
# has: runAsUser: 0
# has: path: /var/log
# has: mountPath: /var/lib/docker/containers
# has: hostPID: true
# has: priorityClassName: "high"
# has: type: OnDelete
# has: path: "/var/lib/collector-pods/monitoring/test-collector"
# has: mountPath: "/tmp/alloy"
# lacks: COLLECTOR_STORAGE_LIMIT
alloy:
  securityContext:
    privileged: true
  mounts:
    varlog: true
    dockercontainers: true
controller:
  hostPID: true
  priorityClassName: high
  updateStrategy:
    type: OnDelete
  nodeSelector:
    kubernetes.io/os: linux
  tolerations:
    - operator: Exists
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
          - matchExpressions:
              - key: role
                operator: In
                values: [node]
