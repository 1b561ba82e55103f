{{- if .Values.monitoring.enabled }}
{{- $job := print .Release.Namespace "/" (include "waybill.name" .) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "waybill.metadata" . | nindent 2 }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "waybill.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      # The alerts merge the relays of a store by `without (instance)`, so no other label may tell the pods apart.
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ quote $job }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
        - { action: labeldrop, regex: pod }
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "waybill.metadata" . | nindent 2 }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  # Each metric is limited to this release's job. Otherwise two releases would raise each other's alerts, and the relay
  # of one would hide that the other has none.
  groups:
    {{- range (.Files.Get "alerts.yml" | fromYaml).groups | required "the chart's link alerts.yml is broken" }}
    - name: {{ .name }}
      rules:
        {{- range .rules }}
        {{- if not (has .alert $.Values.monitoring.disabledAlerts) }}
        {{- $expr := regexReplaceAll `\bwaybill_\w+` .expr (printf "${0}{job=%q}" $job) | replace "}{" "," }}
        {{- $labels := dict "job" $job "namespace" $.Release.Namespace }}
        - {{ merge (dict "expr" $expr "labels" $labels) . | toYaml | indent 10 | trim }}
        {{- end }}
        {{- end }}
    {{- end }}
{{- end }}
