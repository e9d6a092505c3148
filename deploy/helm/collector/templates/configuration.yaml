{{- include "collector.prepare" . -}}
{{- if .Values.alloy.configMap.create }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "collector.metadata" (list . "") | nindent 2 }}
data:
  {{- include "collector.configMapData" . }}
{{- end }}
