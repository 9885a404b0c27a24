// SPDX-License-Identifier: Apache-2.0
//
// A small line chart of values against time.

import { h, onResize, render, svg } from "./dom";
import { axisLimit, clock, timeTicks } from "./format";
import { keep, kept, keptNames } from "./tab_storage";

/** A value for each series. An undefined value leaves a gap. */
export interface Sample {
  ms: number;
  values: (number | undefined)[];
}

export interface ChartOptions {
  name: string;
  series: string[];
  format(value: number): string;
  limit?(highest: number): number;
  /** Appears while the chart has no value. */
  emptyText: string;
  /** The name under which the tab keeps the samples of add(). */
  keptAs?: string | undefined;
}

const KEPT_MS = 300_000;

let serverAheadMs = 0;

/** Lets a chart join the server's samples with its own, even if the two clocks differ. */
export function noteServerTime(ms: number): void {
  serverAheadMs = ms - Date.now();
}

/** Also drops the charts that have no recent sample, which bounds the storage. */
function keptSamples(name: string): Sample[] {
  for (const other of keptNames().filter((one) => one.startsWith("chart "))) {
    if ((kept<Sample[]>(other)?.at(-1)?.ms ?? 0) < Date.now() - KEPT_MS) keep(other, undefined);
  }
  // JSON has turned each gap into null.
  return (kept<Sample[]>(`chart ${name}`) ?? []).map(({ ms, values }) => ({
    ms,
    values: values.map((one) => one ?? undefined),
  }));
}

const HEIGHT = 132;
const TOP = 8;
const BOTTOM = HEIGHT - 22;
const LEFT = 68;

export class Chart {
  private readonly picture = h("div", { class: "picture" });
  private readonly legend = h("div", { class: "legend" });
  readonly element = h("div", { class: "chart" }, this.legend, this.picture);
  private samples: Sample[] = [];
  private pointerX: number | undefined;

  constructor(
    signal: AbortSignal,
    private readonly options: ChartOptions,
  ) {
    if (options.keptAs) this.samples = keptSamples(options.keptAs);
    onResize(this.picture, signal, () => this.draw());
    this.picture.onpointermove = (event) => this.point(event.clientX - this.picture.getBoundingClientRect().left);
    this.picture.onpointerleave = () => this.point(undefined);
  }

  show(samples: Sample[]): void {
    this.samples = samples;
    this.draw();
  }

  /** Adds the present values, and keeps five minutes. The server's `past` fills the times when the page did not poll. */
  add(values: Sample["values"], past: Sample[] = []): void {
    const ms = Date.now();
    const polledMs = this.samples.at(-1)?.ms ?? 0;
    const missed = past
      .map((sample) => ({ ...sample, ms: sample.ms - serverAheadMs }))
      .filter((sample) => ms - polledMs > 10_000 && sample.ms > polledMs);
    const recent = [...this.samples, ...missed].filter((sample) => sample.ms > ms - KEPT_MS && sample.ms < ms);
    // No line may cross a time that has no samples.
    if (missed.length === 0 && ms - (recent.at(-1)?.ms ?? ms) > 20_000) recent.push({ ms: ms - 1, values: [] });
    this.show([...recent, { ms, values }]);
    if (this.options.keptAs) keep(`chart ${this.options.keptAs}`, this.samples);
  }

  private point(x: number | undefined): void {
    this.pointerX = x;
    this.draw();
  }

  private draw(): void {
    const { samples, options, pointerX } = this;
    const values = samples.flatMap((sample) => sample.values).filter((value) => value !== undefined);
    const last = samples.at(-1);
    const width = this.picture.clientWidth;
    if (!last || values.length === 0 || width <= LEFT) {
      render(this.legend);
      render(this.picture, h("div", { class: "empty" }, options.emptyText));
      return;
    }
    const highest = Math.max(...values);
    const limit = (options.limit ?? axisLimit)(highest);
    const begin = Math.min(samples[0]?.ms ?? last.ms, last.ms - 5000);
    const x = (ms: number) => LEFT + ((ms - begin) / (last.ms - begin)) * (width - LEFT - 4);
    const y = (value: number) => BOTTOM - (value / limit) * (BOTTOM - TOP);
    const distance = (sample: Sample) => Math.abs(x(sample.ms) - (pointerX ?? width));
    const shown = samples.reduce((best, sample) => (distance(sample) <= distance(best) ? sample : best));

    const grid = [0, limit / 2, limit].map((value) => [
      svg("line", { class: "grid", x1: LEFT, x2: width, y1: y(value), y2: y(value) }),
      svg("text", { x: LEFT - 8, y: y(value) + 4, "text-anchor": "end" }, options.format(value)),
    ]);
    const ticks = timeTicks(begin, last.ms, Math.floor((width - LEFT) / 70))
      .filter((tick) => x(tick.ms) < width - 26)
      .map((tick) => svg("text", { x: x(tick.ms), y: HEIGHT - 4, "text-anchor": "middle" }, tick.label));
    const lines = options.series.map((_, series) => {
      const runs: [number, number][][] = [[]];
      for (const { ms, values } of samples) {
        const value = values[series];
        if (value === undefined) runs.push([]);
        else runs.at(-1)?.push([x(ms), y(value)]);
      }
      const drawn = runs.filter((run) => run.length > 0);
      const area = drawn.map((run) => `M${run[0]?.[0]},${BOTTOM} ${run.join(" ")}V${BOTTOM}`).join("");
      const value = shown.values[series];
      return svg(
        "g",
        { class: `series-${series}` },
        svg("path", { class: "area", d: area }),
        svg("path", { class: "line", d: drawn.map((run) => `M${run.join(" ")}h0`).join("") }),
        value !== undefined && svg("circle", { cx: x(shown.ms), cy: y(value), r: 3 }),
      );
    });
    const label = `${options.name} since ${clock(begin)}. Highest value: ${options.format(highest)}.`;
    render(this.picture, svg("svg", { width, height: HEIGHT, role: "img", "aria-label": label }, grid, ticks, lines));
    render(
      this.legend,
      options.series.map((name, series) => {
        const value = shown.values[series];
        const text = value === undefined ? "–" : options.format(value);
        return h("span", { class: `key series-${series}` }, `${name} `, h("b", {}, text));
      }),
      pointerX !== undefined && h("span", {}, clock(shown.ms)),
    );
  }
}
