{{- include "collector.prepare" . -}}
{{- $name := include "collector.fullname" . -}}
{{- $rbac := .Values.rbac -}}
{{- $account := .Values.serviceAccount -}}
{{- if $account.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "collector.serviceAccountName" . }}
  namespace: {{ include "collector.namespace" . }}
  labels:
    {{- include "collector.labels" . | nindent 4 }}
    {{- with $account.additionalLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with $account.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: {{ $account.automountServiceAccountToken }}
{{- end }}
{{- if $rbac.create }}
{{- range $rbac.namespaces }}
{{- include "collector.grant" (dict "root" $ "kind" "Role" "name" $name "namespace" . "rules" $rbac.rules) }}
{{- else }}
{{- include "collector.grant" (dict "root" . "kind" "ClusterRole" "name" $name "rules" (concat $rbac.rules $rbac.clusterRules)) }}
{{- end }}
{{- with $rbac.localRules }}
{{- include "collector.grant" (dict "root" $ "kind" "Role" "name" (printf "%s-local" $name) "namespace" (include "collector.namespace" $) "rules" .) }}
{{- end }}
{{- end }}

{{- /* A role and its binding to the pods' service account. */ -}}
{{- define "collector.grant" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}
metadata:
  name: {{ .name }}
  {{- with .namespace }}
  namespace: {{ . }}
  {{- end }}
  labels:
    {{- include "collector.labels" .root | nindent 4 }}
rules:
  {{- toYaml (.rules | default list) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}Binding
metadata:
  name: {{ .name }}
  {{- with .namespace }}
  namespace: {{ . }}
  {{- end }}
  labels:
    {{- include "collector.labels" .root | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ .kind }}
  name: {{ .name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "collector.serviceAccountName" .root }}
    namespace: {{ include "collector.namespace" .root }}
{{- end }}
