// SPDX-License-Identifier: Apache-2.0
//
// The segment map: keys run downwards, time runs to the right, each segment is a tile, and colour shows its rate.
// The arrow keys and a table give the same details as the pointer.

import { type Band, type HeatColumn, type History, type PastSegment, type Rates, segmentName } from "./api";
import { h, onResize, render } from "./dom";
import { axisLimit, byteAxisLimit, byteRate, clock, counted, keyRange, short, timeTicks } from "./format";
import {
  type Heat,
  heatColour,
  heatShare,
  keysOf,
  type Life,
  lastPeriod,
  livesIn,
  segmentsIn,
  sum,
  withHistory,
} from "./heat";
import { type Column, card, choice, pagedTable } from "./widgets";

const LEFT = 44;
const TOP = 8;
const BOTTOM = 26;

const PERIODS: [string, string][] = [
  ["60", "1 minute"],
  ["300", "5 minutes"],
  ["3600", "1 hour"],
  ["86400", "24 hours"],
];

const eventRate = (rate: number) => `${short(rate)} events/s`;
const keyOfLife = (life: Life) => `${keysOf(life)} ${life.begin_ms}`;

export class SegmentMap {
  private readonly canvas = h("canvas", { "aria-hidden": "true" });
  private readonly cursor = h("div", { class: "cursor", hidden: true });
  private readonly tip = h("div", { class: "tip", hidden: true });
  private readonly note = h("div", { class: "note" });
  private readonly plot = h(
    "div",
    { class: "plot", tabindex: 0, role: "application", "aria-label": "Segment map", "aria-describedby": "map-help" },
    this.canvas,
    this.note,
    this.cursor,
    this.tip,
  );
  private readonly spoken = h("div", { class: "unseen", "aria-live": "polite" });
  private readonly summary = h("span", { id: "map-summary" });
  private readonly scale = h("div", { class: "scale" });
  private readonly rows = h("div");
  private readonly details = h("details", {}, h("summary", {}, "Show the map as a table"), this.rows);
  private readonly showRows = pagedTable(this.rows, "Segments over time", this.tableColumns(), keyOfLife);
  private readonly period = choice("Last", "period", PERIODS, "300", () => this.periodChanged());
  private readonly unit = choice(
    "Rate in",
    "unit",
    [
      ["policy", "auto"],
      ["events", "events"],
      ["bytes", "bytes"],
    ],
    "policy",
    () => this.draw(),
  );
  readonly element = card(
    "Segment map",
    [this.unit.element, this.period.element],
    this.plot,
    h(
      "div",
      { class: "map-footer" },
      h(
        "p",
        { id: "map-help" },
        this.summary,
        h("span", { class: "unseen" }, " The arrow keys move through time and keys. A table follows the map."),
      ),
      this.scale,
    ),
    this.details,
    this.spoken,
  );

  private heat: Heat | undefined;
  private history: PastSegment[] = [];
  // The server's clock minus the browser's.
  private skewMs = 0;
  private columns: HeatColumn[] = [];
  private lives: Life[] = [];
  // The pointer stays at its place on the screen. The keyboard's cursor stays at its time, and follows the present
  // while `ms` is infinite.
  private pointer: { x: number; y: number } | undefined;
  private keyboard: { ms: number; key: number } | undefined;

  /** `onColumns` gets the columns of the chosen period whenever they change. */
  constructor(
    signal: AbortSignal,
    private readonly onColumns: (columns: HeatColumn[]) => void,
  ) {
    const { plot } = this;
    onResize(plot, signal, () => this.draw());
    document.addEventListener("themechange", () => this.draw(), { signal });
    this.details.ontoggle = () => this.draw();
    plot.onpointermove = plot.onpointerdown = (event) => {
      const box = plot.getBoundingClientRect();
      this.pointer = { x: event.clientX - box.left, y: event.clientY - box.top };
      this.showCursor();
    };
    plot.onpointerleave = (event) => {
      // A finger leaves as soon as it lifts, and its details should stay.
      if (event.pointerType === "mouse") this.pointer = undefined;
      this.showCursor();
    };
    plot.onfocus = () => plot.matches(":focus-visible") && this.move("End");
    plot.onblur = () => this.move("Escape");
    plot.onkeydown = (event) => {
      if (!event.altKey && !event.ctrlKey && !event.metaKey && this.move(event.key)) event.preventDefault();
    };
  }

