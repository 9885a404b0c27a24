// SPDX-License-Identifier: Apache-2.0
//
// Scopes and their streams. The server searches, sorts and cuts the list, so the page stays small with any number.

import { createScope, createStream, deleteScope } from "./actions";
import { api } from "./api";
import { h, render } from "./dom";
import { count, counted } from "./format";
import { streamTable } from "./panels";
import { poll } from "./poll";
import { type Page, remember, remembered, scopeLink } from "./route";
import { button, card, choice, empty, loading, PAGE_ROWS, pager, pageStart, problem } from "./widgets";

const SCOPES_SHOWN = 15;
const ORDERS: [string, string][] = [
  ["name", "Name"],
  ["rate", "Throughput"],
];

const searchInput = (name: string, label: string) =>
  h("input", { type: "search", name, placeholder: label, "aria-label": label, maxlength: 501, spellcheck: "false" });

/** `scope` is empty for the streams of all scopes. */
export function streamsPage(signal: AbortSignal, scope: string): Page {
  let scopes: string[] = [];
  const scopeList = loading();
  const scopeSearch = searchInput("scopes", "Find a scope");
  const showScopes = () => {
    const matches = scopes.filter((name) => name.toLowerCase().includes(scopeSearch.value.trim().toLowerCase()));
    const item = (name: string) =>
      h("li", {}, h("a", { href: scopeLink(name), "aria-current": name === scope && "page" }, name || "All scopes"));
    const more = matches.length - SCOPES_SHOWN;
    render(
      scopeList,
      h("ul", { class: "scopes" }, item(""), matches.slice(0, SCOPES_SHOWN).map(item)),
      more > 0 && h("p", { class: "hint" }, `Search to find ${count(more)} more.`),
    );
  };
  scopeSearch.oninput = showScopes;
  poll(signal, {
    everyMs: 5000,
    load: api.scopes,
    show(names) {
      scopes = names;
      showScopes();
    },
    fail: (error) => render(scopeList, problem(error)),
  });

  const results = loading();
  const total = h("span", { class: "hint", role: "status" });
  const search = searchInput("search", "Search streams");
  search.value = remembered("search");
  search.setAttribute("aria-keyshortcuts", "/");
  const sort = choice("Sort by", "sort", ORDERS, "name", () => go(0));
  let first = Math.max(0, Number.parseInt(remembered("from"), 10) || 0);
  const go = (to: number) => {
    first = to;
    remember("from", to > 0 ? String(to) : "");
    reload();
  };
  search.oninput = () => {
    remember("search", search.value);
    go(0);
  };
  const nothing = () => {
    if (search.value) return empty("No stream matches", "The search looks for a part of SCOPE/STREAM.");
    return empty("No streams yet", scope ? "Choose “Create stream”." : "Create a scope, and then a stream in it.");
  };
  const reload = poll(signal, {
    everyMs: 2000,
    load: () =>
      api.streams({ scope, search: search.value.trim(), sort: sort.value(), offset: first, limit: PAGE_ROWS }),
    show(list) {
      if (first !== pageStart(first, list.total)) go(pageStart(first, list.total));
      render(total, counted(list.total, "stream"));
      render(results, list.total > 0 ? streamTable("Streams", list) : nothing(), pager(first, list.total, go));
    },
    fail(error) {
      render(total);
      render(results, problem(error));
    },
  });

  const title = scope ? `Streams in ${scope}` : "Streams";
  const actions = h(
    "div",
    { class: "tools" },
    scope && button("Delete scope", () => deleteScope(scope)),
    button("Create scope", createScope),
    button("Create stream", () => createStream(scope, scopes), "primary"),
  );
  const element = h(
    "div",
    { class: "page" },
    h("div", { class: "bar" }, h("h1", {}, title), actions),
    h(
      "div",
      { class: "sidebar" },
      card("Scopes", "", scopeSearch, scopeList),
      h("section", { class: "card" }, h("div", { class: "bar" }, search, total, sort.element), results),
    ),
  );
  return { title, element };
}
