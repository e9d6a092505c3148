# Teams by a label of namespaces.
# has: label = "example.com/team"
# has: max_series = 5000000
# has: overrides  = {"ads" = 0, "rest" = 50000000}
# has: overrides     = {"rest" = 10000000, "shop" = 3000000}
# has: unmatched_labels       = {__tenant_id__ = "rest"}
# has: min_scrape_interval        = "15s"
# has: regex         = "(1|2|3|4|5|6|7|8|9|10|11|12|13|14)s"
# has: sample_limit               = 2000000
# has: label_name_length_limit    = 100
# has: body_size_limit            = "10MiB"
# has: names = ["monitoring","kube-system"]
# has: delete_key(attributes, "k8s.namespace.name")
# has: from = "connection"
# lacks: X-Scope-OrgID
# warns: generate a new key each time
collect:
  cluster: production
  tenant: rest
  destinations:
    metrics: {url: "https://mimir.example/api/v1/push"}
    logs: {url: "https://loki.example/loki/api/v1/push"}
    traces: {url: "https://tempo.example:4318", basicAuthSecret: tempo}
  features:
    annotatedPods: true
    monitors: true
    kubeStateMetrics: true
    podLogs: true
    otlp: true
    spanMetrics: true
  teams:
    enabled: true
    label: example.com/team
    minScrapeInterval: 15s
    monitorLimits: {sample: 2000000, labelNameLength: 100, bodySize: 10MiB}
    budgets: {series: 5000000}
    overrides:
      ads: {series: 0}
      shop: {logBytesPerSecond: 3000000}
