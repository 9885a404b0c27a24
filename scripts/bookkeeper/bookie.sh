#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# bookie.sh COMMAND...: runs a bookie of Apache's in place of this process, and ends it if its start fails.
#
# A bookie whose start fails shuts its storage down, but keeps its process and its port, and logs that it has started.
# So no service manager restarts it. A quick restart after a crash is enough: the bookie waits one session timeout for
# its old registration to expire, and ZooKeeper may take a tick longer.
set -euo pipefail

# Passes the bookie's log on, without a false report of a start.
watch_start() {
    # A signal to the whole process group must not cut off the log of the shutdown.
    trap '' INT TERM
    local line is_closed=false
    while IFS= read -r line; do
        if [[ $line == *"Closed RequestProcessor"* ]]; then
            is_closed=true
        elif [[ $line == *"Started component bookie-server"* ]]; then
            if $is_closed; then
                echo "bookie.sh: the bookie failed to start, so its process ends. The lines above give the cause."
                kill "$$"
            else
                printf '%s\n' "$line"
            fi
            exec cat
        fi
        printf '%s\n' "$line"
    done
}

exec "${@:?the command of the bookie is missing}" > >(watch_start) 2>&1
