# Alerts for Prometheus over what `waybill relay --listen`, `waybill work --listen` and `waybill serve` report.
#
# All processes of one store belong into one job: what they say about the store is the same, so that `without (instance)`
# makes one alert of it. The thresholds are for a store that is usually empty within seconds; change them to your own.
groups:
  - name: waybill
    rules:
      - alert: WaybillRelayMissing
        # No relay of any job reports. With several stores, name the job: absent(waybill_relay_ready{job="orders"}).
        expr: absent(waybill_relay_ready)
        for: 5m # a restart, and two scrapes
        labels: { severity: critical }
        annotations:
          summary: No relay reports
          action: Start one, or look why Prometheus does not reach it. Events are kept meanwhile.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillrelaymissing

      - alert: WaybillRelayNotReady
        expr: waybill_relay_ready == 0
        for: 2m # a store's restart takes less
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not deliver"
          action: Its /readyz and its log say why.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillrelaynotready

      - alert: WaybillStoreAway
        expr: waybill_store_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The store does not answer {{ $labels.instance }}"
          action: Look after the database; `waybill doctor` says more.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillstoreaway

      - alert: WaybillDestinationDown
        # 0 while a breaker is open. It probes by itself; the events wait.
        expr: min without (instance) (waybill_destination_up) == 0
        for: 5m # shorter ones pass unnoticed by anybody but the log
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.route }} is down"
          action: Look after the destination; `waybill stats` has its last error.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybilldestinationdown

      - alert: WaybillDestinationPaused
        expr: max without (instance) (waybill_destination_paused) == 1
        for: 1h # longer than most maintenance: it may have been forgotten
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.route }} is still paused"
          action: "`waybill resume` lets its events go."
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybilldestinationpaused

      - alert: WaybillRouteStaysDown
        # Its pause_after has passed, so this needs no time of its own.
        expr: max without (instance) (waybill_destination_auto_paused) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.route }} is paused, because it stays down"
          action: Look after the destination; it resumes by itself. `waybill stats` has its last error.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillroutestaysdown

      - alert: WaybillSubscriptionStaysDown
        # A warning only: the receiver of a subscription is often somebody else's.
        expr: max without (instance) (waybill_subscription_auto_paused) == 1
        labels: { severity: warning }
        annotations:
          summary: "The subscription {{ $labels.subscription }} is paused, because it stays down"
          action: Tell the receiver's owner; it resumes by itself. `waybill stats` has its last error.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillsubscriptionstaysdown

      - alert: WaybillTableAltered
        # Such rows are in no backlog, so no other alert sees them.
        expr: max without (instance) (waybill_table_findings{level="error"}) > 0
        for: 5m # a migration that is under way
        labels: { severity: critical }
        annotations:
          summary: "Another program has altered the table of events, and events are held up"
          action: "`waybill doctor` names the change; `waybill init` mends it."
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybilltablealtered

      - alert: WaybillBacklogHigh
        # A relay delivers thousands of events a second: what is still there after 10 minutes is not being worked off.
        expr: max without (instance) (waybill_backlog_events) > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} events wait"
          action: Look for a slow or failing destination, then add --workers.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillbackloghigh

      - alert: WaybillBacklogGrowing
        # More comes in than goes out, for an hour: 1 event a second is 3600 more by then.
        expr: max without (instance) (deriv(waybill_backlog_events[30m])) > 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The backlog grows by {{ $value | humanize }} events a second"
          action: Look for a slow or failing destination, then add --workers.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillbackloggrowing

      - alert: WaybillEventsStuck
        # The default --retry (1m,5m,30m,2h) keeps a failing event for 2 hours 36 minutes before it is dead.
        expr: max without (instance) (waybill_backlog_age_seconds) > 3 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The oldest event has waited for {{ $value | humanizeDuration }}"
          action: "`waybill show EVENT_NO` says what happens to it next."
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybilleventsstuck

      - alert: WaybillDeadEvents
        # Nobody tries them again by itself, so a single one is worth a look.
        expr: max without (instance) (waybill_dead_events) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} events are dead"
          action: "`waybill list --status dead` shows them; `waybill retry` or `waybill cancel` ends it."
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybilldeadevents

      - alert: WaybillEventsUnroutable
        expr: max without (instance) (waybill_unroutable_events) > 0
        for: 10m # after a change of the routes, say
        labels: { severity: warning }
        annotations:
          summary: "No route takes {{ $value }} events"
          action: Add a --to for their topic, or cancel them.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybilleventsunroutable

      - alert: WaybillLogGrows
        # SQLite's write-ahead log. Checkpoints keep it below 10 MB; `waybill doctor` warns from 256 MiB, too.
        expr: max without (instance) (waybill_store_wal_bytes) > 256 * 1024 * 1024
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The write-ahead log has {{ $value | humanize1024 }}B"
          action: Some program keeps a read transaction open; end it.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillloggrows

      - alert: WaybillBufferNearlyFull
        # With max_events in the URL. What counts there is all that is not delivered, dead events included.
        expr: >-
          sum without (status) (waybill_events{status=~"pending|in_progress|failed"}) / waybill_store_limit_events > 0.8
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The buffer holds {{ $value | humanizePercentage }} of max_events"
          action: Behind it events are refused or dropped, as on_full says. Bring the destination back.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillbuffernearlyfull

      - alert: WaybillBufferFileNearlyFull
        # With max_bytes, three quarters of which are the file's. A full file is no trouble while it has delivered events,
        # which make room; so most of them must be undelivered.
        expr: >-
          waybill_store_file_bytes / waybill_store_limit_bytes > 0.65 and
          sum without (status) (waybill_events{status=~"pending|in_progress|failed"})
          / sum without (status) (waybill_events) > 0.8
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The buffer's file has {{ $value | humanizePercentage }} of max_bytes"
          action: Behind it events are refused or dropped, as on_full says. Bring the destination back.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillbufferfilenearlyfull

      - alert: WaybillEventsDropped
        # on_full=drop_oldest: these are lost.
        expr: max without (instance) (increase(waybill_events_dropped_total[10m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "A full buffer dropped {{ $value | humanize }} events"
          action: Raise the bound, or bring the destination back.
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybilleventsdropped

      - alert: WaybillSourceLostMessages
        expr: max without (instance) (increase(waybill_source_lost_messages_total[10m])) > 0
        labels: { severity: critical }
        annotations:
          summary: A broker could no longer give messages that were not consumed yet
          action: "`waybill stats` names the source and the cause."
          runbook_url: file:///usr/share/doc/waybill/docs/alerts.md#waybillsourcelostmessages
