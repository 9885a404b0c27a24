# SPDX-License-Identifier: Apache-2.0
#
# Prometheus' settings. Paths are relative to this file; setup.sh writes the files that they name.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: millrace
    file_sd_configs:
      - files: [targets.yml]
    # With security off, setup.sh deletes all lines from here on.
    scheme: https
    tls_config:
      ca_file: ca.pem
    basic_auth:
      username: compose-prometheus
      password_file: password