  showHeat(heat: Heat): void {
    this.heat = heat;
    this.periodChanged();
  }

  showHistory(history: History): void {
    this.history = history.segments;
    this.skewMs = history.time_ms - Date.now();
    this.periodChanged();
  }

  private periodChanged(): void {
    if (!this.heat) return;
    const ms = Number(this.period.value()) * 1000;
    this.columns = lastPeriod(withHistory(this.heat.columns, this.history, Date.now() + this.skewMs), ms);
    const isIdle = this.columns.every((column) => column.bands.every((band) => band.bytes_per_second === 0));
    this.lives = livesIn(this.columns);
    render(this.note, isIdle && h("p", {}, "No recent writes. Colours appear as events arrive."));
    this.onColumns(isIdle ? [] : this.columns);
    this.draw();
  }

  private get inBytes(): boolean {
    return this.unit.value() === "bytes" || (this.unit.value() === "policy" && this.heat?.scaling.type === "kib");
  }

  /** The policy's target for one segment, if it has the map's unit. */
  private get target(): number | undefined {
    const { type, target_rate = 0 } = this.heat?.scaling ?? {};
    if (this.inBytes) return type === "kib" ? target_rate * 1024 : undefined;
    return type === "events" ? target_rate : undefined;
  }

  private rateOf(rates: Rates): number {
    return this.inBytes ? rates.bytes_per_second : rates.events_per_second;
  }

  private spelled(rate: number): string {
    return this.inBytes ? byteRate(rate) : eventRate(rate);
  }

  private get begin(): number {
    return this.columns[0]?.begin_ms ?? 0;
  }

  private get end(): number {
    return this.columns.at(-1)?.end_ms ?? 1;
  }

  private axes() {
    const { begin, end } = this;
    const width = this.plot.clientWidth - LEFT;
    const height = this.plot.clientHeight - TOP - BOTTOM;
    const x = (ms: number) => Math.round(LEFT + ((ms - begin) / (end - begin)) * width);
    const y = (key: number) => Math.round(TOP + key * height);
    return { x, y, width, height };
  }

  private nameOf(band: Band, column: HeatColumn): string {
    if (band.segments > 1) return counted(band.segments, "segment");
    const keys = keysOf(band);
    const found = this.history.filter((one) => one.created_ms <= column.end_ms && keysOf(one) === keys).at(-1);
    return found ? `Segment ${segmentName(found.id)}` : "Segment";
  }

