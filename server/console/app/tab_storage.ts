// SPDX-License-Identifier: Apache-2.0
//
// Keeps values through a reload. They belong to one tab, and end with it. If the browser forbids storage or has no room,
// a value is simply missing later.

// Servers behind one proxy share an origin, and must not get each other's credentials.
const PREFIX = `millrace ${location.pathname.replace(/[^/]*$/, "")} `;

function withStorage<Result>(use: (storage: Storage) => Result): Result | undefined {
  try {
    return use(sessionStorage);
  } catch {
    return undefined;
  }
}

export const kept = <Value>(name: string): Value | undefined =>
  withStorage((storage) => JSON.parse(storage.getItem(PREFIX + name) ?? "null") ?? undefined);

/** An undefined value removes the name. */
export function keep(name: string, value: unknown): void {
  withStorage((storage) =>
    value === undefined ? storage.removeItem(PREFIX + name) : storage.setItem(PREFIX + name, JSON.stringify(value)),
  );
}

export const keptNames = () =>
  (withStorage(Object.keys) ?? []).filter((key) => key.startsWith(PREFIX)).map((key) => key.slice(PREFIX.length));

export function forgetAll(): void {
  for (const name of keptNames()) keep(name, undefined);
}
