# With no values set, the chart uses Alloy's defaults.
# has: kind: DaemonSet
# has: image: "collector:2.1.0"
# has: --storage.path=/tmp/alloy
# has: mountPath: "/tmp/alloy"
# has: safe-to-evict-local-volumes: collector-storage
# has: minReadySeconds: 10
# has: initialDelaySeconds: 10
# has: runAsUser: 0
# has: - secrets
# has: - nodes/metrics
# has: - /metrics/slis
# has: - jobs
# lacks: COLLECTOR_SERVER_HTTP_ACCESS
# lacks: --cluster
# lacks: replicas:
# lacks: kind: StatefulSet
# lacks: -cluster
# lacks: appProtocol
# lacks: helm.sh/hook
# lacks: reloader
# lacks: kind: HorizontalPodAutoscaler
# lacks: kind: PodDisruptionBudget
{}
