// SPDX-License-Identifier: Apache-2.0
//
// Calls the REST API of the server that served the page.

import { forgetAll, keep, kept } from "./tab_storage";

export class ApiError extends Error {
  /** `status` is 0 if no answer arrived. */
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

export const statusOf = (error: unknown) => (error instanceof ApiError ? error.status : undefined);
export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));

const READ_TIMEOUT_MS = 15_000;
const CHANGE_TIMEOUT_MS = 120_000;

let authorization = kept<string>("authorization");

export function usePassword(user: string, password: string): void {
  authorization = `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
}

export function useToken(token: string): void {
  authorization = `Bearer ${token}`;
}

/** Makes the present credentials outlast a reload. */
export const keepCredentials = () => keep("authorization", authorization);

/** Also drops the data that the tab has kept for this user. */
export function forgetCredentials(): void {
  authorization = undefined;
  forgetAll();
}

function reasonIn(body: string, response: Response): string {
  if (response.headers.get("Content-Type")?.includes("html")) return `HTTP status ${response.status}.`;
  try {
    return String(JSON.parse(body).message ?? body);
  } catch {
    return body.trim().slice(0, 500) || `HTTP status ${response.status}.`;
  }
}

/** `path` has no leading slash: it is relative, so that the console also works below a proxy's prefix. */
async function send(method: string, path: string, request?: unknown): Promise<Uint8Array> {
  // X-Requested-With asks the server not to trigger the browser's own login dialog.
  const headers = new Headers({ "X-Requested-With": "millrace-console" });
  if (authorization) headers.set("Authorization", authorization);
  if (method !== "GET")
    headers.set("Content-Type", request instanceof Blob ? "application/octet-stream" : "application/json");
  let response: Response;
  let body: Uint8Array;
  try {
    response = await fetch(`../${path}`, {
      method,
      headers,
      body: request === undefined ? null : request instanceof Blob ? request : JSON.stringify(request),
      cache: "no-store",
      signal: AbortSignal.timeout(method === "GET" ? READ_TIMEOUT_MS : CHANGE_TIMEOUT_MS),
    });
    body = new Uint8Array(await response.arrayBuffer());
  } catch {
    const doubt = method === "GET" || path.includes("dry_run=true") ? "" : " The change may or may not have happened.";
    throw new ApiError(0, `The server does not answer.${doubt}`);
  }
  if (!response.ok) throw new ApiError(response.status, reasonIn(new TextDecoder().decode(body), response));
  return body;
}

export const download = (path: string) => send("GET", path);

export async function call<Reply>(method: string, path: string, request?: unknown): Promise<Reply> {
  const body = new TextDecoder().decode(await send(method, path, request));
  return body ? JSON.parse(body) : (undefined as Reply);
}
