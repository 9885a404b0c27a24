#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# report.sh OUT_DIRECTORY [--rounds N] [--quick] [--work DIRECTORY] [--publish] [PART...]: measures Millrace on this
# machine, and writes figures.md (report.py says how). Builds what is measured, unless MILLRACE names an executable in a
# build directory. --publish installs the tools, and writes the figures into the README and the manual.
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
    install_packages "packages of the benchmarks" install-bench.log zookeeper iproute2 nftables kcat gnuplot-nox
fi
if [[ -z ${MILLRACE:-} ]]; then
    "$root/scripts/build.sh" release millrace millrace_check_history millrace_state_bench
    export MILLRACE=$root/build/release/bin/millrace
fi
exec python3 -B "$bench/report.py" "$@"
