# SPDX-License-Identifier: Apache-2.0
#
# The settings of `scripts/flink.sh sql`: each query runs in the client's own process.
execution.target: local
execution.attached: true
jobmanager.bind-host: 127.0.0.1
taskmanager.bind-host: 127.0.0.1
rest.bind-address: 127.0.0.1
sql-client.execution.result-mode: tableau
table.dml-sync: true
