{{- define "waybill.container" -}}
{{- $repository := required "set image.repository to your copy of the release's image" .Values.image.repository -}}
image: {{ print $repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
workingDir: /var/lib/waybill
env:
  # As a variable, it also serves the commands that `kubectl exec` runs.
  - { name: WAYBILL_CONFIG, value: /etc/waybill/waybill.toml }
  {{- with (.Values.storeSecret).name }}
  - name: WAYBILL_STORE
    valueFrom:
      secretKeyRef: { name: {{ quote . }}, key: {{ $.Values.storeSecret.key | default "url" | quote }} }
  {{- end }}
  {{- with .Values.env }}{{ toYaml . | nindent 2 }}{{ end }}
{{- with .Values.envFrom }}
envFrom: {{ toJson . }}
{{- end }}
resources: {{ toJson .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
volumeMounts:
  # Kubernetes would not update a Secret's file that is mounted with a subPath.
  - { name: config, mountPath: /etc/waybill, readOnly: true }
  - { name: tmp, mountPath: /tmp }
  {{- if (include "waybill.needs" . | fromJson).volume }}
  - { name: data, mountPath: /var/lib/waybill }
  {{- end }}
  {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{- $needs := include "waybill.needs" . | fromJson -}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "waybill.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  {{- if $needs.alone }}
  strategy: { type: Recreate }
  {{- else }}
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  {{- end }}
  selector:
    matchLabels: {{- include "waybill.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "waybill.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        # A pod gets its configuration and its web identity when it starts, so a change must replace it.
        checksum/config: {{ list .Values.config .Values.serviceAccount.annotations | toJson | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ include "waybill.serviceAccount" . | quote }}
      # The relay never calls Kubernetes. A web identity has a token of its own.
      automountServiceAccountToken: false
      enableServiceLinks: false
      # After its shutdown-deadline, the relay records the outcomes. It asks systemd for the same 20 seconds.
      terminationGracePeriodSeconds: {{ add $needs.seconds 20 }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "affinity" }}
      {{- with $value }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if or .Values.migrate .Values.extraInitContainers }}
      initContainers:
        {{- with .Values.extraInitContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
      {{- if .Values.migrate }}
        - name: migrate
          args: [init]
          {{- include "waybill.container" . | nindent 10 }}
      {{- end }}
      containers:
        - name: relay
          args: [relay, --listen, {{ quote .Values.listen }}{{ if $needs.sources }}, --sources{{ end }}]
          {{- include "waybill.container" . | nindent 10 }}
          ports:
            - { name: http, containerPort: {{ splitList ":" .Values.listen | last }} }
          # Ten minutes, since a large SQLite store may have to be verified or salvaged first.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            timeoutSeconds: 5
        {{- with .Values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        - name: config
          projected:
            defaultMode: 288 # This is 0440. Waybill warns of a secret that everybody may read.
            sources:
              {{- range .Values.secrets }}
              - secret: {{ toJson . }}
              {{- end }}
              - configMap: { name: {{ include "waybill.name" . }} }
        - { name: tmp, emptyDir: {} }
        {{- if $needs.volume }}
        - name: data
          persistentVolumeClaim:
            claimName: {{ .Values.persistence.existingClaim | default (include "waybill.name" .) | quote }}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
