// SPDX-License-Identifier: Apache-2.0
//
// Numbers, sizes and times as short text, and the ticks of axes. Pure.

const rounded = (value: number) => String(Number(value.toPrecision(3)));

function scaled(value: number, step: number, units: string[]): string {
  let unit = 0;
  let rest = value;
  for (; rest >= 999.5 && unit + 1 < units.length; unit++) rest /= step;
  return `${rest < 0.005 ? "0" : rounded(rest)}${units[unit]}`;
}

/** "0.25", "950", "1.25k" */
export const short = (value: number) => scaled(value, 1000, ["", "k", "M", "G"]);
export const bytes = (value: number) => scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB"]);
export const byteRate = (value: number) => `${bytes(value)}/s`;
export const count = (value: number) => value.toLocaleString("en");
export const counted = (value: number, noun: string) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
export const latency = (ms: number) => (ms >= 1000 ? `${rounded(ms / 1000)} s` : `${rounded(ms)} ms`);
export const clock = (ms: number) => new Date(ms).toLocaleTimeString("en-GB");

/** "2026-12-18 10:00:30", in local time. */
export const dateTime = (ms: number) => new Date(ms).toLocaleString("sv");

/** "45 s", "3 min 57 s", "2 d" */
export function duration(ms: number): string {
  if (ms < 60_000) return `${rounded(ms / 1000)} s`;
  const seconds = Math.floor(ms / 1000);
  const parts = [
    [Math.floor(seconds / 86_400), "d"],
    [Math.floor(seconds / 3600) % 24, "h"],
    [Math.floor(seconds / 60) % 60, "min"],
    [seconds % 60, "s"],
  ] as const;
  const first = parts.findIndex(([amount]) => amount > 0);
  return parts
    .slice(first, first + 2)
    .filter(([amount]) => amount > 0)
    .map(([amount, unit]) => `${amount}\u00a0${unit}`)
    .join(" ");
}

/** Shows enough digits to tell the two ends apart. */
export function keyRange(low: number, high: number): string {
  const digits = Math.min(17, Math.max(3, Math.ceil(-Math.log10(high - low)) + 1));
  return `${Number(low.toFixed(digits))} – ${Number(high.toFixed(digits))}`;
}

/** The next number at or above `value` that suits the end of an axis. */
export function axisLimit(value: number): number {
  if (value <= 0) return 1;
  const decade = 10 ** Math.floor(Math.log10(value));
  return decade * ([1, 1.2, 1.6, 2, 2.4, 3, 4, 5, 6, 8].find((factor) => factor * decade >= value) ?? 10);
}

/** The same for bytes, whose round numbers are multiples of 1024. */
export function byteAxisLimit(value: number): number {
  const unit = 1024 ** Math.max(0, Math.floor(Math.log(value) / Math.log(1024)));
  return Math.min(1024, Math.max(2, axisLimit(value / unit))) * unit;
}

/** Round local times that divide an axis into at most `intervals` parts. */
export function timeTicks(begin: number, end: number, intervals: number): { ms: number; label: string }[] {
  const steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200];
  const least = (end - begin) / Math.max(1, intervals) / 1000;
  const step = 1000 * (steps.find((seconds) => seconds >= least) ?? Math.ceil(least / 86_400) * 86_400);
  const offset = new Date(begin).getTimezoneOffset() * 60_000;
  const ticks = [];
  for (let ms = Math.ceil((begin - offset) / step) * step + offset; ms <= end; ms += step) {
    ticks.push({ ms, label: step < 60_000 ? clock(ms) : clock(ms).slice(0, 5) });
  }
  return ticks;
}
