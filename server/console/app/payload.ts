// SPDX-License-Identifier: Apache-2.0
//
// Shows an event or a table's value as one line, which opens to the whole text.

import { decode, type Format, fromBase64, oneLine } from "./decode";
import { type Child, h } from "./dom";
import { bytes } from "./format";
import { badge, choice } from "./widgets";

export interface Payload {
  size: number;
  data: string;
  schema_id?: number;
  decoded?: string;
  decode_error?: string;
}

const FORMATS: [Format, string][] = [
  ["auto", "Automatic"],
  ["text", "Text"],
  ["json", "JSON"],
  ["hex", "Hex"],
];

/** The payloads of one table. `changed` must draw that table again. */
export class Payloads {
  readonly format;
  readonly opened = new Set<string>();

  constructor(private readonly changed: () => void) {
    this.format = choice("Show as", "format", FORMATS, "auto", changed);
  }

  cell(key: string, payload: Payload): Child {
    const wanted = this.format.value() as Format;
    const decoded = wanted === "auto" || wanted === "json" ? payload.decoded : undefined;
    const data = decoded === undefined ? fromBase64(payload.data) : new TextEncoder().encode(decoded);
    const isCut = decoded === undefined && data.length < payload.size;
    const isOpen = this.opened.has(key);
    const onclick = () => {
      if (!this.opened.delete(key)) this.opened.add(key);
      this.changed();
    };
    const line = oneLine(data, wanted, isCut);
    const opener = h(
      "button",
      { type: "button", class: "line", "aria-expanded": String(isOpen), onclick },
      line.trim() ? line : h("i", {}, data.length > 0 ? "(blank)" : "(empty)"),
    );
    if (!isOpen) return opener;
    const { format, text } = decode(data, wanted, isCut);
    const about = h(
      "div",
      { class: "about" },
      isCut && h("span", {}, `The first ${bytes(data.length)} of ${bytes(payload.size)}`),
      payload.decoded !== undefined && h("span", {}, `Schema ${payload.schema_id}`),
      payload.decode_error !== undefined && h("span", {}, `Not decoded: ${payload.decode_error}`),
      wanted === "json" && format !== "json" && badge("not JSON", "warn"),
    );
    return [opener, about, h("pre", { class: format, tabindex: 0 }, text)];
  }
}
