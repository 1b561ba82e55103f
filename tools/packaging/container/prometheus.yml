# For compose.yaml. One job, since both report the same store; only `serve` asks for the token.
global: { scrape_interval: 15s }
rule_files: [alerts.yml]
scrape_configs:
  - job_name: waybill
    authorization: { credentials_file: waybill.token }
    static_configs:
      - targets: ["relay:8080", "serve:8080"]
