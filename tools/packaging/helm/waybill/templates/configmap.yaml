apiVersion: v1
kind: ConfigMap
metadata: {{- include "waybill.metadata" . | nindent 2 }}
data:
  waybill.toml: {{ quote .Values.config }}