  private draw(): void {
    const { canvas, plot, lives, target, inBytes } = this;
    const pen = canvas.getContext("2d");
    const { x, y, width } = this.axes();
    if (!pen || width <= 0) return;
    canvas.width = plot.clientWidth * devicePixelRatio;
    canvas.height = plot.clientHeight * devicePixelRatio;
    pen.scale(devicePixelRatio, devicePixelRatio);

    const heatOf = (band: Band) => (inBytes ? band.bytes_per_second : band.events_per_second) / band.segments;
    const hottest = Math.max(0, ...this.columns.map((column) => Math.max(...column.bands.map(heatOf))));
    // The brief overload before a split must not dominate the scale.
    const limit = (inBytes ? byteAxisLimit : axisLimit)(target ? 1.5 * target : hottest);
    // With a target, the differences near it matter most.
    const knee = target ? target / 2 : inBytes ? 64 : 1;
    this.describe(limit, knee);
    if (lives.length === 0) return;

    const style = getComputedStyle(plot);
    pen.font = `12px ${style.fontFamily}`;
    pen.textBaseline = "middle";
    pen.textAlign = "right";
    for (const life of lives) {
      const [left, top] = [x(life.begin_ms), y(life.min_key)];
      const [across, down] = [x(life.end_ms) - left, y(life.max_key) - top];
      // A gap separates the tiles, unless it would hide them.
      const gap = (size: number) => (size >= 12 ? 2 : size >= 4 ? 1 : 0);
      pen.save();
      pen.beginPath();
      pen.roundRect(left, top, Math.max(1, across - gap(across)), Math.max(1, down - gap(down)), down >= 12 ? 3 : 0);
      pen.clip();
      for (const { column, band } of life.cells) {
        pen.fillStyle = heatColour(heatShare(heatOf(band), limit, knee));
        pen.fillRect(x(column.begin_ms), top, x(column.end_ms) - x(column.begin_ms) + 1, down + 1);
      }
      // The outline tells idle tiles apart.
      pen.strokeStyle = "rgb(128 124 160 / 30%)";
      pen.lineWidth = 2;
      if (across >= 4 && down >= 4) pen.stroke();
      const now = life.end_ms === this.end && life.cells.at(-1)?.band;
      const label = now && down >= 20 && this.spelled(this.rateOf(now));
      const room = label ? pen.measureText(label).width + 12 : 0;
      if (label && across >= room + 16) {
        pen.fillStyle = "rgb(10 8 30 / 62%)";
        pen.beginPath();
        pen.roundRect(left + across - 6 - room, top + down / 2 - 9, room, 16, 8);
        pen.fill();
        pen.fillStyle = "white";
        pen.fillText(label, left + across - 12, top + down / 2);
      }
      pen.restore();
    }

    pen.fillStyle = style.color;
    for (const key of [0, 0.25, 0.5, 0.75, 1]) pen.fillText(String(key), LEFT - 7, y(key));
    pen.textAlign = "center";
    for (const tick of timeTicks(this.begin, this.end, Math.floor(width / 80))) {
      if (x(tick.ms) > LEFT + width - 28) continue;
      pen.fillRect(x(tick.ms), y(1), 1, 4);
      pen.fillText(tick.label, x(tick.ms), y(1) + 15);
    }
    pen.rotate(-Math.PI / 2);
    pen.fillText("Keys", -y(0.5), 7);
    this.showCursor();
  }

  /** Updates the summary, the legend and the table. */
  private describe(limit: number, knee: number): void {
    const { target, columns } = this;
    const counts = columns.map(segmentsIn);
    const [fewest, most] = [Math.min(...counts), Math.max(...counts)];
    const range = `${fewest < most ? `${fewest} to ` : ""}${counted(most, "segment")}`;
    render(this.summary, columns.length > 0 && `${range} from ${clock(this.begin)} to ${clock(this.end)}.`);

    const ramp = h("div", { class: "ramp" });
    ramp.style.background = `linear-gradient(to right, ${[0, 0.2, 0.4, 0.6, 0.8, 1].map(heatColour)})`;
    if (target) {
      const mark = ramp.appendChild(h("span", {}, `target ${this.inBytes ? byteRate(target) : short(target)}`));
      mark.style.left = `${100 * heatShare(target, limit, knee)}%`;
    }
    // Not render(), which would copy the styles as attributes. The security policy forbids that.
    this.scale.replaceChildren("0", ramp, `${this.spelled(limit)} per segment, log scale`);
    if (this.details.open) {
      this.showRows([...this.lives].sort((a, b) => b.end_ms - a.end_ms || a.min_key - b.min_key));
    }
  }

