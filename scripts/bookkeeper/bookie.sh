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
    # The watch must last as long as the bookie, through signals to the process group and a log on a full disk.
    trap '' HUP INT PIPE QUIT TERM
    local line has_failed=false
    while IFS= read -r line || [[ -n $line ]]; do
        case $line in
        *"Closed RequestProcessor"* | *"Failed to start Component"*) has_failed=true ;;
        *"Started component bookie-server"*)
            if $has_failed; then
                pass_on "bookie.sh: the bookie failed to start, so its process ends. The lines above give the cause."
                kill "$$" 2>/dev/null || true
                continue
            fi
            ;;
        esac
        pass_on "$line"
    done
}
pass_on() { printf '%s\n' "$1" 2>/dev/null || true; }

exec "${@:?the command of the bookie is missing}" > >(watch_start) 2>&1
