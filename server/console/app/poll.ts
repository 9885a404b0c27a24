// SPDX-License-Identifier: Apache-2.0
//
// Keeps the parts of a page up to date. Polling stops while the tab is hidden, and goes on after any error.

import { statusOf } from "./http";

/**
 * Announces "change" when isOffline() may have changed, "unauthenticated" when the server refuses the login, and
 * "edited" when the user has changed something on the server.
 */
export const connection = new EventTarget();

const wakers = new Set<() => void>();
let paused = false;
let offline = false;

export const isOffline = () => offline;
export const isPaused = () => paused;

/** Makes every part of the page load its data now. */
export function refresh(): void {
  for (const wake of wakers) wake();
}

export function setPaused(value: boolean): void {
  paused = value;
  if (!paused) refresh();
  connection.dispatchEvent(new Event("change"));
}

document.addEventListener("visibilitychange", () => {
  if (!document.hidden && !paused) refresh();
});

function setOffline(value: boolean): void {
  if (offline === value) return;
  offline = value;
  connection.dispatchEvent(new Event("change"));
}

export interface Poll<Data> {
  everyMs: number;
  load(): Promise<Data>;
  show(data: Data): void;
  /** Gets the server's refusals. When the server does not answer, the old data stays and the page shows a banner. */
  fail(error: unknown): void;
}

/** Polls until `signal` aborts, one request at a time. The returned function loads again and drops older answers. */
export function poll<Data>(signal: AbortSignal, task: Poll<Data>): () => void {
  let timer: number | undefined;
  let loading = false;
  let outdated = false;

  async function run(): Promise<void> {
    clearTimeout(timer);
    outdated = loading;
    if (loading || signal.aborted) return;
    loading = true;
    const begin = performance.now();
    try {
      const data = await task.load();
      setOffline(false);
      if (!signal.aborted && !outdated) task.show(data);
    } catch (error) {
      const status = statusOf(error);
      setOffline(status === 0);
      if (signal.aborted || outdated || status === 0) return;
      if (status === 401) connection.dispatchEvent(new Event("unauthenticated"));
      else task.fail(error);
    } finally {
      loading = false;
      // A slow server gets fewer requests.
      const pause = Math.min(10_000, Math.max(task.everyMs, 2 * (performance.now() - begin)));
      if (outdated) void run();
      else timer = setTimeout(() => document.hidden || paused || run(), pause);
    }
  }

  const wake = () => void run();
  wakers.add(wake);
  signal.addEventListener("abort", () => wakers.delete(wake));
  wake();
  return wake;
}
