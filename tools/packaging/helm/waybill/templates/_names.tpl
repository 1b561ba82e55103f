{{- define "waybill.name" -}}
{{ .Release.Name }}{{ if not (contains .Chart.Name .Release.Name) }}-{{ .Chart.Name }}{{ end }}
{{- end }}

{{- define "waybill.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "waybill.name" .) "default" .Values.serviceAccount.create) }}
{{- end }}

{{- define "waybill.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "waybill.labels" -}}
{{ include "waybill.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The labels come last, so that a template can add more. */}}
{{- define "waybill.metadata" -}}
name: {{ include "waybill.name" . }}
namespace: {{ quote .Release.Namespace }}
labels: {{- include "waybill.labels" . | nindent 2 }}
{{- end }}
