{{- define "collector.pod" -}}
{{- $alloy := .Values.alloy -}}
{{- $controller := .Values.controller -}}
{{- $storage := include "collector.storageVolume" . -}}
{{- $hasEmptyDir := has $storage (list "storage" "collector-storage") -}}
metadata:
  annotations:
    kubectl.kubernetes.io/default-container: collector
    {{- /* A leaving pod transfers its queues to its peers, so the volume need not keep a node alive. */}}
    {{- /* Neither does it for values of Alloy's chart, whose pods have no such volume unless their file system is read-only. */}}
    {{- $isOptionalVolume := not (or .Values.preset ($alloy.securityContext | default dict).readOnlyRootFilesystem) }}
    {{- $evictionKey := "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" }}
    {{- if and $hasEmptyDir (or $alloy.clustering.enabled $isOptionalVolume) (not (hasKey ($controller.podAnnotations | default dict) $evictionKey)) }}
    {{ $evictionKey }}: {{ $storage }}
    {{- end }}
    {{- with $controller.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  labels:
    {{- include "collector.selector" . | nindent 4 }}
    {{- with $controller.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  serviceAccountName: {{ include "collector.serviceAccountName" . }}
  {{- with .Values.global.image.pullSecrets | default .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.global.podSecurityContext }}
  securityContext:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $controller.initContainers }}
  initContainers:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    {{- include "collector.container" . | nindent 4 }}
    {{- with $controller.extraContainers }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumes:
    - name: config
      configMap:
        name: {{ include "collector.configMapName" . }}
    {{- with include "collector.keySecret" . }}
    - name: cluster-key
      secret:
        secretName: {{ . }}
        items:
          - key: {{ $alloy.clustering.keySecret.key | quote }}
            path: key
    {{- end }}
    {{- if $hasEmptyDir }}
    - name: {{ $storage }}
      emptyDir: {}
    {{- end }}
    {{- with include "collector.hostStorage" . }}
    - name: {{ $storage }}
      hostPath:
        path: {{ . | quote }}
        type: DirectoryOrCreate
    {{- end }}
    {{- if $alloy.mounts.varlog }}
    - name: varlog
      hostPath:
        path: /var/log
    {{- end }}
    {{- if $alloy.mounts.dockercontainers }}
    - name: dockercontainers
      hostPath:
        path: /var/lib/docker/containers
    {{- end }}
    {{- with $controller.volumes.extra }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- if $controller.hostNetwork }}
  hostNetwork: true
  {{- end }}
  {{- if $controller.hostPID }}
  hostPID: true
  {{- end }}
  dnsPolicy: {{ $controller.dnsPolicy }}
  {{- with $controller.priorityClassName }}
  priorityClassName: {{ . | quote }}
  {{- end }}
  {{- with $controller.terminationGracePeriodSeconds }}
  terminationGracePeriodSeconds: {{ . }}
  {{- end }}
  {{- with $alloy.hostAliases }}
  hostAliases:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- range $key := list "affinity" "nodeSelector" "tolerations" "topologySpreadConstraints" }}
  {{- with index $controller $key }}
  {{ $key }}:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
{{- end -}}

