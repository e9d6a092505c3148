# All the options that expose the pods on the network.
# has: nodePort: 31128
# has: nodePort: 31129
# has: externalTrafficPolicy: Local
# has: appProtocol: "h2c"
# has: hostPort: 4317
# has: host: "traces.test.example"
# has: number: 4317
# has: ingressClassName: "nginx"
# has: kind: ServiceMonitor
# has: scheme: https
# has: scheme: HTTPS
# has: interval: "15s"
# has: kind: NetworkPolicy
alloy:
  listenScheme: HTTPS
  extraArgs: [--cluster.enable-tls]
  extraPorts:
    - name: otlp
      port: 4317
      targetPort: 4317
      hostPort: 4317
      nodePort: 31129
      appProtocol: h2c
service:
  type: NodePort
  externalTrafficPolicy: Local
  annotations:
    team: observability
ingress:
  enabled: true
  ingressClassName: nginx
  faroPort: 4317
  hosts: ["traces.{{ .Release.Name }}.example"]
  annotations:
    release: "{{ .Release.Name }}"
  tls:
    - secretName: traces-tls
serviceMonitor:
  enabled: true
  interval: 15s
  additionalLabels:
    prometheus: main
  tlsConfig:
    insecureSkipVerify: true
  metricRelabelings:
    - action: drop
      sourceLabels: [__name__]
      regex: go_.*
networkPolicy:
  enabled: true
  egress: null
