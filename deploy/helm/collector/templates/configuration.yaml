{{- include "collector.prepare" . -}}
{{- $alloy := .Values.alloy -}}
{{- if $alloy.configMap.create }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "collector.metadata" (list . "") | nindent 2 }}
data:
  {{- include "collector.configMapData" . }}
{{- end }}
{{- if and (include "collector.keySecret" .) (not $alloy.clustering.keySecret.name) }}
---
{{- $name := include "collector.keySecret" . }}
{{- $present := lookup "v1" "Secret" (include "collector.namespace" .) $name | default dict }}
{{- if not $present }}
# WARNING: alloy.clustering.keySecret: `helm template` and Argo CD generate a new key each time, and pods with different keys reject each other; with those tools, create a Secret and set its name
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "collector.metadata" (list . "-cluster-key") | nindent 2 }}
data:
  # Upgrades keep the existing key, because the cluster rejects pods with a different one.
  {{ $alloy.clustering.keySecret.key }}: {{ dig "data" $alloy.clustering.keySecret.key (randAlphaNum 64 | b64enc) $present }}
{{- end }}
