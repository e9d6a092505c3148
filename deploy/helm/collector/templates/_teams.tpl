{{- /* The parts of the configuration that `collect.teams` adds. */ -}}

{{- define "collector.teams" -}}
{{- $collect := .Values.collect -}}
{{- $budgets := $collect.teams.budgets -}}
{{- $unmatched := printf "{__tenant_id__ = %q}" $collect.tenant -}}
{{- include "collector.file" (dict "root" . "name" "teams/namespaces" "set" (dict "label" (quote $collect.teams.label))) -}}

{{- if $collect.destinations.metrics -}}
  {{- $set := dict "unmatched_labels" $unmatched "max_series" (int64 $budgets.series) "overrides" (include "collector.overrides" (list . "series")) -}}
  {{- include "collector.file" (dict "root" . "name" "teams/metrics" "set" $set) -}}
{{- end -}}

{{- if $collect.destinations.logs -}}
  {{- $rate := int64 $budgets.logBytesPerSecond -}}
  {{- $set := dict "unmatched_labels" $unmatched "rate" $rate "burst" (mul $rate 300) "overrides" (include "collector.overrides" (list . "logBytesPerSecond")) -}}
  {{- include "collector.file" (dict "root" . "name" "teams/logs" "set" $set) -}}
{{- end -}}

{{- if and $collect.features.otlp (or $collect.destinations.traces $collect.features.spanMetrics) -}}
  {{- $rate := int64 $budgets.spansPerSecond -}}
  {{- $set := dict "default_value" (quote $collect.tenant) "rate" $rate "burst" (mul $rate 60) "overrides" (include "collector.overrides" (list . "spansPerSecond")) -}}
  {{- $_ := set $set "traces" (include "collector.spanConsumers" .) -}}
  {{- include "collector.file" (dict "root" . "name" "teams/traces" "set" $set) -}}
{{- end -}}
{{- end -}}

{{- /* Takes the root context and the name of a budget. The default tenant has the data of all nodes, so it gets ten budgets. */ -}}
{{- define "collector.overrides" -}}
{{- $collect := (first .).Values.collect -}}
{{- $budget := last . -}}
{{- $amounts := dict $collect.tenant (mul (get $collect.teams.budgets $budget) 10) -}}
{{- range $team, $budgets := $collect.teams.overrides -}}
  {{- if hasKey $budgets $budget }}{{ $_ := set $amounts $team (get $budgets $budget) }}{{ end -}}
{{- end -}}

{{- $pairs := list -}}
{{- range $team, $amount := $amounts }}{{ $pairs = append $pairs (printf "%q = %d" $team (int64 $amount)) }}{{ end -}}
{{- printf "{%s}" (join ", " $pairs) -}}
{{- end -}}

{{- /* Binds the monitors of teams to their own namespace. */ -}}
{{- define "collector.monitorPolicy" -}}
{{- $teams := .Values.collect.teams -}}
{{- if $teams.enabled -}}
enforce {
	namespace_label            = "namespace"
	override_honor_labels      = true
	override_honor_timestamps  = true
	ignore_namespace_selectors = true
	min_scrape_interval        = {{ quote $teams.minScrapeInterval }}
	{{- range $name, $limit := $teams.monitorLimits }}
	{{ printf "%-26s" (print (snakecase $name) "_limit") }} = {{ kindIs "string" $limit | ternary (quote $limit) (int64 $limit) }}
	{{- end }}
	{{- range $teams.platformNamespaces }}

	exclude {
		namespace = {{ quote . }}
	}
	{{- end }}
}
{{- end -}}
{{- end -}}

{{- /* The page of an exporter names the namespace of each series, so the pod of a team must not pass for one. */ -}}
{{- define "collector.platformNamespaces" -}}
{{- if .Values.collect.teams.enabled -}}
namespaces {
	names = {{ toJson .Values.collect.teams.platformNamespaces }}
}
{{- end -}}
{{- end -}}

{{- /* Identifies the pod that sends OTLP by its address alone, because it controls its attributes. */ -}}
{{- define "collector.senderTeam" -}}
{{- if .Values.collect.teams.enabled -}}
pod_association {
	source {
		from = "connection"
	}
}

extract {
	label {
		from     = "namespace"
		key      = {{ quote .Values.collect.teams.label }}
		tag_name = "__tenant_id__"
	}
}
{{- end -}}
{{- end -}}
