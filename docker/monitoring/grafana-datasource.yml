# SPDX-License-Identifier: Apache-2.0
apiVersion: 1
datasources:
  - name: Prometheus
    uid: prometheus
    type: prometheus
    access: proxy
    url: http://prometheus:9090
    isDefault: true
    jsonData:
      # Grafana derives $__rate_interval from this. Keep it equal to scrape_interval in prometheus.yml.
      timeInterval: 15s
