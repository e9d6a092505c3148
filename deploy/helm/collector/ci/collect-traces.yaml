# OTLP accepts only the signals that have a destination. The default tenant is not a valid name of a team.
# has: default_value = "_platform"
# has: default    = "_platform"
# lacks: "platform"
# has: metrics = []
# has: logs    = []
# has: name: "grpc"
# lacks: otlp-grpc
# warns: generate a new key each time
collect:
  cluster: production
  destinations:
    traces: {url: "https://tempo.example:4318"}
  features: {otlp: true}
  teams: {enabled: true}
alloy:
  extraPorts:
    - {name: grpc, port: 4317, targetPort: 4317}
