// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// DOM helpers. Strings from the cluster are never parsed as HTML, and characters that could disguise them are escaped.

const hidden = /[\p{C}\p{Zl}\p{Zp}]/gu;

export const safe = (text) => String(text).replace(hidden, (c) => `\\u{${c.codePointAt(0).toString(16)}}`);

// el creates an element. Function properties become event listeners, and undefined properties are skipped.
export function el(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (typeof value === 'function') element.addEventListener(name, value);
    else if (value !== undefined) element.setAttribute(name, safe(value));
  }
  element.append(...children.filter((c) => c !== undefined && c !== '').map((c) => (c instanceof Node ? c : safe(c))));
  return element;
}

// shape returns the icon of a state.
export function shape(name, kind = '') {
  const svg = document.createElementNS('http://www.w3.org/2000/svg', 'svg');
  svg.setAttribute('class', `shape ${kind}`);
  svg.setAttribute('aria-hidden', 'true');
  const use = document.createElementNS('http://www.w3.org/2000/svg', 'use');
  use.setAttribute('href', `#${document.getElementById(name) ? name : 'Prepared'}`);
  svg.append(use);
  return svg;
}

// arrange sets an element's children with as few moves as possible, so that the focused element keeps the focus.
export function arrange(parent, list) {
  const wanted = new Set(list);
  for (const child of [...parent.children]) if (!wanted.has(child)) child.remove();
  list.forEach((child, i) => {
    if (parent.children[i] !== child) parent.insertBefore(child, parent.children[i] ?? null);
  });
}

export const natural = new Intl.Collator('en', { numeric: true }).compare;

export const count = (n, one, many = `${one}s`) => `${n.toLocaleString('en')} ${n === 1 ? one : many}`;
