# fails: remove rbac.namespaces
collect:
  cluster: production
  destinations:
    metrics: {url: "https://mimir.example/api/v1/push"}
rbac:
  namespaces: [shop]
