// SPDX-License-Identifier: Apache-2.0
//
// The data behind the segment map: columns of rates, the lives of segments across them, and the colour scale.

import {
  api,
  type Band,
  type HeatColumn,
  type Keys,
  type PastSegment,
  type Rates,
  type Scaling,
  type StreamName,
} from "./api";

export interface Heat {
  scaling: Scaling;
  columns: HeatColumn[];
}

// The server converts its monotonic times for each reply, so a column's start can differ a little between replies.
const JITTER_MS = 100;
const RELOAD_AFTER = 120;
const BANDS_MAX = 64;

/** Returns a function that loads the heatmap. A whole one can have megabytes, so most calls ask only for the news. */
export function heatLoader(name: StreamName): () => Promise<Heat> {
  let known: HeatColumn[] = [];
  let calls = 0;
  return async () => {
    // The server's columns get wider with age. A reload adopts them, which bounds the number of columns here.
    const since = calls++ % RELOAD_AFTER === 0 ? undefined : known.at(-1)?.begin_ms;
    const older = known.slice(0, -1);
    known = [];
    const reply = await api.heatmap(name, { since_ms: since ?? "" });
    const [first, ...others] = reply.columns.filter((column) => column.end_ms > (since ?? 0) + JITTER_MS);
    // After a gap, the server has restarted or the stream is a new one.
    const continues = first && since !== undefined && first.begin_ms <= since + JITTER_MS;
    known = continues ? [...older, { ...first, begin_ms: since }, ...others] : reply.columns;
    return { scaling: reply.scaling, columns: known };
  };
}

/** A column without load for each epoch. */
function idleColumns(history: PastSegment[], now: number): HeatColumn[] {
  const begins = [...new Set(history.map((segment) => segment.created_ms))].sort((a, b) => a - b);
  const byKey = [...history].sort((a, b) => a.min_key - b.min_key);
  return begins.flatMap((begin_ms, epoch) => {
    const segments = byKey.filter((one) => one.created_ms <= begin_ms && (one.sealed_ms ?? Infinity) > begin_ms);
    // The history may begin after this epoch, and then has only those of its segments that lived long enough.
    if (!segments.every((one, at) => one.min_key === (segments[at - 1]?.max_key ?? 0))) return [];
    if (segments.at(-1)?.max_key !== 1) return [];
    // The server's rule for bands. With another one, the map would show a scale that never happened.
    const size = Math.max(1, segments.length / BANDS_MAX);
    const bands: Band[] = [];
    for (let band = 0; band * size < segments.length; band++) {
      const part = segments.slice(Math.ceil(band * size), Math.ceil((band + 1) * size));
      const keys = { min_key: part[0]?.min_key ?? 0, max_key: part.at(-1)?.max_key ?? 1 };
      bands.push({ ...keys, segments: part.length, events_per_second: 0, bytes_per_second: 0 });
    }
    return { begin_ms, end_ms: begins[epoch + 1] ?? Math.max(now, begin_ms + 1000), bands };
  });
}

/**
 * The controller records rates only after a first write, and notices a manual scale only with the next write. So the
 * history of segments fills the idle time at the end.
 */
export function withHistory(columns: HeatColumn[], history: PastSegment[], now: number): HeatColumn[] {
  const last = columns.at(-1);
  if (!last) return idleColumns(history, now);
  if (totalOf(last).bytes_per_second > 0) return columns;
  const [first, ...others] = idleColumns(history, last.end_ms).filter((one) => one.end_ms > last.begin_ms);
  if (!first) return columns;
  const begin_ms = Math.max(first.begin_ms, last.begin_ms);
  const before = begin_ms > last.begin_ms ? [{ ...last, end_ms: begin_ms }] : [];
  return [...columns.slice(0, -1), ...before, { ...first, begin_ms }, ...others];
}

export function lastPeriod(columns: HeatColumn[], ms: number): HeatColumn[] {
  const begin = (columns.at(-1)?.end_ms ?? 0) - ms;
  return columns
    .filter((column) => column.end_ms > begin)
    .map((column) => ({ ...column, begin_ms: Math.max(begin, column.begin_ms) }));
}

export const sum = <Item>(items: Item[], value: (item: Item) => number) =>
  items.reduce((total, item) => total + value(item), 0);

export const totalOf = (column: HeatColumn): Rates => ({
  events_per_second: sum(column.bands, (band) => band.events_per_second),
  bytes_per_second: sum(column.bands, (band) => band.bytes_per_second),
});

export const segmentsIn = (column: HeatColumn) => sum(column.bands, (band) => band.segments);
export const keysOf = (keys: Keys) => `${keys.min_key} ${keys.max_key}`;

/** A band across the consecutive columns that have it: one tile of the map. */
export interface Life extends Keys {
  segments: number;
  begin_ms: number;
  end_ms: number;
  cells: { column: HeatColumn; band: Band }[];
}

/** Returns the oldest first. */
export function livesIn(columns: HeatColumn[]): Life[] {
  const lives: Life[] = [];
  let previous = new Map<number, Life>();
  for (const column of columns) {
    const current = new Map<number, Life>();
    for (const band of column.bands) {
      let life = previous.get(band.min_key);
      if (life?.max_key !== band.max_key || life.segments !== band.segments) {
        const { min_key, max_key, segments } = band;
        life = { min_key, max_key, segments, begin_ms: column.begin_ms, end_ms: 0, cells: [] };
        lives.push(life);
      }
      life.end_ms = column.end_ms;
      life.cells.push({ column, band });
      current.set(band.min_key, life);
    }
    previous = current;
  }
  return lives;
}

// The scale of `millrace stream heatmap`. Its brightness rises steadily, so it needs no colour vision.
const DARK_STOPS = [
  [18, 16, 52],
  [72, 28, 118],
  [144, 44, 124],
  [214, 76, 92],
  [248, 146, 62],
  [252, 228, 128],
];
// On a light page the scale runs the other way, so that an idle segment fades into the page.
const LIGHT_STOPS = [[238, 237, 244], ...DARK_STOPS.slice(1).reverse()];

/**
 * A rate's place on the colour scale. The scale is logarithmic above `knee`, so that one burst does not make all other
 * load look like none. Any load differs visibly from none.
 */
export const heatShare = (rate: number, limit: number, knee: number) =>
  rate > knee / 1000 ? 0.1 + (0.9 * Math.log1p(rate / knee)) / Math.log1p(limit / knee) : 0;

/** `share` runs from 0 (idle) to 1 (hottest). */
export function heatColour(share: number): string {
  const stops = document.documentElement.dataset.theme === "dark" ? DARK_STOPS : LIGHT_STOPS;
  const place = Math.min(1, Math.max(0, share)) * (stops.length - 1);
  const below = Math.min(Math.floor(place), stops.length - 2);
  const mix = (low: number, channel: number) => low + ((stops[below + 1]?.[channel] ?? low) - low) * (place - below);
  return `rgb(${stops[below]?.map(mix).map(Math.round).join(" ")})`;
}
