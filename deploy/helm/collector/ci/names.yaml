# Name overrides, image registries and extra objects.
# has: image: "quay.example/team/collector@sha256:82575a7be3e4770e53f620298e58bcc4cdb0fd0338e01c4b206cae9e3ca46ebf"
# has: imagePullPolicy: Always
# has: - name: registry-login
# has: name: telemetry
# has: namespace: elsewhere
# has: app.kubernetes.io/name: "alloy"
# has: url: http://telemetry.elsewhere
# has: own.alloy: |2
# has: // of test
# lacks: namespace: monitoring
nameOverride: alloy
namespaceOverride: elsewhere
fullnameOverride: telemetry
global:
  image:
    registry: quay.example
    pullPolicy: Always
    pullSecrets:
      - name: registry-login
image:
  registry: docker.example
  repository: team/collector
  digest: 82575a7be3e4770e53f620298e58bcc4cdb0fd0338e01c4b206cae9e3ca46ebf
alloy:
  configMap:
    key: own.alloy
    content: |2
        // of {{ .Release.Name }}
      logging { }
extraObjects:
  - apiVersion: v1
    kind: ConfigMap
    metadata:
      name: beside
    data:
      url: http://{{ include "alloy.fullname" . }}.{{ include "collector.namespace" . }}
