// SPDX-License-Identifier: Apache-2.0
//
// The panels that several pages have: throughput, latency, streams and reader groups.

import {
  api,
  fullName,
  type Group,
  type GroupList,
  type PastLag,
  type Query,
  type StreamList,
  type StreamSummary,
} from "./api";
import { Chart } from "./chart";
import { type Child, h, render } from "./dom";
import { byteAxisLimit, byteRate, bytes, count, latency, short } from "./format";
import { sum } from "./heat";
import { isAdministrator } from "./permissions";
import { poll } from "./poll";
import { groupLink, streamLink } from "./route";
import {
  badge,
  type Column,
  card,
  empty,
  loading,
  PAGE_ROWS,
  pager,
  pageStart,
  problem,
  table,
  tagList,
} from "./widgets";

export const throughputChart = (signal: AbortSignal, keptAs?: string) =>
  new Chart(signal, {
    name: "Throughput",
    series: ["Written"],
    format: byteRate,
    limit: byteAxisLimit,
    emptyText: "No recent writes",
    keptAs,
  });

export const lagChart = (signal: AbortSignal, series: string, keptAs: string) =>
  new Chart(signal, {
    name: "Reader lag",
    series: [series],
    format: bytes,
    limit: byteAxisLimit,
    emptyText: "No reader groups",
    keptAs,
  });

export const lagSamples = (past: PastLag[] = []) =>
  past.map((one) => ({ ms: one.time_ms, values: [one.unread_bytes] }));

/** Interpolates inside a bucket. Returns milliseconds, or nothing for an empty histogram. */
function quantile(bounds: number[], counts: number[], share: number): number | undefined {
  let rank = share * sum(counts, (one) => one);
  for (const [bucket, size] of counts.entries()) {
    const low = bounds[bucket - 1] ?? 0;
    if (size > 0 && rank <= size) return 1000 * (low + (((bounds[bucket] ?? low) - low) * rank) / size);
    rank -= size;
  }
  return undefined;
}

export function latencyCard(signal: AbortSignal): HTMLElement {
  const options = { name: "Write latency", series: ["Median", "99th percentile"], format: latency };
  const chart = new Chart(signal, { ...options, emptyText: "No recent writes" });
  const trouble = h("div");
  poll(signal, {
    everyMs: 2000,
    load: api.latency,
    show(now) {
      // The present period counts only once it is long enough to have some writes.
      const totals = now.time_ms - (now.recent.at(-1)?.time_ms ?? 0) < 1000 ? now.recent : [...now.recent, now];
      const samples = totals.slice(1).map((after, before) => {
        const counts = after.counts.map((total, bucket) => total - (totals[before]?.counts[bucket] ?? 0));
        return { ms: after.time_ms, values: [0.5, 0.99].map((share) => quantile(now.bounds_seconds, counts, share)) };
      });
      chart.show(samples);
      chart.element.hidden = false;
      render(trouble);
    },
    fail(error) {
      chart.element.hidden = true;
      render(trouble, problem(error));
    },
  });
  return card("Write latency", h("small", {}, "all streams on this node"), chart.element, trouble);
}

export const stateBadge = (state: string, copyOf?: string) =>
  copyOf
    ? badge(state === "sealed" ? "sealed mirror" : "mirror", "warn")
    : badge(state, state === "active" ? "good" : "plain");

/** The sizes and tags of streams, by their names. */
export type Sizes = Map<string, StreamSummary>;

/** Polls apart from the list and less often, because the server asks every segment. Returns a function that reloads. */
export function pollSizes(signal: AbortSignal, query: () => Query, show: (sizes: Sizes) => void): () => void {
  let tookMs = 0;
  return poll(signal, {
    get everyMs() {
      return 5000 + 10 * tookMs;
    },
    async load() {
      const began = performance.now();
      const list = await api.streams({ ...query(), sizes: "true", tags: "true" });
      tookMs = performance.now() - began;
      return new Map(list.streams.map((one) => [fullName(one), one]));
    },
    show,
    fail: () => show(new Map()),
  });
}

export const bytesOrDash = (size: number | null | undefined) => (typeof size === "number" ? bytes(size) : "–");

