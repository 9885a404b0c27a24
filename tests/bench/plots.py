# SPDX-License-Identifier: Apache-2.0
"""Plots as SVG, by gnuplot."""

import os
import shutil
import subprocess

COLOURS = ("#3b6ea5", "#c4572e", "#4f8f4f", "#8a5fa8", "#a58a2e", "#555555")
HEAD = """set encoding utf8
set terminal svg size {width},{height} font "sans,12" background "white"
set output "{path}"
set border 3
set tics nomirror
set grid ytics lc rgb "#dddddd"
"""


def gnuplot(path, script, width=900, height=500):
    """Draws into the file `path`. False when there is no gnuplot."""
    if not shutil.which("gnuplot"):
        return False
    done = subprocess.run(
        ["gnuplot"],
        input=HEAD.format(width=width, height=height, path=path) + script,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode != 0:
        raise SystemExit(f"gnuplot could not draw {path}: {done.stderr[-2000:]}")
    return True


def quoted(text):
    return '"' + text.replace("\\", "\\\\").replace('"', "'") + '"'


def block(name, rows):
    """Formats the rows as the gnuplot data block $name."""
    return f"${name} << EOD\n" + "\n".join(" ".join(str(cell) for cell in row) for row in rows) + "\nEOD\n"


def plot_segments(path, counts, rates, spread):
    """Throughput and latency by number of segments. False when there is no gnuplot.

    spread(what, rate, segments) returns the median, the lowest and the highest round of a figure.
    """
    data = ""
    throughputs, latencies = [], []
    for i, rate in enumerate(rates):
        cells = [[cell for what in ("e/s", "p50, ms", "p99, ms") for cell in spread(what, rate, n)] for n in counts]
        data += block(f"rate{i}", [[n, *row] for n, row in zip(counts, cells, strict=True)])
        line = f'lw 2 ps 0.7 lc rgb "{COLOURS[i % len(COLOURS)]}"'
        throughputs.append(f'$rate{i} using 1:2:3:4 with yerrorlines pt 7 {line} title "{rate:,} offered"')
        latencies.append(f'$rate{i} using 1:8:9:10 with yerrorlines pt 7 {line} title "p99 at {rate:,}"')
        latencies.append(f'$rate{i} using 1:5 with linespoints pt 6 dt 2 {line} title "p50 at {rate:,}"')
    rate_tics = ", ".join(f'"{max(rates) * step // 5:,}" {max(rates) * step // 5}' for step in range(6))
    script = f"""{data}
set multiplot layout 1,2 title "The same load over more and more segments: events of 1 KB, synced to disk"
set xlabel "segments (median and range of the rounds)"
set logscale x
set xrange [{counts[0] / 2}:{counts[-1] * 2}]
set xtics ({", ".join(f'"{n:,}" {n}' for n in counts)})
set key below maxrows 2 samplen 2
set bmargin 7
set title "Events acknowledged per second"
set yrange [0:{max(rates) * 1.15}]
set ytics ({rate_tics})
plot {", ".join(throughputs)}
set title "Write latency in ms"
set logscale y
set yrange [*:*]
set ytics autofreq
plot {", ".join(latencies)}
unset multiplot
"""
    return gnuplot(path, script, height=420)


def plot_year(path: os.PathLike | str, curves: dict[str, list]) -> bool:
    """One panel for each title, with its points by day. False when there is no gnuplot."""
    days = max(points[-1][0] for points in curves.values())
    script = f'set multiplot layout 3,3\nset xlabel "day"\nset xrange [0:{days}]\nset xtics 90\nset yrange [0:*]\n'
    script += 'set offsets 0, 0, graph 0.1, 0\nset tics font "sans,10"\nunset key\n'
    for title, points in curves.items():
        script += block("curve", points) + f"set title {quoted(title)} noenhanced\n"
        script += f'plot $curve with lines lw 2 lc rgb "{COLOURS[0]}"\n'
    return gnuplot(path, script + "unset multiplot\n", width=1000, height=660)


def plot_queue(path: os.PathLike | str, points: list) -> bool:
    """A point has the second, two rates, the backlog, the workers and the nodes. False when there is no gnuplot."""
    kill = next(point[0] for point in points if point[5] < points[0][5])
    blue, red, green, *_, grey = (f'lw 2 lc rgb "{colour}"' for colour in COLOURS)
    script = f"""{block("run", points)}
set multiplot layout 3,1 margins 0.09, 0.98, 0.13, 0.94 spacing 0, 0.05
set xrange [0:{points[-1][0]}]
set yrange [0:*]
set format x ""
set key top left reverse Left
set offsets 0, 0, graph 0.05, 0
set arrow from {kill}, graph 0 to {kill}, graph 1 nohead
set label 1 "kill -9 of the partition's node" at {kill}, graph 1.1 center
set ylabel "records/s"
set ytics 200
plot $run using 1:2 with lines {grey} title "written", $run using 1:3 with lines {blue} title "finished"
unset label 1
unset key
set ylabel "backlog"
set ytics 1000
plot $run using 1:4 with lines {red}
set ylabel "workers"
set ytics 10
set format x "%g"
set xlabel "seconds"
plot $run using 1:5 with steps {green}
unset multiplot
"""
    return gnuplot(path, script, height=480)
