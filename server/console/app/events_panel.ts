// SPDX-License-Identifier: Apache-2.0
//
// The newest events of a stream.

import { api, fullName, type StoredEvent, type StreamName, segmentName } from "./api";
import { decode, type Format, fromBase64 } from "./decode";
import { h, render } from "./dom";
import { bytes, count, counted } from "./format";
import { poll } from "./poll";
import { badge, choice, empty, loading, problem } from "./widgets";

const FORMATS: [Format, string][] = [
  ["auto", "Automatic"],
  ["text", "Text"],
  ["json", "JSON"],
  ["hex", "Hex"],
];

function eventItem(event: StoredEvent, wanted: Format): HTMLElement {
  const decoded = wanted === "auto" || wanted === "json" ? event.decoded : undefined;
  const data = decoded === undefined ? fromBase64(event.data) : new TextEncoder().encode(decoded);
  const isCut = decoded === undefined && data.length < event.size;
  const { format, text } = decode(data, wanted, isCut);
  return h(
    "li",
    { "data-key": `${event.segment} ${event.offset}` },
    h(
      "div",
      { class: "about" },
      h("span", {}, `Segment ${segmentName(event.segment)}, offset ${count(event.offset)}`),
      h("span", {}, isCut ? `first ${bytes(data.length)} of ${bytes(event.size)}` : bytes(event.size)),
      event.decoded !== undefined && h("span", {}, `schema ${event.schema_id}`),
      event.decode_error !== undefined && h("span", {}, `Not decoded: ${event.decode_error}`),
      wanted === "json" && format !== "json" && badge("not JSON", "warn"),
    ),
    h("pre", { class: format, tabindex: 0 }, text),
  );
}

export function eventsPanel(signal: AbortSignal, name: StreamName): HTMLElement {
  const content = loading();
  let reply: Awaited<ReturnType<typeof api.events>> | undefined;
  const format = choice("Show as", "format", FORMATS, "auto", () => show());
  const follow = h("input", { type: "checkbox", name: "follow", checked: true });

  function show(): void {
    if (!reply) return;
    const { events, skipped_segments: skipped } = reply;
    const items = events.map((event) => eventItem(event, format.value() as Format));
    const advice = ["Write some with ", h("code", {}, `millrace write ${fullName(name)}`), "."];
    render(
      content,
      items.length > 0 ? h("ol", { class: "events" }, items) : skipped === 0 && empty("No events", advice),
      skipped > 0 &&
        h("p", { class: "hint" }, `The server found no event near the end of ${counted(skipped, "segment")}.`),
    );
  }

  // The list holds still while the user reads or copies an event.
  const holds = () => !follow.checked || content.contains(document.activeElement);
  follow.onchange = poll(signal, {
    everyMs: 2000,
    load: () => api.events(name),
    show(newest) {
      if (reply && holds()) return;
      reply = newest;
      show();
    },
    fail(error) {
      reply = undefined;
      render(content, problem(error));
    },
  });
  const hint = h("p", { class: "hint" }, "The last events of each segment. Segments share no order.");
  const tools = h("div", { class: "tools" }, format.element, h("label", { class: "choice" }, follow, "Follow"));
  return h("div", {}, h("div", { class: "bar" }, hint, tools), content);
}
