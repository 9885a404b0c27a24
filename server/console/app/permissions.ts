// SPDX-License-Identifier: Apache-2.0
//
// Chooses advice that fits the user. The server decides who may do what.

import type { Session } from "./api";
import { empty } from "./widgets";

let administrator = true;

export function noteUser(session: Session): void {
  administrator = session.administrator;
}

export const isAdministrator = () => administrator;

/** The user's rules may hide streams, and only an administrator can create a scope. */
export const noListedStreams = () =>
  empty("No streams that you may list", "To open one by its name, end the address with #/streams/SCOPE/STREAM.");
