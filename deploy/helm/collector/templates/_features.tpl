{{- /* The configuration of `collect`. It consists of the files in config/features and config/teams, and of the destinations. */ -}}
{{- define "collector.collectConfiguration" -}}
{{- $teams := .Values.collect.teams -}}
{{- $features := print (include "collector.metricFeatures" .) (include "collector.logFeatures" .) (include "collector.otlpFeatures" .) -}}

{{- if $teams.enabled -}}
  {{- $features = replace "prometheus.remote_write.default.receiver" "prometheus.enrich.teams.receiver" $features -}}
  {{- $features = replace "loki.write.default.receiver" "loki.enrich.teams.receiver" $features -}}
  {{- $features = print $features (include "collector.teams" .) -}}
{{- end -}}

{{- $features -}}
{{- /* These have no budget, so that they can report an exhausted one. */ -}}
{{- if .Values.collect.destinations.metrics }}{{ include "collector.file" (dict "root" . "name" "features/self") }}{{ end -}}
{{- include "collector.destinations" . -}}
{{- end -}}

{{- /*
The file `name` in config, with these optional edits. It fails if the file lacks the text that an edit refers to.

  set      the new expression of each argument, by name
  add      the text to insert at the end of each top-level block, by a regular expression for its header
  replace  the replacement of each text
*/ -}}
{{- define "collector.file" -}}
{{- $path := printf "config/%s.alloy" .name -}}
{{- $content := .root.Files.Get $path | required (print $path " is missing") -}}

{{- $edits := dict -}}
{{- range $name, $value := .set -}}
  {{- $_ := set $edits (printf `(?m)^(\t+%s += ).*$` $name) (print "${1}" (replace "$" "$$" (toString $value))) -}}
{{- end -}}
{{- range $header, $text := .add -}}
  {{- $indented := regexReplaceAll "(?m)^(.)" (trim $text) "\t${1}" | replace "$" "$$" -}}
  {{- if $text }}{{ $_ := set $edits (printf `(?ms)^(%s \{.*?)^\}` $header) (printf "${1}\n%s\n}" $indented) }}{{ end -}}
{{- end -}}
{{- range $old, $new := .replace }}{{ $_ := set $edits (regexQuoteMeta $old) (replace "$" "$$" $new) }}{{ end -}}

{{- range $pattern, $replacement := $edits -}}
  {{- if not (regexMatch $pattern $content) }}{{ fail (printf "%s does not match %s" $path $pattern) }}{{ end -}}
  {{- $content = regexReplaceAll $pattern $content $replacement -}}
{{- end -}}
{{- printf "// ---- %s\n%s\n" $path $content -}}
{{- end -}}

{{- define "collector.metricFeatures" -}}
{{- $features := .Values.collect.features -}}
{{- $teams := .Values.collect.teams -}}
{{- $interval := quote .Values.collect.scrapeInterval -}}
{{- $scrape := dict "scrape_interval" $interval -}}

{{- if $features.annotatedPods -}}
  {{- $replace := dict -}}
  {{- if $teams.enabled -}}
    {{- $shorter := untilStep 1 (trimSuffix "s" $teams.minScrapeInterval | int) 1 | join "|" -}}
    {{- $replace = dict "\"[1-9]s\"\n\t\treplacement   = \"10s\"" (printf "\"(%s)s\"\n\t\treplacement   = %q" $shorter $teams.minScrapeInterval) -}}
  {{- end -}}
  {{- include "collector.file" (dict "root" . "name" "features/annotated-pods" "set" $scrape "replace" $replace) -}}
{{- end -}}

{{- if $features.monitors -}}
  {{- $add := dict `prometheus\.operator\.\w+ "monitors"` (include "collector.monitorPolicy" .) -}}
  {{- include "collector.file" (dict "root" . "name" "features/monitors" "set" (dict "default_scrape_interval" $interval) "add" $add) -}}
{{- end -}}

{{- if $features.kubelet -}}
  {{- include "collector.file" (dict "root" . "name" "features/kubelet" "set" $scrape) -}}
{{- end -}}

