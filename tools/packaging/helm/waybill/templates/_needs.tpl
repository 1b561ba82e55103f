{{/*
Reads `config`, refuses what would lose events in a pod, and gives the relay's needs as JSON:
  volume   it keeps files
  alone    why no second relay may run at the same time, if so
  sources  it needs --sources to read its [[source]] sections
  seconds  its shutdown-deadline
No message quotes a URL, since a URL may hold a secret.
*/}}
{{- define "waybill.needs" }}
  {{- $file := .Values.config | trimPrefix "\ufeff" | fromToml }}
  {{- with $file.Error }}{{ fail (print "config is not valid TOML: " .) }}{{ end }}
  {{- $relay := mergeOverwrite (omit $file "from" "sources") ($file.relay | default dict) }}
  {{- $needs := dict }}

  {{- range .Values.env }}
    {{- if regexMatch "^WAYBILL_(RELAY_)?(CONFIG|STORE|FROM|SOURCES|TO|SHUTDOWN_DEADLINE)$" .name }}
      {{- fail (print "env has " .name ", which the chart can't check. Put that setting into config, "
                      "or a store's URL into storeSecret") }}
    {{- end }}
  {{- end }}

  {{- $stores := $file.store }}
  {{- if (.Values.storeSecret).name }}
    {{- if $relay.store }}{{ fail "both config and storeSecret name a store. Remove one of them" }}{{ end }}
    {{- /* All stores on a server have the same needs. */}}
    {{- $stores = list (dict "url" "postgres:") }}
  {{- else if not (kindIs "slice" $stores) }}
    {{- $stores = list (dict "url" (required "config names no store. Use --set-file config=FILE" $relay.store)) }}
  {{- end }}
  {{- range $store := $stores }}
    {{- $sources := toStrings $relay.from }}
    {{- if dig "sources" true $relay }}
      {{- range concat ($file.source | default list) ($store.source | default list) }}
        {{- $sources = append $sources (toString .url) }}
        {{- $_ := set $needs "sources" true }}
      {{- end }}
    {{- end }}
    {{- /* An MQTT source always has a fixed client id, and a destination may have one. */}}
    {{- $has_mqtt_source := regexMatch `"mqtts?:` (toJson $sources) }}
    {{- if or $has_mqtt_source (regexMatch `mqtts?:[^"]*client_id=` (toJson $file)) }}
      {{- $_ := set $needs "alone" "relays with the same MQTT client id would disconnect each other" }}
    {{- end }}
    {{- with $store.url }}
      {{- include "waybill.needsOfStore" (dict "url" . "sources" $sources "needs" $needs "values" $.Values) }}
    {{- end }}
  {{- end }}

  {{- if regexMatch `(?i)["=]zmq\+` (toJson $file) }}
    {{- $_ := set $needs "alone" "a ZeroMQ subscriber must reach both sockets of one relay" }}
  {{- end }}
  {{- if and $needs.alone (gt (int .Values.replicas) 1) }}
    {{- fail (print "replicas must be 0 or 1: " $needs.alone) }}
  {{- end }}

  {{- $deadline := dig "shutdown-deadline" "10s" $relay | toString }}
  {{- if not (regexMatch `^(0|([0-9.]+(ms|s|m|h))+)$` $deadline) }}
    {{- fail "the grace period is derived from shutdown-deadline, so write that like 30s or 2m, without a variable" }}
  {{- end }}
  {{- /* Templates can parse a duration only by adding it to a date. */}}
  {{- $epoch := toDate "2006Z07" "1970Z" }}
  {{- set $needs "seconds" (mustDateModify $deadline $epoch | unixEpoch) | toJson }}
{{- end }}

{{- define "waybill.needsOfStore" }}
  {{- $server := "(?i)^(mysql|mariadb|postgres|postgresql):" }}
  {{- if hasPrefix "sqlite:" .url }}
    {{- $path := regexReplaceAll `^sqlite:(//)?|\?.*` .url "" }}
    {{- include "waybill.needsFile" (dict "what" "a SQLite store" "path" $path "needs" .needs "values" .values) }}
    {{- if not (or .sources .values.persistence.existingClaim) }}
      {{- fail (print "no event would reach a SQLite store in the relay's own volume. "
                      "Add a [[source]], or use your application's database as the store") }}
    {{- end }}
  {{- else if hasPrefix "memory:" .url }}
    {{- range .sources | default (list "") }}
      {{- if not (regexMatch $server .) }}
        {{- fail (print "the store memory: loses its events with the pod, unless all come from a database's log. "
                        "Use sqlite:events.db") }}
      {{- end }}
    {{- end }}
  {{- else if not (regexMatch $server .url) }}
    {{- fail (print "the chart can't tell whether the store needs a volume. "
                    "Begin its URL with postgres:, mysql:, sqlite: or memory:, and not with a variable. "
                    "For a URL in a Secret, use storeSecret") }}
  {{- end }}
  {{- range .sources }}
    {{- with regexFind "[?&]position_file=[^&]+" . }}
      {{- $path := (splitn "=" 2 .)._1 }}
      {{- include "waybill.needsFile" (dict "what" "a position_file" "path" $path "needs" $.needs "values" $.values) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- define "waybill.needsFile" }}
  {{- $path := ternary .path (print "/var/lib/waybill/" .path) (isAbs .path) | clean }}
  {{- /* A variable, an escape or a name such as :memory: could lead anywhere. */}}
  {{- if not (regexMatch "^/var/lib/waybill/[^$%:]+$" $path) }}
    {{- fail (print .what " outside the volume /var/lib/waybill would be lost with the pod. "
                    "Use a plain file name, without a folder or a variable") }}
  {{- end }}
  {{- range .values.extraVolumeMounts }}
    {{- $mount := print "/" .mountPath | clean }}
    {{- if and (hasPrefix "/var/lib/waybill" $mount) (hasPrefix (print $mount "/") (print $path "/")) }}
      {{- fail (print "the mount " .name " would take " $.what " off its volume. Use persistence.existingClaim") }}
    {{- end }}
  {{- end }}
  {{- $_ := set .needs "volume" true }}
  {{- $_ := set .needs "alone" (print "pods on different nodes can't share " .what) }}
{{- end }}
