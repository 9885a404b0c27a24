// SPDX-License-Identifier: Apache-2.0
//
// Chooses advice and buttons that fit the user. The server decides who may do what.

import { api, type Permissions, type Session } from "./api";
import { empty } from "./widgets";

let administrator = true;
let creates = true;
let isSecure = false;

export function noteUser(session: Session): void {
  administrator = session.administrator;
  creates = session.may_create;
  isSecure = session.security;
}

export const isAdministrator = () => administrator;
export const mayCreate = () => creates;

/** Returns a function that loads what the user may do with one object. Without an answer, it allows everything. */
export function permissionsOn(scope: string, object: Record<string, string>): () => Promise<Permissions> {
  const all = { change: true, append: true };
  let known: Permissions | undefined;
  return async () => {
    if (isSecure) known ??= await api.permissions(scope, object).catch(() => undefined);
    return known ?? all;
  };
}

/** The user's rules may hide streams, and only an administrator can create a scope. */
export const noListedStreams = () =>
  empty("No streams that you may list", "To open one by its name, end the address with #/streams/SCOPE/STREAM.");