{{- range $feature, $name := dict "kubeStateMetrics" "kube-state-metrics" "nodeExporter" "node-exporter" -}}
  {{- if get $features $feature -}}
    {{- $add := dict `discovery\.kubernetes "\w+"` (include "collector.platformNamespaces" $) -}}
    {{- include "collector.file" (dict "root" $ "name" (print "features/" $name) "set" $scrape "add" $add) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- define "collector.logFeatures" -}}
{{- $features := .Values.collect.features -}}
{{- if include "collector.readsLogFiles" . -}}
  {{- $ownNode := "selectors {\n\trole  = \"pod\"\n\tfield = \"spec.nodeName=\" + sys.env(\"K8S_NODE_NAME\")\n}" -}}
  {{- include "collector.file" (dict "root" . "name" "features/pod-logs" "add" (dict `discovery\.kubernetes "pod_logs"` $ownNode)) -}}
  {{- include "collector.file" (dict "root" . "name" "features/pod-logs-files") -}}
{{- else if $features.podLogs -}}
  {{- include "collector.file" (dict "root" . "name" "features/pod-logs") -}}
  {{- include "collector.file" (dict "root" . "name" "features/pod-logs-api") -}}
{{- end -}}
{{- if $features.events }}{{ include "collector.file" (dict "root" . "name" "features/events") }}{{ end -}}
{{- end -}}

{{- define "collector.otlpFeatures" -}}
{{- $collect := .Values.collect -}}
{{- $hasTeams := $collect.teams.enabled -}}
{{- if $collect.features.otlp -}}
  {{- $statements := list (printf "`set(attributes[\"k8s.cluster.name\"], %q)`" $collect.cluster) -}}
  {{- $traces := include "collector.spanConsumers" . -}}
  {{- $namespaceLabel := "" -}}
  {{- if $hasTeams -}}
    {{- /* The pod's metadata does not overwrite what the sender claims. */ -}}
    {{- range list "__tenant_id__" "k8s.namespace.name" }}{{ $statements = append $statements (printf "`delete_key(attributes, %q)`" .) }}{{ end -}}
    {{- $traces = "[otelcol.processor.limit.teams.input]" -}}
    {{- $namespaceLabel = `resource_labels = {namespace = "k8s.namespace.name"}` -}}
  {{- end -}}

  {{- /* The receiver rejects a signal that has no output. */ -}}
  {{- $set := dict "statements" (printf "[%s]" (join ", " $statements)) -}}
  {{- $replace := dict -}}
  {{- range list "metrics" "logs" }}{{ if not (get $collect.destinations .) }}{{ $_ := set $set . "[]" }}{{ end }}{{ end -}}
  {{- if or $collect.destinations.traces $collect.features.spanMetrics -}}
    {{- $_ := set $replace "[otelcol.exporter.otlphttp.default.input]" $traces -}}
  {{- else -}}
    {{- $_ := set $set "traces" "[]" -}}
  {{- end -}}
  {{- $add := dict `otelcol\.processor\.k8sattributes "otlp"` (include "collector.senderTeam" .) -}}
  {{- include "collector.file" (dict "root" . "name" "features/otlp" "set" $set "add" $add "replace" $replace) -}}

  {{- range list "metrics" "logs" -}}
    {{- if get $collect.destinations . -}}
      {{- include "collector.file" (dict "root" $ "name" (print "features/otlp-" .) "add" (dict `otelcol\.exporter\.\w+ "otlp"` $namespaceLabel)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- if $collect.features.spanMetrics -}}
  {{- include "collector.file" (dict "root" . "name" "features/span-metrics" "set" (dict "metrics_flush_interval" (quote $collect.scrapeInterval))) -}}
{{- end -}}
{{- if $collect.features.sampling -}}
  {{- $set := dict "sampling_percentage" $collect.sampledPercent "traces" (printf "[%s.default.input]" (include "collector.traceExporter" .)) -}}
  {{- include "collector.file" (dict "root" . "name" "features/sampling" "set" $set) -}}
{{- end -}}
{{- end -}}

{{- /* The list of the components that get all spans. */ -}}
{{- define "collector.spanConsumers" -}}
{{- $collect := .Values.collect -}}
{{- $inputs := list -}}
{{- if $collect.features.spanMetrics }}{{ $inputs = append $inputs "otelcol.connector.spanmetrics.span_metrics.input" }}{{ end -}}
{{- if $collect.features.sampling -}}
  {{- $inputs = append $inputs "otelcol.processor.tail_sampling.sampling.input" -}}
{{- else if $collect.destinations.traces -}}
  {{- $inputs = append $inputs (printf "%s.default.input" (include "collector.traceExporter" .)) -}}
{{- end -}}
[{{ join ", " $inputs }}]
{{- end -}}
