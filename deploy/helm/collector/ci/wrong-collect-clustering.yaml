# fails: every pod would collect everything
collect:
  cluster: production
  destinations:
    metrics: {url: "https://mimir.example/api/v1/push"}
alloy:
  clustering: {enabled: false}
