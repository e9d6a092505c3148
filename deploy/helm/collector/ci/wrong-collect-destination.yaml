# fails: at '/collect/destinations': missing property 'logs'
collect:
  cluster: production
  destinations:
    metrics: {url: "https://mimir.example/api/v1/push"}
  features: {podLogs: true}
