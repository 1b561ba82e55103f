# MariaDB, a relay, the API with its dashboard, Prometheus and Grafana. docs/operating/service.md makes the file .env.
name: waybill

x-waybill: &waybill
  build: { context: ../../.., dockerfile: tools/packaging/container/Dockerfile }
  # After a reboot the engine ignores depends_on: a start before the database's fails, and is repeated.
  restart: unless-stopped
  stop_grace_period: 30s # --shutdown-deadline, and time to settle
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-store: &store
  WAYBILL_STORE: mysql://waybill@mariadb/shop
  WAYBILL_MYSQL_PASSWORD: ${DB_PASSWORD:?see docs/operating/service.md}

services:
  mariadb:
    image: mariadb:10.11
    restart: unless-stopped
    environment:
      MARIADB_RANDOM_ROOT_PASSWORD: "yes"
      MARIADB_DATABASE: shop
      MARIADB_USER: waybill
      MARIADB_PASSWORD: ${DB_PASSWORD:?see docs/operating/service.md}
    volumes: ["mariadb:/var/lib/mysql"]
    healthcheck:
      test: [CMD, healthcheck.sh, --connect, --innodb_initialized]
      interval: 5s
      start_period: 2m

  relay:
    <<: *waybill
    command: [relay]
    environment:
      <<: *store
      WAYBILL_CREATE_TABLES: "true"
      WAYBILL_TO: "${DESTINATION:-stdout:}"
    depends_on:
      mariadb: { condition: service_healthy }

  serve:
    <<: *waybill
    command: [serve]
    environment:
      <<: *store
      WAYBILL_TOKENS: /etc/tokens
    configs:
      - { source: tokens, target: /etc/tokens, uid: "65534", mode: 0400 }
    ports: ["127.0.0.1:8080:8080"]
    depends_on:
      relay: { condition: service_healthy } # it creates the tables

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    configs:
      - { source: read-token, target: /etc/prometheus/waybill.token }
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:?see docs/operating/service.md}
    configs:
      - { source: datasource, target: /etc/grafana/provisioning/datasources/waybill.yml }
      - { source: boards, target: /etc/grafana/provisioning/dashboards/waybill.yml }
    volumes:
      - ../monitoring/grafana.json:/etc/grafana/boards/waybill.json:ro
      - grafana:/var/lib/grafana
    ports: ["127.0.0.1:3000:3000"]

configs:
  tokens:
    content: |
      operate operator ${OPERATE_TOKEN:?see docs/operating/service.md}
      ingest producer ${INGEST_TOKEN:?see docs/operating/service.md}
      read prometheus ${READ_TOKEN:?see docs/operating/service.md}
  read-token:
    content: ${READ_TOKEN:?see docs/operating/service.md}
  datasource:
    content: |
      apiVersion: 1
      datasources:
        - { name: Prometheus, type: prometheus, access: proxy, url: "http://prometheus:9090", isDefault: true }
  boards:
    content: |
      apiVersion: 1
      providers:
        - { name: waybill, type: file, options: { path: /etc/grafana/boards } }

volumes:
  mariadb:
  prometheus:
  grafana:
