// SPDX-License-Identifier: Apache-2.0
//
// The dialogs that change a stream's scaling and retention. Each leaves the rest of the configuration as it is.

import { api, fullName, type Stream } from "./api";
import { field, INT_MAX, numberInput, reviewChange, select, showField, textInput } from "./dialog";
import { h, render } from "./dom";

export function changeScaling(stream: Stream): void {
  const type = select("scaling", {
    fixed: "Manual",
    events: "Automatic, by events per second",
    kib: "Automatic, by KiB per second",
  });
  type.value = stream.scaling.type;
  const target = numberInput("target", stream.scaling.target_rate ?? 1000, INT_MAX);
  const segments = numberInput("segments", stream.min_segments, 10_000);
  const content = [
    field("Scaling", type),
    field("Target rate", target, "A segment splits when its load exceeds this rate."),
    field("Minimum of segments", segments, "A change here or to Manual can split or merge segments to this number."),
  ];
  type.onchange = () => showField(target, type.value !== "fixed");
  showField(target, type.value !== "fixed");
  reviewChange({
    title: `Scaling of ${fullName(stream)}`,
    content,
    verb: "Save scaling",
    name: fullName(stream),
    request() {
      const rate = { target_rate: target.valueAsNumber, scale_factor: stream.scaling.scale_factor ?? 2 };
      const scaling = { type: type.value, ...(!target.disabled && rate) };
      // Another user may have changed the other values since this dialog opened.
      const isSame =
        type.value === stream.scaling.type && (target.disabled || target.valueAsNumber === stream.scaling.target_rate);
      return api.updatePolicies(stream, {
        ...(segments.valueAsNumber !== stream.min_segments && { min_segments: segments.valueAsNumber }),
        ...(!isSame && { scaling }),
      });
    },
    done: () => `Changed the scaling of ${fullName(stream)}.`,
  });
}

// The largest first.
const UNITS: Record<string, [name: string, size: number][]> = {
  time: [
    ["days", 86_400_000],
    ["hours", 3_600_000],
    ["minutes", 60_000],
    ["seconds", 1000],
    ["milliseconds", 1],
  ],
  size: [
    ["GiB", 2 ** 30],
    ["MiB", 2 ** 20],
    ["KiB", 2 ** 10],
    ["bytes", 1],
  ],
};

export function changeRetention(stream: Stream): void {
  const { retention } = stream;
  const type = select("retention", { none: "Keep everything", time: "By age", size: "By size" });
  type.value = retention.type;
  const unit = select("unit", {});
  const amount = (name: string) => textInput(name, { type: "number", min: 1, required: false });
  const [least, most] = [amount("least"), amount("most")];
  const content = [
    stream.topic &&
      h("p", {}, "A new minimum replaces the topic's age and sizes. To change only one, use its settings."),
    field("Retention", type),
    h(
      "div",
      { class: "pair" },
      field("Keep at least", least, "The server permanently deletes older events."),
      field("Keep at most", most, "Optional. Until then, the server waits for subscribers."),
    ),
    field("Unit", unit),
  ];
  const showFields = () => {
    const present =
      type.value === "time"
        ? [retention.keep_at_least_ms, retention.keep_at_most_ms]
        : [retention.keep_at_least_bytes, retention.keep_at_most_bytes];
    const units = UNITS[type.value] ?? [];
    // The unit shows the present values exactly, so that saving them changes nothing.
    const size = units.find(([, one]) => present.every((value) => (value ?? 0) % one === 0))?.[1] ?? 1;
    render(
      unit,
      units.map(([name, value]) => h("option", { value }, name)),
    );
    unit.value = String(size);
    [least.value = "", most.value = ""] = present.map((value) => (value ? String(value / size) : ""));
    for (const control of [least, most, unit]) showField(control, type.value !== "none");
  };
  type.onchange = showFields;
  showFields();
  reviewChange({
    title: `Retention of ${fullName(stream)}`,
    content,
    verb: "Save retention",
    name: fullName(stream),
    request() {
      const suffix = type.value === "time" ? "ms" : "bytes";
      const [low = 0, high = 0] = [least, most].map((input) => (input.valueAsNumber || 0) * Number(unit.value));
      if (!least.disabled && Math.max(low, high) > Number.MAX_SAFE_INTEGER)
        throw new Error("That amount is too large. Leave the field empty for no limit.");
      if (!least.disabled && !low && !high) throw new Error("Say how much the stream keeps.");
      const bounds = { [`keep_at_least_${suffix}`]: low, [`keep_at_most_${suffix}`]: high };
      return api.updatePolicies(stream, { retention: { type: type.value, ...(!least.disabled && bounds) } });
    },
    done: () => `Changed the retention of ${fullName(stream)}.`,
  });
}