export function streamTable(name: string, list: StreamList, sizes: Sizes): Child {
  const topicOf = (one: StreamSummary) => sizes.get(fullName(one))?.topic_name;
  const columns: Column<StreamList["streams"][number]>[] = [
    {
      title: "Stream",
      cell: (one) => [
        h("a", { href: streamLink(one.scope, one.stream) }, `${one.scope}/${topicOf(one) ?? one.stream}`),
        topicOf(one) && [" ", badge("topic")],
        tagList(sizes.get(fullName(one))?.tags),
      ],
    },
    { title: "State", cell: (one) => stateBadge(one.state, sizes.get(fullName(one))?.copy_of), class: "minor" },
    { title: "Segments", cell: (one) => count(one.segment_count), class: "number minor" },
    { title: "Stored", cell: (one) => bytesOrDash(sizes.get(fullName(one))?.stored_bytes), class: "number" },
    { title: "Events/s", cell: (one) => short(one.events_per_second), class: "number minor" },
    { title: "Throughput", cell: (one) => byteRate(one.bytes_per_second), class: "number" },
  ];
  return [
    table(name, columns, list.streams, fullName),
    !list.rates_complete && h("p", { class: "hint" }, "Some rates are unknown at the moment, and appear as 0."),
  ];
}

/** The unread bytes of one stream, or of all streams if `stream` is empty. */
export const lagOf = (group: Group, stream: string) =>
  stream ? (group.streams.find((one) => one.stream === stream)?.unread_bytes ?? 0) : group.unread_bytes;

interface GroupsOptions {
  /** Gets nothing after a refusal. */
  onList?(list?: GroupList): void;
  search?: HTMLInputElement;
}

/** The groups that read `stream`, or all groups if it is empty. */
export function groupsPanel(signal: AbortSignal, stream: string, { onList, search }: GroupsOptions = {}): HTMLElement {
  const element = loading();
  const nameOf = (group: { scope: string; group: string }) => `${group.scope}/${group.group}`;
  const few = (items: Child[]) => [
    items.slice(0, 4).map((item, index) => [index > 0 && ", ", item]),
    items.length > 4 && ` and ${count(items.length - 4)} more`,
  ];
  const links = (group: Group) => group.streams.map((one) => h("a", { href: `#/streams/${one.stream}` }, one.stream));
  const readers = (group: Group) => group.readers.map((reader) => h("bdi", {}, reader.name));
  const lag = (group: Group) =>
    group.streams.some((one) => one.deleted && (!stream || one.stream === stream))
      ? badge("unknown", "warn")
      : bytes(lagOf(group, stream));
  const columns: Column<Group>[] = [
    { title: "Group", cell: (group) => h("a", { href: groupLink(group.scope, group.group) }, nameOf(group)) },
    { title: "Streams", cell: (group) => few(links(group)), class: "minor" },
    { title: "Readers", cell: (group) => (group.readers.length > 0 ? few(readers(group)) : badge("none", "warn")) },
    { title: "Unassigned segments", cell: (group) => count(group.unassigned.length), class: "number minor" },
    { title: "Lag", cell: lag, class: "number" },
  ];
  let first = 0;
  const go = (to: number) => {
    first = to;
    reload();
  };
  search?.addEventListener("input", () => go(0));
  const nothing = () =>
    search?.value
      ? empty("No reader group matches")
      : isAdministrator()
        ? empty("No reader groups", "Start one with ", h("code", {}, readCommand(stream)), ".")
        : empty("No reader groups that you may see", "Groups that your permissions do not cover are hidden.");
  const reload = poll(signal, {
    everyMs: 2000,
    load: () =>
      api.groups({
        stream,
        search: search?.value.trim() ?? "",
        recent: String(!!onList),
        offset: first,
        limit: PAGE_ROWS,
      }),
    show(list) {
      if (first !== pageStart(first, list.total)) go(pageStart(first, list.total));
      render(
        element,
        list.total === 0 && nothing(),
        list.groups.length > 0 && table("Reader groups", columns, list.groups, nameOf),
        list.failed.map((one) => h("p", { class: "problem" }, `${nameOf(one)}: ${one.message}`)),
        pager(first, list.total, go),
      );
      onList?.(list);
    },
    fail(error) {
      render(element, problem(error));
      onList?.();
    },
  });
  return element;
}

const readCommand = (stream: string) => `millrace read ${stream || "SCOPE/STREAM"} --group NAME`;
