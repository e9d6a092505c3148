{{- include "collector.prepare" . -}}
{{- $alloy := .Values.alloy -}}
{{- $service := .Values.service -}}
{{- if $service.enabled }}
apiVersion: v1
kind: Service
metadata:
  {{- include "collector.metadata" (list . "") | nindent 2 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- with $service.clusterIP }}
  clusterIP: {{ . | quote }}
  {{- end }}
  internalTrafficPolicy: {{ $service.internalTrafficPolicy }}
  {{- if has $service.type (list "LoadBalancer" "NodePort") }}
  externalTrafficPolicy: {{ $service.externalTrafficPolicy }}
  {{- end }}
  selector:
    {{- include "collector.selector" . | nindent 4 }}
  ports:
    - name: http-metrics
      port: {{ $alloy.listenPort }}
      targetPort: {{ $alloy.listenPort }}
      protocol: TCP
      {{- with $alloy.clustering.appProtocol }}
      appProtocol: {{ . | quote }}
      {{- end }}
      {{- if eq $service.type "NodePort" }}
      nodePort: {{ $service.nodePort }}
      {{- end }}
    {{- range $alloy.extraPorts }}
    {{- include "collector.port" . | nindent 4 }}
      {{- if and .nodePort (eq $service.type "NodePort") }}
      nodePort: {{ .nodePort }}
      {{- end }}
    {{- end }}
{{- end }}
{{- if include "collector.hasHeadlessService" . }}
---
# Provides DNS names for the pods, so that they can discover each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "collector.metadata" (list . "-cluster") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "collector.selector" . | nindent 4 }}
  ports:
    # Not named http-metrics, because a ServiceMonitor would then scrape each pod twice.
    - name: {{ $alloy.clustering.portName | quote }}
      port: {{ $alloy.listenPort }}
      targetPort: {{ $alloy.listenPort }}
      protocol: TCP
      {{- with $alloy.clustering.appProtocol }}
      appProtocol: {{ . | quote }}
      {{- end }}
    {{- range $alloy.extraPorts }}
    {{- include "collector.port" . | nindent 4 }}
    {{- end }}
{{- end }}

{{- define "collector.port" -}}
- name: {{ .name | quote }}
  port: {{ .port | default .targetPort }}
  targetPort: {{ .targetPort }}
  protocol: {{ .protocol | default "TCP" }}
  {{- with .appProtocol }}
  appProtocol: {{ . | quote }}
  {{- end }}
{{- end -}}
