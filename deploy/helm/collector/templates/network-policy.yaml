{{- include "collector.prepare" . -}}
{{- $policy := .Values.networkPolicy -}}
{{- if and $policy.enabled (eq $policy.flavor "kubernetes") }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "collector.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "collector.selector" . | nindent 6 }}
  policyTypes:
    {{- toYaml $policy.policyTypes | nindent 4 }}
  {{- if or $policy.ingress (has "Ingress" ($policy.policyTypes | default (list "Ingress"))) }}
  ingress:
    {{- with $policy.ingress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    # The chart's hooks.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ include "collector.hookName" (list . "hooks") }}
      ports:
        - port: {{ .Values.alloy.listenPort }}
  {{- end }}
  {{- with $policy.egress }}
  egress:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
