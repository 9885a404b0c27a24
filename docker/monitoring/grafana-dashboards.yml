# SPDX-License-Identifier: Apache-2.0
apiVersion: 1
providers:
  - name: Millrace
    type: file
    options:
      path: /grafana-config/dashboards
