# SPDX-License-Identifier: Apache-2.0
"""Plots as SVG, by gnuplot."""

import os
import shutil
import subprocess

COLOURS = ("#3b6ea5", "#c4572e", "#4f8f4f", "#555555")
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


def block(name, rows):
    """Formats the rows as the gnuplot data block $name."""
    return f"${name} << EOD\n" + "\n".join(" ".join(str(cell) for cell in row) for row in rows) + "\nEOD\n"


def plot_queue(path: os.PathLike | str, points: list) -> bool:
    """A point has the second, two rates, the backlog, the workers and the nodes. False when there is no gnuplot."""
    kill = next(point[0] for point in points if point[5] < points[0][5])
    blue, red, green, grey = (f'lw 2 lc rgb "{colour}"' for colour in COLOURS)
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
