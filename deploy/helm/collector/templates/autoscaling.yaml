{{- include "collector.prepare" . -}}
{{- $name := include "collector.fullname" . -}}
{{- $controller := .Values.controller -}}
{{- $scaling := $controller.autoscaling.horizontal -}}
{{- $kind := include "collector.kind" . -}}
{{- if include "collector.hasAutoscaler" . }}
{{- if $scaling.signal.enabled }}
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  {{- include "collector.metadata" (list . "") | nindent 2 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: {{ $kind }}
    name: {{ $name }}
  minReplicaCount: {{ $scaling.minReplicas }}
  maxReplicaCount: {{ $scaling.maxReplicas }}
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        {{- include "collector.behavior" $scaling | nindent 8 }}
  triggers:
    # Every pod reports the load of the whole cluster, so any of them can serve the request.
    - type: metrics-api
      metricType: AverageValue
      metadata:
        url: {{ include "collector.scaleURL" . | quote }}
        valueLocation: load
        targetValue: {{ $scaling.signal.target | quote }}
{{- else }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "collector.metadata" (list . "") | nindent 2 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: {{ $kind }}
    name: {{ $name }}
  minReplicas: {{ $scaling.minReplicas }}
  maxReplicas: {{ $scaling.maxReplicas }}
  behavior:
    {{- include "collector.behavior" $scaling | nindent 4 }}
  metrics:
    {{- with $scaling.metrics }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    {{- /* Memory comes first, matching the order that Kubernetes returns. Argo CD would report any other order as drift. */}}
    {{- range $metric := list (list "memory" $scaling.targetMemoryUtilizationPercentage) (list "cpu" $scaling.targetCPUUtilizationPercentage) }}
    {{- with last $metric }}
    - type: Resource
      resource:
        name: {{ first $metric }}
        target:
          type: Utilization
          averageUtilization: {{ . }}
    {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- $vertical := $controller.autoscaling.vertical }}
{{- /* Clusters without the Vertical Pod Autoscaler would reject this object. */ -}}
{{- if and $vertical.enabled (.Capabilities.APIVersions.Has "autoscaling.k8s.io/v1") }}
---
apiVersion: autoscaling.k8s.io/v1
kind: VerticalPodAutoscaler
metadata:
  {{- include "collector.metadata" (list . "") | nindent 2 }}
spec:
  targetRef:
    apiVersion: apps/v1
    kind: {{ $kind }}
    name: {{ $name }}
  {{- with $vertical.recommenders }}
  recommenders:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $vertical.resourcePolicy }}
  resourcePolicy:
    {{- /* Alloy's chart names the container alloy. */}}
    {{- toYaml . | replace "containerName: alloy" "containerName: collector" | nindent 4 }}
  {{- end }}
  {{- with $vertical.updatePolicy }}
  updatePolicy:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{- define "collector.behavior" -}}
{{- $behavior := dict -}}
{{- range $direction := list "scaleDown" "scaleUp" -}}
{{- $rules := index $ $direction -}}
{{- if not $rules.policies }}{{ $rules = pick $rules "stabilizationWindowSeconds" }}{{ end -}}
{{- $_ := set $behavior $direction $rules -}}
{{- end -}}
{{- toYaml $behavior -}}
{{- end -}}
