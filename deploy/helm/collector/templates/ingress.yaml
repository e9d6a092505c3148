{{- include "collector.prepare" . -}}
{{- $ingress := .Values.ingress -}}
{{- if $ingress.enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "collector.metadata" (list . "") | nindent 2 }}
    {{- with $ingress.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with $ingress.annotations }}
  annotations:
    {{- tpl (toYaml .) $ | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.ingressClassName }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  {{- with $ingress.tls }}
  tls:
    {{- tpl (toYaml .) $ | nindent 4 }}
  {{- end }}
  rules:
    {{- /* If no hosts are set, a single rule matches all hosts. */}}
    {{- range $ingress.hosts | default (list "") }}
    - http:
        paths:
          {{- with $ingress.extraPaths }}
          {{- toYaml . | nindent 10 }}
          {{- end }}
          - path: {{ $ingress.path | quote }}
            pathType: {{ $ingress.pathType }}
            backend:
              service:
                name: {{ include "collector.fullname" $ }}
                port:
                  number: {{ $ingress.faroPort }}
      {{- with . }}
      host: {{ tpl . $ | quote }}
      {{- end }}
    {{- end }}
{{- end }}
