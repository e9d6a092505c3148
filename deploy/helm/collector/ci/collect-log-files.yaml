# A DaemonSet reads the files of its node as root, and keeps its positions there.
# has: loki.source.file "pod_logs"
# has: spec.nodeName=
# has: path: /var/log
# has: runAsUser: 0
# has: readOnlyRootFilesystem: true
# has: path: "/var/lib/collector-pods/monitoring/test-collector"
# lacks: runAsNonRoot
# lacks: pods/log
# lacks: emptyDir
# lacks: prometheus.
# warns: generate a new key each time
collect:
  cluster: production
  destinations:
    logs: {url: "https://loki.example/loki/api/v1/push"}
  features: {podLogs: true, otlp: true}
controller:
  type: daemonset
