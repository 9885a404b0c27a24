#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# setup.sh PROMETHEUS-DIR GRAFANA-DIR HOST:PORT...: writes the settings and passwords of Prometheus and Grafana, for
# the profile "monitoring" of compose.yml. A second run keeps the passwords.
set -euo pipefail

here=$(dirname "${BASH_SOURCE[0]}")
prometheus=$1
grafana=$2
shift 2
[[ ,${PROFILES:-}, != *,node4,* ]] || set -- "$@" "$NODE4"
# Both programs run as users of their own images. Each mounts only its own directory, so neither sees the other's password.
umask 022

make_password() {
    [[ -s $1 ]] || head -c 18 /dev/urandom | base64 | tr '+/' '-_' >"$1"
}

install -m 644 "$here/prometheus.yml" "$here/alerts.yml" "$prometheus"
printf -- '- targets: ["%s"]\n' "$@" >"$prometheus/targets.yml"
if [[ $MILLRACE_SECURITY == off ]]; then
    sed -i '/With security off/,$d' "$prometheus/prometheus.yml"
else
    user=compose-prometheus
    make_password "$prometheus/password"
    install -m 644 "$MILLRACE_SECRETS_DIR/ca.pem" "$prometheus"
    # This rule covers the metrics and the status, but no stream.
    change=(add "$user" --rule 'prn::/,READ')
    ! grep -q "^$user:" "$MILLRACE_SECRETS_DIR/users" || change=(passwd "$user")
    millrace user "${change[@]}" <"$prometheus/password"
    millrace user login "$user" --login password
fi

make_password "$grafana/admin.password"
install -D -m 644 "$here/dashboard.json" "$grafana/dashboards/millrace.json"
install -D -m 644 "$here/grafana-datasource.yml" "$grafana/provisioning/datasources/millrace.yml"
install -D -m 644 "$here/grafana-dashboards.yml" "$grafana/provisioning/dashboards/millrace.yml"
# Grafana logs an error for each of these that is missing.
mkdir -p "$grafana"/provisioning/{alerting,plugins}
