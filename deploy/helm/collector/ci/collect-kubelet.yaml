# The permissions cover only the selected features.
# has: - nodes/metrics
# lacks: - pods
# lacks: - secrets
# lacks: - events
# lacks: nonResourceURLs
# lacks: containerPort: 4317
# warns: generate a new key each time
collect:
  cluster: production
  destinations:
    metrics: {url: "https://mimir.example/api/v1/push"}
  features: {kubelet: true, podLogs: false}
