#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# report.sh OUT_DIRECTORY [--rounds N] [--quick] [--work DIRECTORY] [--publish [--resume]] [PART...]: measures Millrace against what bounds
# it and against its peers on this machine, and writes figures.md (report.py says how). Builds what is measured, unless MILLRACE names an
# executable in a build directory. Leaves out the figures that need Redis, etcd, PostgreSQL or Java if these are missing. --publish installs
# these and gnuplot, and writes the figures into the README and the manual.
# report.sh --pages: writes the pages again from their data.
set -euo pipefail
bench=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
source "$bench/../../scripts/packages.sh"

# Report help and bad arguments before the long build starts.
case " $* " in
*" -h "* | *" --help "*) exec python3 -B "$bench/report.py" --help ;;
*" --pages "*) exec python3 -B "$bench/report.py" "$@" ;;
esac
python3 -B "$bench/report.py" --check "$@"
if [[ " $* " == *" --publish "* ]]; then
    [[ -n ${MILLRACE:-} ]] || "$root/scripts/install-build.sh"
    install_packages "packages of the peers" install-peers.log zookeeper iproute2 nftables redis-server etcd-server \
        postgresql gnuplot-nox
fi
if [[ -z ${MILLRACE:-} ]]; then
    "$root/scripts/build.sh" release millrace millrace_check_history millrace_{controller,transaction,table_puts,queue_drain,state,year}_bench
    export MILLRACE=$root/build/release/bin/millrace
fi
exec python3 -B "$bench/report.py" "$@"
