// SPDX-License-Identifier: Apache-2.0
//
// The list of bookmarks with their lag, and the dialog that deletes one.

import { api, type Bookmark } from "./api";
import { reviewChange } from "./dialog";
import { h } from "./dom";
import { bytes, count, dateTime } from "./format";
import { optionalList } from "./optional_list";
import { permissionsOn } from "./permissions";
import { groupLink } from "./route";
import { badge, button, type Column, table } from "./widgets";

const nameOf = (bookmark: Bookmark) => `${bookmark.scope}/${bookmark.bookmark}`;

function deleteBookmark(bookmark: Bookmark): void {
  reviewChange({
    title: `Delete ${nameOf(bookmark)}?`,
    content: [
      h("p", {}, "This permanently deletes the position. A program that has the bookmark open can commit no more."),
      h("p", {}, "If the program starts again, it may repeat all its output."),
    ],
    verb: "Delete bookmark",
    name: nameOf(bookmark),
    request: () => api.deleteBookmark(bookmark),
    done: () => `Deleted the bookmark ${nameOf(bookmark)}.`,
  });
}

function lagOf(bookmark: Bookmark) {
  if (bookmark.unread_bytes !== null) return bytes(bookmark.unread_bytes);
  return bookmark.reader !== null || bookmark.streams.length === 0 ? "–" : badge("unknown", "warn");
}

const COLUMNS: Column<Bookmark & { isDeletable: boolean }>[] = [
  {
    title: "Bookmark",
    cell: (one) =>
      one.reader === null
        ? nameOf(one)
        : [h("a", { href: groupLink(one.scope, one.bookmark) }, nameOf(one)), `, reader ${one.reader}`],
  },
  {
    title: "Streams",
    cell: ({ streams }) => [
      streams
        .slice(0, 4)
        .map(({ stream }, index) => [index > 0 && ", ", h("a", { href: `#/streams/${stream}` }, stream)]),
      streams.length > 4 && ` and ${count(streams.length - 4)} more`,
    ],
    class: "minor",
  },
  {
    title: "Committed",
    cell: (one) => (one.committed_ms === null ? "never" : dateTime(one.committed_ms)),
    class: "minor",
  },
  { title: "Lag", cell: lagOf, class: "number" },
  { title: "Action", cell: (one) => one.isDeletable && button("Delete", () => deleteBookmark(one)) },
];

/** The bookmarks in `stream`, or all if it is empty. */
export function bookmarksCard(signal: AbortSignal, stream: string, search?: HTMLInputElement): HTMLElement {
  const permissions = new Map<string, ReturnType<typeof permissionsOn>>();
  async function withPermission(one: Bookmark) {
    const load = permissions.get(nameOf(one)) ?? permissionsOn(one.scope, { bookmark: one.bookmark });
    permissions.set(nameOf(one), load);
    return { ...one, isDeletable: one.reader === null && (await load()).change };
  }
  return optionalList(signal, "Bookmarks", search, async (query) => {
    const { total, bookmarks } = await api.bookmarks({ stream, ...query });
    const rows = await Promise.all(bookmarks.map(withPermission));
    const keyOf = (one: Bookmark) => `${nameOf(one)} ${one.reader}`;
    return { total, isShown: total > 0, rows: rows.length > 0 && table("Bookmarks", COLUMNS, rows, keyOf) };
  });
}
