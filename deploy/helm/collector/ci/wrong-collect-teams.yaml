# fails: at '/collect/teams': missing property 'enabled'
collect:
  cluster: production
  destinations:
    metrics: {url: "https://mimir.example/api/v1/push"}
  teams: {label: team}
