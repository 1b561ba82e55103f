# docs/operating/kubernetes.md in Waybill's manual has an example.

image:
  # Required: the image is in no public registry, so copy the release's image to yours.
  repository: ""
  # The default is the chart's version.
  tag: ""
imagePullSecrets: []

# Required: the text of waybill.toml, as from --set-file config=waybill.toml. It goes into a ConfigMap, so keep
# passwords out of it.
config: ""

# Existing Secrets, such as [{name: orders-logins}]. Each key becomes a file in /etc/waybill. To choose or rename keys,
# add `items: [{key: password, path: db.password}]`.
secrets: []

# Variables, as in a container's `env`. Waybill's own settings belong in `config`.
env: []

# Secrets and ConfigMaps whose keys become variables, as in a container's `envFrom`. `config` can use them as ${NAME}.
envFrom: []

# The store's URL from an existing Secret, in place of `store` in `config`. The chart can't read it, and gives it no
# volume: it must be a URL of PostgreSQL, MySQL or MariaDB.
storeSecret:
  name: ""
  key: url

# Containers beside the relay.
extraContainers: []
# Containers that start before `waybill init` and the relay. A database's proxy belongs here, with
# `restartPolicy: Always`, so that it also outlasts the relay.
extraInitContainers: []
# Volumes of the pod, and where Waybill's containers mount them. The names config, tmp and data are taken.
extraVolumes: []
extraVolumeMounts: []

replicas: 1

# Whether each new pod first runs `waybill init`, which creates or migrates the tables.
migrate: false

# The address of the probes and metrics. On a cluster with IPv6 only, use "[::]:8080".
listen: 0.0.0.0:8080

# These count only if `config` has a SQLite store or a position_file. SQLite does not work on a network file system.
persistence:
  size: 8Gi
  # The default is the cluster's.
  storageClass: ""
  existingClaim: ""

serviceAccount:
  create: true
  # The default is the name of the Deployment.
  name: ""
  # For a web identity, such as eks.amazonaws.com/role-arn.
  annotations: {}

# A PodMonitor, and a PrometheusRule with Waybill's alerts. Both need the Prometheus Operator.
monitoring:
  enabled: false
  # The labels by which your Prometheus selects both, such as `release: prometheus`.
  labels: {}
  # The names of alerts to leave out, for example because you have one with another threshold.
  disabledAlerts: []

resources: {}
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}

# 65534 is the image's user, nobody. The fsGroup lets it read the Secrets and write to the volume.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65534
  runAsGroup: 65534
  fsGroup: 65534
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
