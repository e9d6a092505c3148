# fails: 'podlogs' not allowed
collect:
  cluster: production
  destinations:
    metrics: {url: "https://mimir.example/api/v1/push"}
  features: {podlogs: true}
