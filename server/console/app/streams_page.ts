// SPDX-License-Identifier: Apache-2.0
//
// Scopes and their streams. The server searches, sorts and cuts the list, so the page stays small with any number.

import { createScope, createStream, createTopic, deleteScope } from "./actions";
import { api, type StreamList } from "./api";
import { h, render } from "./dom";
import { count, counted } from "./format";
import { pollSizes, type Sizes, streamTable } from "./panels";
import { isAdministrator, mayCreate, noListedStreams } from "./permissions";
import { poll } from "./poll";
import { type Page, remember, remembered, scopeLink } from "./route";
import { button, card, choice, empty, loading, PAGE_ROWS, pager, pageStart, problem, searchInput } from "./widgets";

const SCOPES_SHOWN = 15;
const ORDERS: [string, string][] = [
  ["name", "Name"],
  ["rate", "Throughput"],
];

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
    reloadSizes();
  };
  search.oninput = () => {
    remember("search", search.value);
    go(0);
  };
  const nothing = () => {
    if (search.value) return empty("No stream matches", "The search looks for a part of SCOPE/STREAM.");
    if (!isAdministrator()) return noListedStreams();
    return empty("No streams yet", scope ? "Choose “Create stream”." : "Create a scope, and then a stream in it.");
  };
  let list: StreamList | undefined;
  let sizes: Sizes = new Map();
  const showList = () =>
    list &&
    render(results, list.total > 0 ? streamTable("Streams", list, sizes) : nothing(), pager(first, list.total, go));
  const query = () => ({ scope, search: search.value.trim(), sort: sort.value(), offset: first, limit: PAGE_ROWS });
  const reloadSizes = pollSizes(signal, query, (loaded) => {
    sizes = loaded;
    showList();
  });
  const reload = poll(signal, {
    everyMs: 2000,
    load: () => api.streams(query()),
    show(reply) {
      list = reply;
      if (first !== pageStart(first, list.total)) go(pageStart(first, list.total));
      render(total, counted(list.total, "stream"));
      showList();
    },
    fail(error) {
      list = undefined;
      render(total);
      render(results, problem(error));
    },
  });

  const title = scope ? `Streams in ${scope}` : "Streams";
  const actions = h(
    "div",
    { class: "tools" },
    isAdministrator() && scope && button("Delete scope", () => deleteScope(scope)),
    isAdministrator() && button("Create scope", createScope),
    mayCreate() && button("Create topic", () => createTopic(scope, scopes)),
    mayCreate() && button("Create stream", () => createStream(scope, scopes), "primary"),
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
