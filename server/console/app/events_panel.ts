// SPDX-License-Identifier: Apache-2.0
//
// The event browser: pages from either end of a stream or from a time, a filter, and following the tail.

import { api, fullName, type StoredEvent, type StreamName, segmentName } from "./api";
import { textInput } from "./dialog";
import { h, render } from "./dom";
import { type EventList, EventLoader, keyOfEvent, listFrom } from "./event_list";
import { bytes, count, counted, dateTime } from "./format";
import { Payloads } from "./payload";
import { connection, isOffline, poll } from "./poll";
import { keyCell, keyFilter, recordDetails } from "./record_fields";
import { remember, remembered } from "./route";
import type { SegmentChoice } from "./segment_choice";
import { badge, type Column, choice, empty, PAGE_ROWS, problem, searchInput, stepButton, table } from "./widgets";

const STARTS: [string, string][] = [
  ["newest", "Newest"],
  ["oldest", "Oldest"],
  ["after", "From a time on"],
  ["before", "Up to a time"],
];

/** `write` is hidden while the user cannot write. `latest` returns what the page has last heard of the stream. */
export function eventsPanel(
  signal: AbortSignal,
  name: StreamName,
  segment: SegmentChoice,
  write: HTMLElement,
  latest: () => { head: string | undefined; partitions: number | undefined },
): HTMLElement {
  const content = h("div", { class: "events" });
  const footer = h("div", { class: "pager" });
  const payloads = new Payloads(() => show());
  const start = choice(
    "Events",
    "start",
    name.topic ? [...STARTS, ["offset", "From an offset on"]] : STARTS,
    "newest",
    () => go([]),
  );
  const number = (field: string) => textInput(field, { type: "number", min: 0, value: remembered(field) || 0 });
  const [partition, offset] = [number("partition"), number("offset")];
  const jump = h(
    "div",
    { class: "tools" },
    h("label", { class: "choice" }, "Partition", partition),
    h("label", { class: "choice" }, "Offset", offset),
  );
  const time = h("input", {
    type: "datetime-local",
    name: "time",
    step: 1,
    "aria-label": "Time, in this browser's zone",
  });
  const filter = searchInput("contains", "Filter by text");
  const where = searchInput("where", "By field: user.id=42");
  where.title = "A field of the event's JSON, one of = != < <= > >= ~ (contains), and a value";
  const key = searchInput("key", "By key");
  key.title = "The whole key; write a binary one as base64:AP8=";
  const keyHint = h("p", { class: "hint" }, "A routing key chooses the segment, but only a topic stores it.");
  const searches = () => filter.value !== "" || key.value !== "" || where.value.trim() !== "";
  const follow = h("input", { type: "checkbox", name: "follow", checked: true });
  const strip = h("input", { type: "checkbox", name: "strip_length", checked: remembered("strip_length") === "true" });
  const stripChoice = h("label", { class: "choice" }, strip, "Strip length");
  stripChoice.title = 'Millrace 0.4.0 put a length before each value of the Avro schema "bytes"';
  stripChoice.hidden = !strip.checked;
  // The address has an instant, so that it means the same in every zone.
  time.value = dateTime(Date.parse(remembered("time")) || Date.now() - 300_000).replace(" ", "T");
  filter.value = remembered("contains");
  where.value = remembered("where");
  key.value = remembered("key");

  // The start of each page after the first, up to the one that is shown.
  let trail: string[] = [];
  let list = listFrom("");
  let listHead: string | undefined;
  let loads: AbortController | undefined;
  let hasSchema = false;
  const isForward = () => ["oldest", "after", "offset"].includes(start.value());
  const isNewest = () => start.value() === "newest" && trail.length === 0;
  const follows = () => follow.checked && (isNewest() || (isForward() && list.events.length < PAGE_ROWS));

  const columns: Column<StoredEvent>[] = [
    { title: "Time", cell: (event) => (event.time_ms ? stamp(event.time_ms) : "–") },
    { title: "Segment", cell: (event) => segmentName(event.segment), class: "minor" },
    { title: "Offset", cell: (event) => count(event.offset), class: "number minor" },
    { title: "Size", cell: (event) => bytes(event.size), class: "number minor" },
    {
      title: "Event",
      cell: (event) => [
        mark(event),
        payloads.cell(keyOfEvent(event), event, sourceOf(event)),
        payloads.opened.has(keyOfEvent(event)) && recordDetails(event),
      ],
      class: "wide",
    },
  ];
  const topicColumns: Column<StoredEvent>[] = [
    {
      title: "Time",
      // A phone has no room for the next two columns.
      cell: (event) => [
        columns[0]?.cell(event),
        !!event.record &&
          h(
            "small",
            { class: "narrow" },
            `partition\u00a0${event.record.partition} offset\u00a0${count(event.record.offset)}`,
          ),
      ],
    },
    { title: "Partition", cell: ({ record }) => String(record?.partition ?? "–"), class: "number minor" },
    { title: "Offset", cell: ({ record }) => (record ? count(record.offset) : "–"), class: "number minor" },
    ...columns.slice(3, -1),
    { title: "Key", cell: (event) => keyCell(event, findKey) },
    ...columns.slice(-1),
  ];

  function findKey(typed: string): void {
    key.value = typed;
    go([]);
  }

  const sourceOf = (event: StoredEvent) => ({
    fileName: `${name.scope}-${name.stream}-${segmentName(event.segment)}-${event.offset}`,
    load: (decoded: boolean) => api.wholeEvent(name, event, decoded, strip.checked),
  });

  function mark(event: StoredEvent): HTMLElement | false {
    if (!hasSchema || event.decoded !== undefined || event.null) return false;
    return badge(event.schema_id === undefined ? "without schema" : "not decoded", "warn");
  }

  function nothing(): HTMLElement {
    if (!list.isComplete) return empty("", searches() ? "Searching…" : "Loading…");
    const { partitions = Infinity } = latest();
    if (!jump.hidden && partition.valueAsNumber >= partitions)
      return empty(`No partition ${partition.value}`, `The topic has ${counted(partitions, "partition")}, from 0 on.`);
    if (searches()) return empty("No event matches", "Only ~ ignores upper and lower case.");
    if (trail.length > 0 || !time.hidden || !jump.hidden || segment.value) return empty("No events here");
    if (write.hidden) return empty("No events");
    return empty("No events", "Write some with ", h("code", {}, `millrace write ${fullName(name)}`), ".");
  }

  function status(): string {
    const reached = Number.parseInt(list.next ?? "", 10);
    if (!list.isComplete)
      return searches() && !isForward() && reached ? `Searching, now at ${dateTime(1000 * reached)}…` : "Loading…";
    if (follows() && payloads.opened.size > 0) return "The list holds still while an event is open.";
    return `Page ${trail.length + 1}, ${isForward() ? "oldest" : "newest"} first`;
  }

  function show(): void {
    const { events, next, skipped = 0 } = list;
    keyHint.hidden = !!name.topic || events.some((event) => event.timestamp !== undefined);
    if (events.some(mayBeBytes)) stripChoice.hidden = false;
    key.hidden = !keyHint.hidden && key.value === "";
    render(
      content,
      events.length > 0 ? table("Events", keyHint.hidden ? topicColumns : columns, events, keyOfEvent) : nothing(),
      skipped > 0 &&
        h(
          "p",
          { class: "hint" },
          `The server cannot go further back in ${counted(skipped, "segment")}. Start at the oldest event or at a time.`,
        ),
    );
    const hasNext = next !== undefined && events.length >= PAGE_ROWS;
    render(
      footer,
      h("span", {}, status()),
      stepButton(isForward() ? "Older" : "Newer", trail.length > 0 && (() => go(trail.slice(0, -1)))),
      stepButton(isForward() ? "Newer" : "Older", hasNext && (() => go([...trail, next]))),
    );
  }

  function load(): void {
    loads?.abort();
    const own = new AbortController();
    loads = own;
    const from = { partition: partition.valueAsNumber || 0, record: offset.valueAsNumber || 0 };
    const chosen = {
      contains: filter.value,
      where: where.value.trim(),
      ...keyFilter(key.value),
      segment: segment.value,
      strip_length: String(strip.checked),
    };
    const loader = new EventLoader(name, chosen, jump.hidden ? undefined : from);
    const step = (known: EventList) =>
      isNewest() ? loader.newest(known) : isForward() ? loader.forward(known) : loader.backward(known);
    poll(own.signal, {
      get everyMs() {
        return list.isComplete || isOffline() ? 1000 : 0;
      },
      async load() {
        // A truncation may have deleted events of the list, so the page then starts again.
        const head = latest().head ?? listHead;
        const known = head === listHead || list.events.length === 0 ? list : firstList();
        return { head, loaded: await loader.withRecords(await step(known), list) };
      },
      show({ head, loaded }) {
        if (list.isComplete && payloads.opened.size > 0) return;
        [list, listHead] = [loaded, head];
        if (list.isComplete && !follows()) own.abort();
        show();
      },
      fail(error) {
        // A position may have become invalid, so the next attempt starts the page again.
        render(content, problem(error));
        own.abort();
        setTimeout(() => loads === own && !signal.aborted && go(trail), 3000);
      },
    });
  }

  function firstList(): EventList {
    const ms = Math.max(0, new Date(time.value).getTime() || 0);
    const first = { oldest: "head", offset: "head", after: String(ms), before: String(Math.floor(ms / 1000)) }[
      start.value()
    ];
    return listFrom(trail.at(-1) ?? first ?? "");
  }

  function go(to: string[]): void {
    trail = to;
    time.hidden = start.value() !== "after" && start.value() !== "before";
    remember("time", time.hidden ? "" : (new Date(time.value).toJSON() ?? ""));
    jump.hidden = start.value() !== "offset";
    for (const input of [partition, offset]) remember(input.name, jump.hidden ? "" : input.value);
    remember("contains", filter.value);
    remember("where", where.value);
    remember("key", key.value);
    remember("strip_length", strip.checked ? "true" : "");
    payloads.closeAll();
    list = firstList();
    show();
    load();
  }

  let typing: number | undefined;
  segment.changed = () => go([]);
  strip.onchange = () => go(trail);
  filter.oninput =
    where.oninput =
    key.oninput =
    jump.oninput =
    time.oninput =
      () => {
        clearTimeout(typing);
        typing = setTimeout(() => signal.aborted || go([]), 250);
      };
  follow.onchange = () => {
    if (list.isComplete && follows()) load();
    else if (list.isComplete) loads?.abort();
    show();
  };
  connection.addEventListener("edited", () => go([]), { signal });
  signal.addEventListener("abort", () => loads?.abort());
  go([]);
  poll(signal, {
    everyMs: 10_000,
    load: () => api.hasSchema(name),
    show(loaded) {
      if (loaded === hasSchema) return;
      hasSchema = loaded;
      show();
    },
    // The list of events reports the trouble.
    fail() {},
  });

  const tools = [
    start.element,
    time,
    jump,
    segment.element,
    key,
    filter,
    where,
    payloads.format.element,
    stripChoice,
    h("label", { class: "choice" }, follow, "Follow"),
  ];
  return h("div", {}, h("div", { class: "bar" }, tools, write), footer, content, keyHint);
}

/** Bytes decode to a JSON string. The list does not decode a large event. */
function mayBeBytes(event: StoredEvent): boolean {
  return event.schema_id !== undefined && (event.decoded?.startsWith('"') ?? true);
}

function stamp(ms: number): HTMLElement {
  const [day, clock] = dateTime(ms).split(" ");
  return h("time", { datetime: new Date(ms).toISOString() }, h("span", { class: "minor" }, `${day} `), clock);
}