{{- define "collector.container" -}}
{{- $alloy := .Values.alloy -}}
{{- $clustering := $alloy.clustering -}}
- name: collector
  image: {{ include "collector.image" . | quote }}
  imagePullPolicy: {{ .Values.global.image.pullPolicy | default .Values.image.pullPolicy }}
  {{- with $alloy.command }}
  command:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  args:
    - run
    - {{ include "collector.configPath" . | quote }}
    - {{ printf "--storage.path=%s" $alloy.storagePath | quote }}
    - {{ printf "--server.http.listen-addr=%s:%v" $alloy.listenAddr $alloy.listenPort | quote }}
    - {{ printf "--server.http.ui-path-prefix=%s" $alloy.uiPathPrefix | quote }}
    {{- with $alloy.stabilityLevel }}
    - {{ printf "--stability.level=%s" . | quote }}
    {{- end }}
    {{- if $clustering.enabled }}
    - --cluster.enabled
    - --cluster.join-addresses={{ include "collector.fullname" . }}-cluster
    {{- with $clustering.name }}
    - {{ printf "--cluster.name=%s" . | quote }}
    {{- end }}
    {{- if include "collector.keySecret" . }}
    - --cluster.key-file=/etc/collector/cluster/key
    {{- end }}
    {{- end }}
    {{- range $alloy.extraArgs }}
    - {{ . | quote }}
    {{- end }}
  env:
    # Sets the `instance` label of the collector's own metrics. In a DaemonSet it is the node name, which configurations rely on,
    # as with Alloy's chart. Other controllers can run two pods on one node.
    - name: HOSTNAME
      valueFrom:
        fieldRef:
          fieldPath: {{ eq .Values.controller.type "daemonset" | ternary "spec.nodeName" "metadata.name" }}
    - name: K8S_NODE_NAME
      valueFrom:
        fieldRef:
          fieldPath: spec.nodeName
    # A hash of this template. After an upgrade, a hook waits for the pods that have it.
    - name: COLLECTOR_REVISION
      value: {{ .revision | default "" | quote }}
    {{- if eq $alloy.access "local" }}
    - name: COLLECTOR_SERVER_HTTP_ACCESS
      value: local
    {{- end }}
    {{- with $alloy.passwordSecret }}
    - name: UI_PASSWORD
      valueFrom:
        secretKeyRef:
          name: {{ . | quote }}
          key: password
    {{- end }}
    {{- if include "collector.keySecret" . }}
    # Commands in the container, such as those of lifecycle hooks, authenticate with the key.
    - name: COLLECTOR_CLUSTER_KEY_FILE
      value: /etc/collector/cluster/key
    {{- end }}
    {{- if $clustering.enabled }}
    {{- with .Values.controller.terminationGracePeriodSeconds }}
    - name: COLLECTOR_SHUTDOWN_GRACE_PERIOD
      value: {{ printf "%ds" (int .) | quote }}
    {{- end }}
    {{- if not (contains "cluster.advertise-interfaces" (join " " $alloy.extraArgs)) }}
    - name: COLLECTOR_CLUSTER_ADVERTISE_ADDRESS
      valueFrom:
        fieldRef:
          fieldPath: status.podIP
    {{- end }}
    # Pods have this label from Kubernetes 1.35. On older versions, the zone is unknown.
    - name: COLLECTOR_CLUSTER_ZONE
      valueFrom:
        fieldRef:
          fieldPath: metadata.labels['topology.kubernetes.io/zone']
    {{- end }}
    {{- with include "collector.storageLimit" . }}
    # Keeps the disk queues below the size at which Kubernetes evicts the pod.
    - name: COLLECTOR_STORAGE_LIMIT
      {{- . | nindent 6 }}
    {{- end }}
    {{- with $alloy.extraEnv }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with $alloy.envFrom }}
  envFrom:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if or $alloy.enableHttpServerPort $alloy.extraPorts }}
  ports:
    {{- if $alloy.enableHttpServerPort }}
    - name: http-metrics
      containerPort: {{ $alloy.listenPort }}
    {{- end }}
    {{- range $alloy.extraPorts }}
    - name: {{ .name | quote }}
      containerPort: {{ .targetPort }}
      {{- with .hostPort }}
      hostPort: {{ . }}
      {{- end }}
      protocol: {{ .protocol | default "TCP" }}
    {{- end }}
  {{- end }}
  {{- if $alloy.enableHttpServerPort }}
  readinessProbe:
    httpGet:
      path: /-/ready
      port: {{ $alloy.listenPort }}
      scheme: {{ $alloy.listenScheme }}
    initialDelaySeconds: {{ $alloy.initialDelaySeconds }}
    periodSeconds: {{ $alloy.periodSeconds }}
    timeoutSeconds: {{ $alloy.timeoutSeconds }}
  {{- end }}
  {{- range $key := list "livenessProbe" "lifecycle" "resources" "securityContext" }}
  {{- with index $alloy $key }}
  {{ $key }}:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  volumeMounts:
    # Mounts the whole directory, because Kubernetes does not update single-file mounts.
    - name: config
      mountPath: /etc/alloy
    {{- if include "collector.keySecret" . }}
    - name: cluster-key
      mountPath: /etc/collector/cluster
      readOnly: true
    {{- end }}
    {{- with include "collector.storageVolume" . }}
    - name: {{ . | quote }}
      mountPath: {{ $alloy.storagePath | quote }}
      {{- if and (include "collector.hostStorage" $) (eq $.Values.controller.type "statefulset") }}
      subPathExpr: $(HOSTNAME)
      {{- end }}
    {{- end }}
    {{- if $alloy.mounts.varlog }}
    - name: varlog
      mountPath: /var/log
      readOnly: true
    {{- end }}
    {{- if $alloy.mounts.dockercontainers }}
    - name: dockercontainers
      mountPath: /var/lib/docker/containers
      readOnly: true
    {{- end }}
    {{- with $alloy.mounts.extra }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}
