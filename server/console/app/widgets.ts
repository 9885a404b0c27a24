// SPDX-License-Identifier: Apache-2.0
//
// The small parts that the pages share.

import { type Child, h, render } from "./dom";
import { count } from "./format";
import { messageOf, statusOf } from "./http";
import { remember, remembered } from "./route";

export const button = (label: string, onclick: () => void, kind?: "primary" | "danger") =>
  h("button", { type: "button", class: kind, onclick }, label);

export const badge = (text: string, kind: "good" | "warn" | "bad" | "plain" = "plain") =>
  h("span", { class: `badge ${kind}` }, text);

export const tagList = (tags: string[] = []) => tags.map((tag) => [" ", h("bdi", { class: "badge plain tag" }, tag)]);

export const tile = (label: string, value: Child, detail: Child = "", action: Child = "") =>
  h(
    "div",
    { class: "tile" },
    h("dt", {}, label),
    h("dd", { class: "value" }, value),
    h("dd", {}, detail),
    action && h("dd", {}, action),
  );

export const card = (title: string, tools: Child, ...content: Child[]) =>
  h("section", { class: "card" }, h("header", {}, h("h2", {}, title), h("div", { class: "tools" }, tools)), content);

export const empty = (title: string, ...advice: Child[]) =>
  h("div", { class: "empty" }, h("strong", {}, title), advice.length > 0 && h("p", {}, advice));

export const loading = () => h("div", {}, h("div", { class: "empty" }, "Loading…"));

export const searchInput = (name: string, label: string) =>
  h("input", { type: "search", name, placeholder: label, "aria-label": label, maxlength: 501, spellcheck: "false" });

export function problem(error: unknown): HTMLElement {
  if (statusOf(error) === 403) return empty("You have no permission to see this", messageOf(error));
  return h("p", { class: "problem", role: "alert" }, messageOf(error));
}

/** A select element whose value is part of the page's address. */
export function choice(
  label: string,
  parameter: string,
  options: [value: string, text: string][],
  initial: string,
  changed: () => void,
): { element: HTMLElement; value: () => string } {
  const select = h(
    "select",
    { name: parameter },
    options.map(([value, text]) => h("option", { value }, text)),
  );
  select.value = remembered(parameter);
  if (select.selectedIndex < 0) select.value = initial;
  select.onchange = () => {
    remember(parameter, select.value === initial ? "" : select.value);
    changed();
  };
  return { element: h("label", { class: "choice" }, label, select), value: () => select.value };
}

export interface Column<Row> {
  title: string;
  cell(row: Row): Child;
  /** "number" aligns to the right. A phone leaves "minor" columns out. "wide" takes the remaining width. */
  class?: "number" | "minor" | "number minor" | "number wraps" | "wide";
}

export function table<Row>(name: string, columns: Column<Row>[], rows: Row[], key: (row: Row) => string): HTMLElement {
  const head = columns.map((column) => h("th", { scope: "col", class: column.class }, column.title));
  const body = rows.map((row) =>
    h(
      "tr",
      { "data-key": key(row) },
      columns.map((column) => h("td", { class: column.class }, column.cell(row))),
    ),
  );
  // The tab stop lets a keyboard scroll a table that is wider than the screen.
  return h(
    "div",
    { class: "scroll", role: "group", "aria-label": name, tabindex: 0 },
    h("table", { "aria-label": name }, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body)),
  );
}

export const PAGE_ROWS = 50;

/** The first row of the page that has `row`, or of the last page. */
export const pageStart = (row: number, total: number) =>
  Math.max(0, Math.floor(Math.min(row, total - 1) / PAGE_ROWS)) * PAGE_ROWS;

/** Does nothing without `go`. A disabled button would drop the keyboard's focus. */
export const stepButton = (label: string, go: (() => void) | false) =>
  h("button", { type: "button", "aria-disabled": String(!go), onclick: go || undefined }, label);

export function pager(first: number, total: number, go: (first: number) => void): Child {
  const step = (label: string, to: number) => stepButton(label, to >= 0 && to < total && (() => go(to)));
  return (
    total > PAGE_ROWS &&
    h(
      "div",
      { class: "pager" },
      h("span", {}, `${count(first + 1)} – ${count(Math.min(first + PAGE_ROWS, total))} of ${count(total)}`),
      step("Previous", first - PAGE_ROWS),
      step("Next", first + PAGE_ROWS),
    )
  );
}

/** Returns a function that shows rows in `parent`, a page at a time. */
export function pagedTable<Row>(
  parent: Element,
  name: string,
  columns: Column<Row>[],
  key: (row: Row) => string,
): (rows: Row[]) => void {
  let first = 0;
  return function show(rows) {
    first = pageStart(first, rows.length);
    const go = (to: number) => {
      first = to;
      show(rows);
    };
    render(parent, table(name, columns, rows.slice(first, first + PAGE_ROWS), key), pager(first, rows.length, go));
  };
}

export const toasts = h("div", { class: "toasts", role: "status" });

export function toast(text: string): void {
  const element = h("p", {}, text);
  toasts.replaceChildren(element);
  setTimeout(() => element.remove(), 6000);
}
