// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Draws the devices as tiles, by group, node and PF. Collapsed groups have no elements, and unchanged ones keep theirs.

import { arrange, count, el, natural, shape } from './dom.js';
import { NONE, colour, general, nodes, podOf, selector } from './cluster.js';

// With more than `unfolded` devices, groups start collapsed. A group shows `atOnce` nodes at first, and as many again
// for each click on "more".
const unfolded = 600;
const atOnce = 40;

const groups = new Map(); // By name: a group's elements and the number of nodes shown.
const folded = new Map(); // By name: whether the user collapsed the group.

const groupings = {
  label: { name: (node) => node.group || 'without the label' },
  pool: { name: (node, d) => d.pool || 'not published' },
  network: { name: (node, d) => (d.use ? d.network : 'not in use') },
  node: { name: () => 'All nodes' },
};

export function groupingChoices() {
  const labelled = [...nodes.values()].some((n) => n.group);
  return [...(labelled ? [['label', general.groupLabel.split('/').pop()]] : []), ['pool', 'pool'], ['network', 'network'], ['node', 'nothing']];
}

// gather arranges the matching devices by group and node.
function gather(filter) {
  const wanted = selector(filter);
  const naming = groupings[filter.group].name;
  const found = new Map();
  for (const node of nodes.values()) {
    for (const d of node.devices) {
      if (!wanted(d)) continue;
      const name = naming(node, d);
      if (!found.has(name)) found.set(name, new Map());
      const rows = found.get(name);
      if (!rows.has(node)) rows.set(node, []);
      rows.get(node).push(d);
    }
  }
  return found;
}

// draw shows the matching devices, and returns the devices and nodes that it counted.
export function draw(map, filter, selected) {
  const found = gather(filter);
  const all = { devices: 0, nodes: new Set(), used: 0, problems: 0, states: new Map(), networks: new Map() };
  for (const rows of found.values()) {
    for (const [node, devices] of rows) {
      all.nodes.add(node);
      all.devices += devices.length;
      for (const d of devices) {
        all.states.set(d.state, (all.states.get(d.state) ?? 0) + 1);
        if (d.use) all.used++;
        if (d.use) all.networks.set(d.network, (all.networks.get(d.network) ?? 0) + 1);
        if (d.problems) all.problems++;
      }
    }
  }
  const kind = groupingChoices().find(([value]) => value === filter.group && value !== 'node')?.[1] ?? '';
  const names = [...found.keys()].sort(natural);
  for (const name of groups.keys()) if (!found.has(name)) groups.delete(name);
  const focus = document.activeElement?.dataset?.id;
  arrange(map, names.map((name) => group(kind, name, found.get(name), folded.get(name) ?? all.devices > unfolded, selected)));
  // Restore the focus if the focused tile was recreated.
  if (focus && !document.activeElement?.dataset?.id) tile(map, focus)?.focus({ preventScroll: true });
  return all;
}

const tile = (map, id) => map.querySelector(`[data-id="${CSS.escape(id)}"]`);

function group(kind, name, rows, isFolded, selected) {
  let g = groups.get(name);
  if (!g) {
    g = { shown: atOnce, rows: new Map(), body: el('div', { role: 'grid', 'aria-label': name }) };
    g.button = el('button', { type: 'button', click: () => {
      folded.set(name, g.button.getAttribute('aria-expanded') === 'true');
      document.dispatchEvent(new Event('redraw'));
    } });
    g.more = el('button', { type: 'button', class: 'more', click: () => {
      g.shown += atOnce;
      document.dispatchEvent(new Event('redraw'));
    } });
    g.element = el('section', { class: 'group' }, el('h2', {}, g.button), g.body, g.more);
    groups.set(name, g);
  }
  const devices = [...rows.values()].flat();
  const used = devices.filter((d) => d.use);
  const problems = devices.filter((d) => d.problems).length;
  g.button.setAttribute('aria-expanded', String(!isFolded));
  g.button.replaceChildren(shape('fold'), el('span', { class: 'kind' }, kind), el('span', { class: 'name' }, name), bar(devices, used), el('span', { class: 'sum' },
    `${used.length} of ${count(devices.length, 'device')} in use on ${count(rows.size, 'node')}`,
    problems ? el('span', { class: 'bad' }, ` · ${problems} with a problem`) : ''));
  g.body.hidden = isFolded;
  g.more.hidden = isFolded || rows.size <= g.shown;
  if (isFolded) {
    g.rows.clear();
    g.body.replaceChildren();
    return g.element;
  }
  const shown = [...rows.keys()].sort((a, b) => natural(a.name, b.name)).slice(0, g.shown);
  g.more.textContent = `Show ${Math.min(atOnce, rows.size - shown.length)} more of ${rows.size - shown.length} nodes`;
  const before = g.rows;
  g.rows = new Map();
  arrange(g.body, shown.map((node) => {
    const mine = rows.get(node);
    const ids = mine.map((d) => d.id).join('\n');
    const old = before.get(node.name);
    const row = old?.node === node && old.ids === ids ? old : { node, ids, element: nodeRow(node, mine) };
    g.rows.set(node.name, row);
    return row.element;
  }));
  // Each group has one tab stop. The arrow keys move between its tiles.
  const tiles = [...g.body.querySelectorAll('.tile')];
  const stop = tiles.find((t) => t === document.activeElement) ?? tiles.find((t) => t.dataset.id === selected) ?? tiles.find((t) => t.tabIndex === 0) ?? tiles[0];
  for (const t of tiles) {
    t.tabIndex = t === stop ? 0 : -1;
    t.setAttribute('aria-selected', String(t.dataset.id === selected));
  }
  return g.element;
}

// bar shows how much of a group is in use, by network.
function bar(devices, used) {
  const element = el('span', { class: 'bar', 'aria-hidden': 'true' });
  const networks = Map.groupBy(used, (d) => d.network);
  for (const [network, of] of [...networks].sort((a, b) => natural(a[0], b[0]))) {
    const part = el('i', { class: colour(network) });
    part.style.flexGrow = of.length;
    element.append(part);
  }
  const free = el('i', { class: 'free' });
  free.style.flexGrow = devices.length - used.length;
  element.append(free);
  return element;
}

function nodeRow(node, devices) {
  const lanes = Map.groupBy(devices, (d) => d.pf || d.manager || '');
  return el('div', { class: 'node', role: 'row' },
    el('div', { class: 'name', role: 'rowheader' }, node.name,
      el('small', {}, `${devices.filter((d) => d.use).length} of ${devices.length} in use`),
      node.agent ? el('small', { class: 'bad' }, shape('problem'), ` agent: ${node.agent.value || node.agent.effect}`) : ''),
    el('div', { class: 'lanes', role: 'none' }, ...[...lanes].map(([pf, of]) => el('div', { class: 'lane', role: 'none' },
      el('span', { class: 'pf', title: pf, 'aria-hidden': 'true' }, pf), el('div', { class: 'tiles', role: 'none' }, ...of.map(tileOf))))));
}

// causes summarizes a device's problems. A taint's key contains the cause, which the claim's Healthy condition repeats.
function causes(problems) {
  const isTainted = problems.some((p) => p.kind === 'taint');
  return problems.filter((p) => !(isTainted && p.name === 'Healthy')).map((p) => (p.kind === 'taint' ? p.name.split('/').pop() : p.value || p.name)).join(', ');
}

function tileOf(d) {
  const pod = podOf(d);
  const name = d.hostInterface || d.device;
  const where = d.use && d.network !== NONE ? d.network : name;
  const what = d.problems ? causes(d.problems) : d.reason ? d.reason : d.state === 'Attached' || d.state === 'Free' ? where : `${d.state} · ${where}`;
  const button = el('button', {
    type: 'button', role: 'gridcell', tabindex: -1, 'data-id': d.id, title: `${pod || d.state}\n${d.device}`,
    class: `tile ${d.use ? `used ${colour(d.network)}` : ''} ${d.problems ? 'bad' : ''} ${d.news ? 'news' : ''}`,
    'aria-label': [`${d.device} on ${d.node}`, d.pf && `PF ${d.pf}`, d.state, pod && `pod ${pod}`, d.use && d.network, d.problems ? `problem: ${d.health}` : d.reason].filter(Boolean).join(', '),
  }, shape(d.state), el('span', { class: 'who' }, d.use?.pod || d.use?.claim || d.state), d.problems ? shape('problem', 'alarm') : el('span'), el('span', { class: 'what' }, what));
  d.news = false;
  return button;
}

// move moves the focus to the visually adjacent tile.
export function move(from, key) {
  const tiles = [...from.closest('[role=grid]').querySelectorAll('.tile')];
  const at = tiles.indexOf(from);
  const here = from.getBoundingClientRect();
  const row = (t) => t.getBoundingClientRect();
  const near = (list) => list.sort((a, b) => Math.abs(row(a).top - here.top) - Math.abs(row(b).top - here.top) || Math.abs(row(a).left - here.left) - Math.abs(row(b).left - here.left))[0];
  const to = {
    ArrowRight: () => tiles[at + 1], ArrowLeft: () => tiles[at - 1], Home: () => tiles[0], End: () => tiles.at(-1),
    ArrowDown: () => near(tiles.slice(at + 1).filter((t) => row(t).top > here.top + 4)),
    ArrowUp: () => near(tiles.slice(0, at).filter((t) => row(t).top < here.top - 4)),
  }[key]?.();
  if (!to) return false;
  from.tabIndex = -1;
  to.tabIndex = 0;
  to.focus();
  return true;
}
