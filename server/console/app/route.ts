// SPDX-License-Identifier: Apache-2.0
//
// The address of a page is in the URL's fragment, such as #/streams/logs/web?tab=events, so that it can be shared.

export interface Page {
  title: string;
  element: HTMLElement;
}

export function currentRoute(): { parts: string[]; query: URLSearchParams } {
  const [path = "", query = ""] = location.hash.slice(1).split("?");
  return { parts: path.split("/").filter(Boolean), query: new URLSearchParams(query) };
}

// Valid names have no character that needs an escape.
export const streamLink = (scope: string, stream: string) => `#/streams/${scope}/${stream}`;
export const groupLink = (scope: string, group: string) => `#/groups/${scope}/${group}`;
export const scopeLink = (scope: string) => `#/streams/${scope}`;

/** Records a choice in the address, without loading the page again or adding to the browser's history. */
export function remember(name: string, value: string): void {
  const { parts, query } = currentRoute();
  if (value) query.set(name, value);
  else query.delete(name);
  history.replaceState(null, "", `#/${parts.join("/")}?${query}`.replace(/\?$/, ""));
}

export const remembered = (name: string) => currentRoute().query.get(name) ?? "";
