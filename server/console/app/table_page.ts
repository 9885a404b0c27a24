// SPDX-License-Identifier: Apache-2.0
//
// The key-value tables, and one table with its entries.

import { api, type TableEntry, type TableName } from "./api";
import { fromBase64, oneLine } from "./decode";
import { h, render } from "./dom";
import { bytes, count } from "./format";
import { statusOf } from "./http";
import { Payloads } from "./payload";
import { poll } from "./poll";
import { type Page, remember, remembered } from "./route";
import { searchPage } from "./search_page";
import {
  badge,
  type Column,
  empty,
  loading,
  PAGE_ROWS,
  problem,
  searchInput,
  stepButton,
  table,
  tile,
} from "./widgets";

const nameOf = (name: TableName) => `${name.scope}/${name.table}`;

export const tablesPage = (signal: AbortSignal) =>
  searchPage<TableName>(signal, {
    title: "Tables",
    noun: "table",
    columns: [{ title: "Table", cell: (one) => h("a", { href: `#/tables/${nameOf(one)}` }, nameOf(one)) }],
    key: nameOf,
    load: (query) => api.tables(query).then((list) => [list.total, list.tables]),
    command: "millrace table create SCOPE/TABLE",
  });

export function tablePage(signal: AbortSignal, name: TableName): Page {
  const title = nameOf(name);
  const tiles = h("dl", { class: "tiles" });
  const [trouble, content] = [loading(), h("div", { class: "events" })];
  const payloads = new Payloads(() => showEntries());
  const prefix = searchInput("prefix", "Keys that start with");
  prefix.value = remembered("prefix");
  const bar = h("div", { class: "bar" }, prefix, payloads.format.element);
  const body = h("div", { class: "page", hidden: true }, tiles, h("section", { class: "card" }, bar, content));
  // The start of each page after the first, up to the one that is shown.
  let trail: string[] = [];
  let page: Awaited<ReturnType<typeof api.entries>> | undefined;
  let hasSecondary = false;

  const keyOf = (entry: TableEntry) => `${entry.key} ${entry.secondary_key}`;
  const keyCell = (key: string) => h("bdi", { class: "key-text" }, oneLine(fromBase64(key), "auto", false));
  const go = (to: string[]) => {
    trail = to;
    reload();
  };
  function showEntries(): void {
    if (!page) return;
    const { entries, next } = page;
    const columns: Column<TableEntry>[] = [
      { title: "Key", cell: (entry) => keyCell(entry.key) },
      { title: "Version", cell: (entry) => entry.version, class: "minor" },
      { title: "Size", cell: (entry) => bytes(entry.size), class: "number minor" },
      { title: "Value", cell: (entry) => payloads.cell(keyOf(entry), entry), class: "wide" },
    ];
    if (hasSecondary) columns.splice(1, 0, { title: "Secondary key", cell: (entry) => keyCell(entry.secondary_key) });
    const advice = ["Add one with ", h("code", {}, `millrace table put ${title} KEY VALUE`), "."];
    render(
      content,
      entries.length > 0
        ? table("Entries", columns, entries, keyOf)
        : prefix.value
          ? empty("No key matches")
          : empty("No entries", advice),
      (trail.length > 0 || next !== null) &&
        h(
          "div",
          { class: "pager" },
          h("span", {}, `Page ${trail.length + 1}`),
          stepButton("Previous", trail.length > 0 && (() => go(trail.slice(0, -1)))),
          stepButton("Next", next !== null && (() => go([...trail.filter((one) => one !== next), next]))),
        ),
    );
  }
  prefix.oninput = () => {
    remember("prefix", prefix.value);
    go([]);
  };

  poll(signal, {
    everyMs: 5000,
    load: () => api.table(name),
    show(reply) {
      body.hidden = false;
      hasSecondary = reply.secondary_key_bytes > 0;
      render(trouble);
      const secondary = hasSecondary ? `and ${bytes(reply.secondary_key_bytes)} of secondary key` : "no secondary key";
      render(
        tiles,
        tile("Entries", count(reply.entries)),
        tile("Partitions", count(reply.partitions)),
        reply.group
          ? tile("States of", h("a", { href: `#/groups/${reply.group}` }, reply.group), "only its workers change them")
          : tile("Key limit", bytes(reply.key_bytes), secondary),
      );
      showEntries();
    },
    fail(error) {
      body.hidden = true;
      const back = h("a", { href: "#/tables" }, "Show all tables");
      render(trouble, statusOf(error) === 404 ? empty(`The table ${title} does not exist`, back) : problem(error));
    },
  });
  const reload = poll(signal, {
    everyMs: 5000,
    load: () => api.entries(name, { prefix: prefix.value, from: trail.at(-1) ?? "", limit: PAGE_ROWS }),
    show(reply) {
      page = reply;
      showEntries();
    },
    fail(error) {
      page = undefined;
      render(content, problem(error));
    },
  });
  const heading = h("h1", {}, h("a", { href: "#/tables" }, name.scope), "/", name.table);
  return {
    title,
    element: h("div", { class: "page" }, h("div", { class: "tools" }, heading, badge("table")), trouble, body),
  };
}
