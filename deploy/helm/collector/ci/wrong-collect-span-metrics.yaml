# fails: at '/collect/features': missing property 'otlp'
collect:
  cluster: production
  destinations:
    metrics: {url: "https://mimir.example/api/v1/push"}
  features: {spanMetrics: true}
