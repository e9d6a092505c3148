# Helm values for cluster.alloy. Applications send OTLP to the release's Service, on port 4317 or 4318.
preset: cluster

alloy:
  extraEnv:
    - {name: REMOTE_WRITE_URL, value: "https://mimir.example/api/v1/push"}
    - {name: TRACES_URL, value: "http://tempo.example:4317"}
  # With these ports, a pod that stops keeps accepting data for 5 s, until it has left the Service.
  extraPorts:
    - {name: otlp-grpc, port: 4317, targetPort: 4317}
    - {name: otlp-http, port: 4318, targetPort: 4318}
  # Open traces may take a quarter of the memory.
  resources:
    requests: {cpu: 500m, memory: 2Gi}

# The load signal ignores spans, so the pods scale on CPU.
controller:
  autoscaling:
    horizontal:
      minReplicas: 3
      maxReplicas: 12
      targetCPUUtilizationPercentage: 70
