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
        # BookKeeper 4.18 words these lines differently, so the patterns hold only what all versions share.
        case $line in
        *"Closed RequestProcessor"* | *"Failed to start "[Cc]omponent*) has_failed=true ;;
        *"Started component"*) $has_failed && end_bookie && continue ;;
        # If the shutdown overtakes the main thread, that thread dies before it reports a start, and the others stay.
        *'Exception in thread "main"'*) pass_on "$line" && end_bookie && continue ;;
        esac
        pass_on "$line"
    done
}
end_bookie() {
    pass_on "bookie.sh: the bookie failed to start, so its process ends. The lines above give the cause."
    kill "$$" 2>/dev/null || true
}
pass_on() { printf '%s\n' "$1" 2>/dev/null || true; }

exec "${@:?the command of the bookie is missing}" > >(watch_start) 2>&1
