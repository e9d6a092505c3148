# fails: 'serie' not allowed
collect:
  cluster: production
  destinations:
    metrics: {url: "https://mimir.example/api/v1/push"}
  teams: {enabled: true, overrides: {shop: {serie: 1}}}
