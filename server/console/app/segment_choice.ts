// SPDX-License-Identifier: Apache-2.0
//
// The menu that narrows the list of events to one segment. Its value is part of the page's address.

import { type PastSegment, segmentName } from "./api";
import { h, render } from "./dom";
import { keyRange } from "./format";
import { remember, remembered } from "./route";

export class SegmentChoice {
  private readonly select = h("select", { name: "segment", "aria-label": "Segment" });
  readonly element = this.select;
  /** A segment's id, or "" for all. */
  value = /^\d+$/.test(remembered("segment")) ? remembered("segment") : "";
  changed = () => {};

  constructor() {
    this.select.onchange = () => {
      this.value = this.select.value;
      remember("segment", this.value);
      this.changed();
    };
    this.show([]);
  }

  show(segments: PastSegment[]): void {
    const option = (value: string, text: string) => h("option", { value, "data-key": value }, text);
    const label = (one: PastSegment) =>
      `${segmentName(one.id)} (keys ${keyRange(one.min_key, one.max_key)}${one.sealed_ms === null ? "" : ", sealed"})`;
    const isListed = this.value === "" || segments.some((one) => String(one.id) === this.value);
    render(
      this.select,
      option("", "All segments"),
      !isListed && option(this.value, segmentName(Number(this.value))),
      [...segments].reverse().map((one) => option(String(one.id), label(one))),
    );
    this.select.value = this.value;
  }
}
