# All features without teams. Components of the user are added.
# has: job_name          = "integrations/kubernetes/cadvisor"
# has: job_name        = "integrations/kubernetes/kube-state-metrics"
# has: job_name        = "integrations/node_exporter"
# has: job_name   = "integrations/kubernetes/eventhandler"
# has: scrape_interval = "30s"
# has: sampling_percentage = 2.5
# has: external_labels = {"cluster" = "eu-1", "k8s_cluster_name" = "eu-1", "region" = "eu"}
# has: headers = {"X-Scope-OrgID" = "ops"}
# has: tenant_id = "ops"
# has: otelcol.exporter.otlp "default"
# has: secretName: mimir
# has: name: METRICS_USERNAME
# has: mountPath: /etc/collector/traces-ca
# has: prometheus.scrape "own"
# has: - deployments
# has: containerPort: 4317
# has: kind: StatefulSet
# has: kind: PrometheusRule
# has: collector-teams.json:
# has: release: stack
# lacks: __tenant_id__
# lacks: enforce {
# warns: generate a new key each time
collect:
  cluster: eu-1
  scrapeInterval: 30s
  tenant: ops
  sampledPercent: 2.5
  destinations:
    metrics: {url: "https://mimir.example/api/v1/push", basicAuthSecret: mimir, caSecret: authority}
    logs: {url: "https://loki.example/loki/api/v1/push", tokenSecret: loki}
    traces: {url: "https://tempo.example:4317", protocol: grpc, tokenSecret: tempo, caSecret: authority}
  features:
    annotatedPods: true
    monitors: true
    kubelet: true
    kubeStateMetrics: true
    nodeExporter: true
    podLogs: true
    events: true
    otlp: true
    spanMetrics: true
    sampling: true
mixin: {dashboards: true, alerts: true, labels: {release: stack}}
rbac:
  rules:
    - {apiGroups: [apps], resources: [deployments], verbs: [list]}
alloy:
  configMap:
    externalLabels: {region: eu}
    content: |
      prometheus.scrape "own" {
        targets    = [{__address__ = "database:9187"}]
        forward_to = [prometheus.remote_write.default.receiver]
      }
