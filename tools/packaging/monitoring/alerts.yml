# These Prometheus alerts watch `waybill serve`, and `waybill relay`, `work` and `consume` with `--listen`.
#
# Put all processes of one store into one job. They all report the same about the store, and `without (instance)` makes
# one alert of that. The thresholds suit a store that is usually empty within seconds; change them to suit yours.
# An alert about a subscription has the label `subscription`.
groups:
  - name: waybill
    rules:
      - alert: WaybillRelayMissing
        # It fires when nothing reports on relays at all, or when no relay of a store reports and either
        # - one has reported within the last day, or
        # - the store lists none as running, and for 5 minutes events have waited and none was finished.
        # Pending events that are scheduled do not wait, and are not in the backlog.
        # The store does not list every relay (docs/operating/alerts.md), so an empty list alone proves nothing.
        expr: >-
          absent(waybill_relay_ready or waybill_relays_running)
          or on () (
            (
              max by (job, store) (max_over_time(waybill_relay_ready[1d]))
              or (
                max by (job, store) (waybill_relays_running) == 0
                and max by (job, store) (
                  (min_over_time(waybill_events{status=~"pending|in_progress"}[5m])
                   unless ignoring (status) min_over_time(waybill_backlog_events[5m]) == 0)
                  or min_over_time(waybill_subscription_deliveries{state="waiting"}[5m])) > 0
                unless max by (job, store) (
                  changes((sum without (status) (waybill_events{status=~"succeeded|cancelled"})
                           + waybill_archived_events + waybill_events_purged_total)[5m:1m])
                  or changes(waybill_subscription_finished_total{outcome="delivered"}[5m])) > 0
              )
            )
            unless max by (job, store) (waybill_relay_ready)
          )
        for: 5m # This allows for a restart. Where cron runs `relay --drain`, make it longer than cron's interval.
        labels: { severity: critical }
        annotations:
          summary: No relay reports
          action: Start one, or look why Prometheus does not reach it. Events are kept meanwhile.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillrelaymissing

      - alert: WaybillRelayNotReady
        expr: waybill_relay_ready == 0
        for: 2m # A restart of the store takes less.
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not deliver"
          action: Its /readyz and its log say why.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillrelaynotready

      - alert: WaybillStoreAway
        expr: waybill_store_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The store does not answer {{ $labels.instance }}"
          action: Look after the database; `waybill doctor` says more.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillstoreaway

      - alert: WaybillFiguresStale
        # The longest pause between two counts is 10 minutes. A store that is away has an alert of its own.
        expr: time() - waybill_store_counted_timestamp_seconds > 20 * 60 and waybill_store_up == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The statistics of {{ $labels.instance }} are {{ $value | humanizeDuration }} old"
          action: Look for a lock or a hanging statement in the database.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillfiguresstale

      - alert: WaybillDestinationDown
        # The relay keeps probing the destination, and its events wait.
        expr: >-
          min without (instance) (waybill_destination_up
          or label_replace(waybill_subscription_up, "route", "subscription:$1", "subscription", "(.*)")) == 0
        for: 5m # Shorter outages appear only in the log.
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.route }} is down"
          action: Look after the destination; `waybill stats` has its last error.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilldestinationdown

      - alert: WaybillDestinationFailing
        # One that is down as well has the alert above.
        expr: >-
          max without (instance) (waybill_destination_failing * waybill_destination_up
          or label_replace(waybill_subscription_failing * waybill_subscription_up,
          "route", "subscription:$1", "subscription", "(.*)")) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.route }} answers, but takes no events"
          action: Look after the destination before the events run out of attempts; `waybill stats` has its last error.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilldestinationfailing

      - alert: WaybillEndpointsDown
        # A route with placeholders in its URL counts as up while any of its addresses accepts events.
        expr: >-
          max without (instance) (waybill_endpoints_paused) > 0
          and min without (instance) (waybill_destination_up) == 1
          and max without (instance) (waybill_route_backlog_events) > 0
          or max without (instance) (label_replace(waybill_subscription_endpoints_paused * waybill_subscription_up,
          "route", "subscription:$1", "subscription", "(.*)")) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} addresses of {{ $labels.route }} are down"
          action: "`waybill stats` names them, with their last errors."
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillendpointsdown

      - alert: WaybillDestinationPaused
        expr: >-
          max without (instance) (waybill_destination_paused
          or label_replace(waybill_subscription_paused, "route", "subscription:$1", "subscription", "(.*)")) == 1
        for: 1h # Most maintenance is shorter, so the pause may have been forgotten.
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.route }} is still paused"
          action: "`waybill {{ if $labels.subscription }}subscriptions {{ end }}resume` lets its events go."
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilldestinationpaused

      - alert: WaybillRouteStaysDown
        # Its pause_after has passed, so this needs no time of its own.
        expr: max without (instance) (waybill_destination_auto_paused) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.route }} is paused, because it stays down"
          action: Look after the destination; it resumes by itself. `waybill stats` has its last error.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillroutestaysdown

      - alert: WaybillSubscriptionStaysDown
        # This is only a warning, because the receiver of a subscription is often somebody else's.
        expr: max without (instance) (waybill_subscription_auto_paused) == 1
        labels: { severity: warning }
        annotations:
          summary: "The subscription {{ $labels.subscription }} is paused, because it stays down"
          action: Tell the receiver's owner; it resumes by itself. `waybill stats` has its last error.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillsubscriptionstaysdown

      - alert: WaybillTableAltered
        # Such rows are in no backlog, so no other alert sees them.
        expr: max without (instance) (waybill_table_findings{level="error"}) > 0
        for: 5m # A migration may be under way.
        labels: { severity: critical }
        annotations:
          summary: "Events are held up, because their table was altered or its disk is read-only"
          action: "`waybill doctor` names the change; `waybill init` mends it."
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilltablealtered

      - alert: WaybillRetentionOverdue
        expr: max without (instance) (waybill_retention_overdue) == 1
        for: 1h # Maintenance may be catching up with a new rule.
        labels: { severity: warning }
        annotations:
          summary: Old events are not purged or archived, so their table grows
          action: "`waybill check` names the last error of maintenance."
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillretentionoverdue

      - alert: WaybillBacklogHigh
        # A relay delivers thousands of events a second: what is still there after 10 minutes is not being worked off.
        expr: >-
          max without (instance) (waybill_backlog_events
          or sum without (state) (waybill_subscription_deliveries{state!="dead"})) > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} events wait{{ with $labels.subscription }} for the subscription {{ . }}{{ end }}"
          action: Look for a slow or failing destination, then add --workers.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillbackloghigh

      - alert: WaybillBacklogGrowing
        # More comes in than goes out, for an hour: 1 event a second is 3600 more by then.
        expr: >-
          max without (instance) (deriv(waybill_backlog_events[30m])
          or sum without (state) (deriv(waybill_subscription_deliveries{state!="dead"}[30m]))) > 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: >-
            The backlog{{ with $labels.subscription }} for the subscription {{ . }}{{ end }} grows by
            {{ $value | humanize }} events a second
          action: Look for a slow or failing destination, then add --workers.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillbackloggrowing

      - alert: WaybillEventsStuck
        # The default --retry (1m,5m,30m,2h) keeps a failing event for 2 hours 36 minutes before it is dead.
        expr: max without (instance) (waybill_backlog_age_seconds or waybill_subscription_backlog_age_seconds) > 3 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            The oldest event{{ with $labels.subscription }} for the subscription {{ . }}{{ end }} has waited for
            {{ $value | humanizeDuration }}
          action: "`waybill show EVENT_NO` says what happens to it next."
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilleventsstuck

      - alert: WaybillEventsBlocked
        expr: max without (instance, reason) (waybill_held_up_events{reason="blocked"}) > 0
        for: 15m # The first two waits of the default --retry are shorter.
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} events wait behind one of their aggregate"
          action: "`waybill stats` names the event that is in the way."
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilleventsblocked

      - alert: WaybillDeadEvents
        # Nobody tries them again by itself, so a single one is worth a look.
        expr: max without (instance, state) (waybill_dead_events or waybill_subscription_deliveries{state="dead"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} events are dead{{ with $labels.subscription }} for the subscription {{ . }}{{ end }}"
          action: >-
            `waybill list{{ with $labels.subscription }} --subscription {{ . }}{{ end }} --status dead` shows them;
            `waybill retry` or `waybill cancel` ends it.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilldeadevents

      - alert: WaybillEventsUnroutable
        expr: max without (instance) (waybill_unroutable_events) > 0
        for: 10m # This allows for a change of the routes.
        labels: { severity: warning }
        annotations:
          summary: "No route takes {{ $value }} events"
          action: Add a --to for their topic, or cancel them.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilleventsunroutable

      - alert: WaybillLogGrows
        # Checkpoints keep SQLite's write-ahead log below 10 MB; `waybill doctor` warns from 256 MiB, too.
        expr: max without (instance) (waybill_store_wal_bytes) > 256 * 1024 * 1024
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The write-ahead log has {{ $value | humanize1024 }}B"
          action: Some program keeps a read transaction open; end it.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillloggrows

      - alert: WaybillBufferNearlyFull
        # This needs max_events in the URL. That limit counts all undelivered events, dead ones included.
        expr: >-
          sum without (status) (waybill_events{status=~"pending|in_progress|failed"}) / waybill_store_limit_events > 0.8
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The buffer holds {{ $value | humanizePercentage }} of max_events"
          action: Behind it events are refused or dropped, as on_full says. Bring the destination back.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillbuffernearlyfull

      - alert: WaybillBufferFileNearlyFull
        # The file may take three quarters of max_bytes. Delivered events can be purged to make room, so a full file
        # matters only when most of its events are undelivered.
        expr: >-
          waybill_store_file_bytes / waybill_store_limit_bytes > 0.65 and
          sum without (status) (waybill_events{status=~"pending|in_progress|failed"})
          / sum without (status) (waybill_events) > 0.8
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The buffer's file has {{ $value | humanizePercentage }} of max_bytes"
          action: Behind it events are refused or dropped, as on_full says. Bring the destination back.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillbufferfilenearlyfull

      - alert: WaybillEventsDropped
        # With on_full=drop_oldest, these events are lost.
        expr: max without (instance) (increase(waybill_events_dropped_total[10m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "A full buffer dropped {{ $value | humanize }} events"
          action: Raise the bound, or bring the destination back.
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilleventsdropped

      - alert: WaybillStoreSalvaged
        # A salvage happens before a process can be scraped, so no increase of a counter would show the first one.
        expr: >-
          max without (instance) (waybill_events_lost_total
                                  and time() - waybill_store_salvaged_timestamp_seconds < 86400)
        labels: { severity: warning }
        annotations:
          summary: "A damaged file was salvaged; {{ $value | humanize }} events are lost in all"
          action: "`waybill check` names the lost events and the damaged file."
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillstoresalvaged

      - alert: WaybillSourceDown
        # The second half finds a `waybill consume` that has reported within the last day and is gone.
        expr: >-
          min by (job, store, source) (waybill_source_up) == 0
          or (max by (job, store, source) (max_over_time(waybill_source_events_total[1d]))
              unless max by (job, store, source) (waybill_source_up))
        for: 5m # A restart of the broker or the consumer takes less.
        labels: { severity: warning }
        annotations:
          summary: "The source {{ $labels.source }} is down"
          action: "`waybill stats` says whether anybody reads it, and gives the last error."
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillsourcedown

      - alert: WaybillSourceLagging
        # A small lag counts only if it never falls, since a source may catch up between two scrapes.
        expr: >-
          max without (instance) (waybill_source_lag_seconds > 300
          or (waybill_source_lag_seconds > 0 unless resets(waybill_source_lag_seconds[5m]) > 0))
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The source {{ $labels.source }} is behind by {{ $value | humanizeDuration }}"
          action: "`waybill stats` shows how much waits, and any error."
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillsourcelagging

      - alert: WaybillSourceLostMessages
        expr: max without (instance) (increase(waybill_source_lost_messages_total[10m])) > 0
        labels: { severity: critical }
        annotations:
          summary: A broker could no longer give messages that were not consumed yet
          action: "`waybill stats` names the source and the cause."
          runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillsourcelostmessages
