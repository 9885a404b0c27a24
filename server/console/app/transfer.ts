// SPDX-License-Identifier: Apache-2.0
//
// Hands data to the user: through the clipboard, or as a file.

import { h } from "./dom";

export async function copyText(text: string): Promise<void> {
  if (isSecureContext) return navigator.clipboard.writeText(text);
  // Over plain HTTP, a browser offers only the old command.
  const fill = (event: ClipboardEvent) => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  };
  document.addEventListener("copy", fill);
  const isCopied = document.execCommand("copy");
  document.removeEventListener("copy", fill);
  if (!isCopied) throw new Error("The browser refuses to copy. Save the event instead.");
}

export function saveFile(name: string, data: Uint8Array): void {
  const href = URL.createObjectURL(new Blob([new Uint8Array(data)], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
