# The preset with no overrides. The plain manifests contain the full output.
# has: kind: StatefulSet
# has: serviceName: test-collector-cluster
# has: podManagementPolicy: Parallel
# has: publishNotReadyAddresses: true
# has: secretName: test-collector-cluster-key
# has: kind: HorizontalPodAutoscaler
# has: name: test-collector-local
# has: appProtocol: "tcp"
# has: safe-to-evict-local-volumes: storage
# has: ephemeral-storage: 1Gi
# has: resource: limits.ephemeral-storage
# has: name: COLLECTOR_SERVER_HTTP_ACCESS
# has: name: COLLECTOR_CLUSTER_KEY_FILE
# has: helm.sh/resource-policy: keep
# lacks: helm.sh/hook
# lacks: replicas:
# lacks: preStop
# warns: generate a new key each time
preset: cluster
