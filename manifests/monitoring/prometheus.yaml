# A Prometheus for a quorum on plain machines. The targets are those of `dmq-metadata dev`.
# With `management.port`, name that port. A second quorum gets a job of its own, such as `dmq-metadata-test`.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: dmq-metadata
    static_configs:
      - targets: ["localhost:8080", "localhost:8081", "localhost:8082"]
