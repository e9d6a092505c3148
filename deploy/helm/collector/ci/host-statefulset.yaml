# Two pods of a StatefulSet can run on one node.
# has: path: "/data/monitoring/test-collector"
# has: subPathExpr: $(HOSTNAME)
alloy:
  hostStoragePath: /data/
  mounts: {dockercontainers: true}
controller: {type: statefulset}
