# The resource that loki.source.podlogs reads. Alloy installs the same CRD, so either chart can be installed first.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: podlogs.monitoring.grafana.com
spec:
  group: monitoring.grafana.com
  scope: Namespaced
  names:
    kind: PodLogs
    listKind: PodLogsList
    plural: podlogs
    singular: podlogs
  versions:
    - name: v1alpha2
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          description: Selects the pods to collect logs from and defines the labels of those logs.
          type: object
          properties:
            spec:
              type: object
              required: [selector]
              properties:
                selector:
                  description: Selects pods by label. An empty selector matches all pods.
                  type: object
                  x-kubernetes-map-type: atomic
                  properties:
                    matchLabels:
                      type: object
                      additionalProperties:
                        type: string
                    matchExpressions:
                      type: array
                      items:
                        type: object
                        required: [key, operator]
                        properties:
                          key:
                            type: string
                          operator:
                            type: string
                          values:
                            type: array
                            items:
                              type: string
                namespaceSelector:
                  description: Selects namespaces by label. Defaults to the namespace of the PodLogs object.
                  type: object
                  x-kubernetes-map-type: atomic
                  properties:
                    matchLabels:
                      type: object
                      additionalProperties:
                        type: string
                    matchExpressions:
                      type: array
                      items:
                        type: object
                        required: [key, operator]
                        properties:
                          key:
                            type: string
                          operator:
                            type: string
                          values:
                            type: array
                            items:
                              type: string
                relabelings:
                  description: Relabeling rules applied to the pod labels, as in loki.relabel.
                  type: array
                  items:
                    type: object
                    properties:
                      action:
                        type: string
                        default: replace
                      modulus:
                        type: integer
                        format: int64
                      regex:
                        type: string
                      replacement:
                        type: string
                      separator:
                        type: string
                      sourceLabels:
                        type: array
                        items:
                          type: string
                      targetLabel:
                        type: string
