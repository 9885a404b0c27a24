// SPDX-License-Identifier: Apache-2.0
//
// A page with a search field and one table. The server searches and cuts the list.

import type { Query } from "./api";
import { type Child, h, render } from "./dom";
import { counted } from "./format";
import { poll } from "./poll";
import { type Page, remember, remembered } from "./route";
import { type Column, empty, loading, PAGE_ROWS, pager, pageStart, problem, searchInput, table } from "./widgets";

export interface SearchPage<Row> {
  title: string;
  /** What a row is, such as "table". */
  noun: string;
  columns: Column<Row>[];
  key(row: Row): string;
  load(query: Query): Promise<[total: number, rows: Row[]]>;
  /** The command that makes the first row. */
  command: string;
}

export function searchPage<Row>(signal: AbortSignal, page: SearchPage<Row>): Page {
  const { title, noun } = page;
  const results = loading();
  const hint = h("span", { class: "hint", role: "status" });
  const search = searchInput(`${noun}s`, `Search ${noun}s`);
  search.value = remembered("search");
  let first = 0;
  const go = (to: number) => {
    first = to;
    reload();
  };
  search.oninput = () => {
    remember("search", search.value);
    go(0);
  };
  const nothing = (): Child =>
    search.value
      ? empty(`No ${noun} matches`)
      : empty(`No ${noun}s yet`, "Create one with ", h("code", {}, page.command), ".");
  const reload = poll(signal, {
    everyMs: 5000,
    load: () => page.load({ search: search.value.trim(), offset: first, limit: PAGE_ROWS }),
    show([total, rows]) {
      if (first !== pageStart(first, total)) go(pageStart(first, total));
      render(hint, counted(total, noun));
      render(results, total > 0 ? table(title, page.columns, rows, page.key) : nothing(), pager(first, total, go));
    },
    fail: (error) => render(results, problem(error)),
  });
  const list = h("section", { class: "card" }, h("div", { class: "bar" }, search, hint), results);
  return { title, element: h("div", { class: "page" }, h("h1", {}, title), list) };
}
