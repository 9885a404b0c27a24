// SPDX-License-Identifier: Apache-2.0
//
// Makes and updates elements. A string always becomes a text node, so a user's text can never turn into markup.

export type Child = Node | string | false | undefined | Child[];
type Attributes = Record<string, string | number | boolean | undefined | (() => void)>;

function nodesOf(children: Child[]): Node[] {
  return children.flatMap((child) => {
    if (Array.isArray(child)) return nodesOf(child);
    if (child === false || child === undefined || child === "") return [];
    return typeof child === "string" ? document.createTextNode(child) : child;
  });
}

function fill<E extends HTMLElement | SVGElement>(element: E, attributes: Attributes, children: Child[]): E {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") Object.assign(element, { [name]: value });
    else if (value !== undefined && value !== false) element.setAttribute(name, value === true ? "" : String(value));
  }
  element.append(...nodesOf(children));
  return element;
}

/** An HTML element. An attribute whose value is a function, such as `onclick`, becomes a handler. */
export function h<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  attributes: Attributes = {},
  ...children: Child[]
): HTMLElementTagNameMap[Tag] {
  return fill(document.createElement(tag), attributes, children);
}

export function svg(tag: keyof SVGElementTagNameMap, attributes: Attributes = {}, ...children: Child[]): SVGElement {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * Makes `children` the content of `parent`. It changes only the nodes that differ, so that focus, selected text and
 * scroll positions survive a refresh. Siblings that may change their order need the attribute `data-key`.
 */
export function render(parent: Element, ...children: Child[]): void {
  const focused = document.activeElement;
  updateChildren(parent, nodesOf(children));
  // An element loses the focus when it moves.
  if (focused !== document.activeElement && focused instanceof HTMLElement) focused.focus({ preventScroll: true });
}

const keyOf = (node: Node) => (node instanceof Element ? node.getAttribute("data-key") : null);

function updateChildren(parent: Element, wanted: Node[]): void {
  const keyed = new Map(Array.from(parent.children, (child) => [keyOf(child), child]));
  wanted.forEach((node, index) => {
    const present = parent.childNodes[index];
    const old = keyOf(node) === null ? present : keyed.get(keyOf(node));
    const fits = old?.nodeName === node.nodeName && keyOf(old) === keyOf(node);
    if (fits) update(old, node);
    const kept = fits ? old : node;
    if (kept !== present) parent.insertBefore(kept, present ?? null);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild?.remove();
}

function update(old: Node, node: Node): void {
  if (!(old instanceof Element && node instanceof Element)) {
    if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
    return;
  }
  for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of node.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  if (old instanceof HTMLElement && node instanceof HTMLElement) old.onclick = node.onclick;
  updateChildren(old, [...node.childNodes]);
}

/** Calls `draw` now and whenever the element's size changes, until `signal` aborts. */
export function onResize(element: Element, signal: AbortSignal, draw: () => void): void {
  const observer = new ResizeObserver(draw);
  observer.observe(element);
  signal.addEventListener("abort", () => observer.disconnect());
}