  private tableColumns(): Column<Life>[] {
    const mean = (life: Life) =>
      sum(life.cells, ({ column, band }) => this.rateOf(band) * (column.end_ms - column.begin_ms)) /
      (life.end_ms - life.begin_ms);
    const peak = (life: Life) => Math.max(...life.cells.map(({ band }) => this.rateOf(band)));
    return [
      { title: "Keys", cell: (life) => keyRange(life.min_key, life.max_key) },
      { title: "Segments", cell: (life) => String(life.segments) },
      { title: "From", cell: (life) => clock(life.begin_ms) },
      { title: "Until", cell: (life) => (life.end_ms === this.end ? "now" : clock(life.end_ms)) },
      { title: "Mean rate", cell: (life) => this.spelled(mean(life)), class: "number" },
      { title: "Peak rate", cell: (life) => this.spelled(peak(life)), class: "number" },
    ];
  }

  private cellAt({ ms, key }: { ms: number; key: number }): { column: HeatColumn; band: Band } | undefined {
    const column = this.columns.find((one) => one.end_ms > ms) ?? this.columns.at(-1);
    const band = column?.bands.find((one) => one.max_key > key);
    return column && band && { column, band };
  }

  /** Moves the keyboard's cursor. Returns whether the map uses this key. */
  private move(name: string): boolean {
    const place = this.keyboard ?? { ms: Infinity, key: 0 };
    const cell = this.cellAt(place);
    const step = <Item>(items: Item[], item: Item, by: number) => items[items.indexOf(item) + by] ?? item;
    if (name === "Escape" || !cell) this.keyboard = undefined;
    else if (name === "Home" || name === "End") this.keyboard = { ...place, ms: name === "Home" ? 0 : Infinity };
    else if (name === "ArrowUp" || name === "ArrowDown") {
      const band = step(cell.column.bands, cell.band, name === "ArrowUp" ? -1 : 1);
      this.keyboard = { ...place, key: (band.min_key + band.max_key) / 2 };
    } else if (name === "ArrowLeft" || name === "ArrowRight") {
      const column = step(this.columns, cell.column, name === "ArrowLeft" ? -1 : 1);
      this.keyboard = { ...place, ms: (column.begin_ms + column.end_ms) / 2 };
    } else return false;
    this.pointer = undefined;
    // Only a key press makes a screen reader speak; each refresh would be too much.
    render(this.spoken, this.showCursor().join(". "));
    return cell !== undefined;
  }

  /** Outlines the chosen cell and shows its details, which it also returns. */
  private showCursor(): string[] {
    const { pointer, cursor, tip, target } = this;
    const { x, y, width, height } = this.axes();
    const place =
      pointer && pointer.x >= LEFT && pointer.y >= TOP
        ? { ms: this.begin + ((pointer.x - LEFT) / width) * (this.end - this.begin), key: (pointer.y - TOP) / height }
        : this.keyboard;
    const cell = place && this.cellAt(place);
    cursor.hidden = tip.hidden = !cell;
    if (!cell) return [];
    const { column, band } = cell;
    const lines = [
      `${this.nameOf(band, column)}, keys ${keyRange(band.min_key, band.max_key)}`,
      `${eventRate(band.events_per_second)}, ${byteRate(band.bytes_per_second)}`,
      ...(target ? [`${Math.round((100 * this.rateOf(band)) / band.segments / target)}% of the target`] : []),
      `${clock(column.begin_ms)} to ${clock(column.end_ms)}`,
    ];
    render(
      tip,
      lines.map((line) => h("div", {}, line)),
    );
    const [left, right, top, bottom] = [x(column.begin_ms), x(column.end_ms), y(band.min_key), y(band.max_key)];
    cursor.style.cssText = `left:${left}px;top:${top}px;width:${right - left}px;height:${bottom - top}px`;
    const at = pointer ?? { x: left, y: (top + bottom) / 2 };
    const beside = at.x > LEFT + width / 2 ? at.x - tip.offsetWidth - 14 : at.x + 14;
    const within = (value: number, most: number) => `${Math.max(0, Math.min(value, most))}px`;
    tip.style.left = within(beside, LEFT + width - tip.offsetWidth);
    tip.style.top = within(at.y - tip.offsetHeight / 2, TOP + height - tip.offsetHeight);
    return lines;
  }
}
