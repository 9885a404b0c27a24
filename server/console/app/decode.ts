// SPDX-License-Identifier: Apache-2.0
//
// Shows the bytes of an event as text, JSON or hex. Pure.

export type Format = "auto" | "text" | "json" | "hex";

export const fromBase64 = (text: string) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

export function toBase64(data: Uint8Array): string {
  let text = "";
  for (let at = 0; at < data.length; at += 8192) text += String.fromCharCode(...data.subarray(at, at + 8192));
  return btoa(text);
}

// Control characters are invisible, and those for the direction of writing could disguise an event's content.
const HIDDEN = /[^\P{Cc}\t\n]|[\p{Bidi_Control}\ufeff]/gu;
const visible = (text: string) =>
  text.replace(HIDDEN, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);

// biome-ignore lint/suspicious/noControlCharactersInRegex: such a code begins with ESC
const COLOUR_CODE = /\x1b\[[0-9;]*(?:[A-Za-z]|$)/g;

const hexDigits = (data: number[]) => data.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");

function asHex(data: Uint8Array): string {
  const lines = [];
  for (let at = 0; at < data.length; at += 16) {
    const row = [...data.subarray(at, at + 16)];
    const digits = hexDigits(row);
    const letters = row.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${at.toString(16).padStart(4, "0")}  ${digits.padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}

/** Indents the tokens as they are. JSON.stringify() would round long numbers and drop repeated keys. */
function asJson(text: string): string | undefined {
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, 20))}`;
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (token === "{" || token === "[" || token === ",") return token + newLine();
    if (token === "}" || token === "]") return newLine() + token;
    return token === ":" ? ": " : token.trim();
  });
}

/** Returns nothing for data that should appear as hex. */
export function asText(data: Uint8Array, format: Format, isCut: boolean): string | undefined {
  // The cut may have split the last character, which is no sign of binary data.
  const text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(data, { stream: isCut });
  // Neither is the colour code of a log line.
  const isBinary = /[^\P{Cc}\t\n\r]|\ufffd/u.test(text.replace(COLOUR_CODE, ""));
  return format === "hex" || (format === "auto" && isBinary) ? undefined : text;
}

/** The start of the data, without line breaks. */
export function oneLine(data: Uint8Array, format: Format, isCut: boolean): string {
  const text = asText(data, format, isCut);
  return text === undefined
    ? hexDigits([...data.subarray(0, 100)])
    : visible(text.slice(0, 300)).replace(/[\t\n]/g, " ");
}

/** Returns the text and the format that it has: an event that is not JSON appears as text. */
export function decode(data: Uint8Array, format: Format, isCut: boolean): { format: Format; text: string } {
  const text = asText(data, format, isCut);
  if (text === undefined) return { format: "hex", text: asHex(data) };
  const json = format === "text" || isCut ? undefined : asJson(text);
  return { format: json === undefined ? "text" : "json", text: visible(json ?? text) };
}
