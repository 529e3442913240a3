// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// The state received from the server: nodes with their devices, and networks. It uses the same terms as kubectl ndev.

import { natural } from './dom.js';

export const nodes = new Map();
export const general = { networks: [], unread: [], groupLabel: '' };
export const PROBLEM = 'with a problem';
export const NONE = 'no network';

// states lists the device states in life cycle order.
const states = ['Free', 'Full', 'Allotted', 'Prepared', 'Attached', 'Moved', 'Releasing', 'Failed', 'NotOffered', PROBLEM];
export const byLife = (a, b) => states.indexOf(a) - states.indexOf(b) || natural(a, b);

const colours = new Map();

// colour returns the CSS class of a network's color. There are only ten colors, so each is shown with a name.
export function colour(network) {
  if (network === NONE) return 'c';
  if (!colours.has(network)) colours.set(network, `c${colours.size % 10}`);
  return colours.get(network);
}

// networkOf returns the name of what isolates a device: its network or its VLAN.
export const networkOf = (d) => d.use?.network || (d.use?.vlan ? `VLAN ${d.use.vlan}` : NONE);

export const podOf = (d) => (d.use?.pod ? `${d.use.namespace}/${d.use.pod}` : '');

// take applies an update and returns the devices whose state, pod or health changed.
export function take(update) {
  const news = [];
  known = undefined;
  if (update.general) {
    Object.assign(general, update.general);
    general.networks.forEach((n) => colour(n.name));
  }
  for (const node of update.nodes ?? []) {
    const before = new Map((nodes.get(node.name)?.devices ?? []).map((d) => [d.id, d]));
    const isKnown = nodes.has(node.name);
    if (node.gone) {
      nodes.delete(node.name);
      continue;
    }
    node.devices ??= [];
    for (const d of node.devices) {
      d.id = `${d.node}/${d.pool ?? ''}/${d.device}`;
      d.network = networkOf(d);
      d.words = [d.id, node.group, d.pf, d.hostInterface, d.state, d.health, d.reason, d.network, d.use &&
        [`${d.use.namespace}/${d.use.claim}`, podOf(d), d.use.interface, d.use.mac, `VLAN ${d.use.vlan}`, ...(d.use.addresses ?? [])].join(' ')].join(' ').toLowerCase();
      const old = before.get(d.id);
      d.news = isKnown && (old?.state !== d.state || old?.health !== d.health || podOf(old) !== podOf(d));
      if (d.news) news.push({ device: d, worse: Boolean(d.problems && !old?.problems) });
    }
    nodes.set(node.name, node);
  }
  return news;
}

// selects returns whether the filter matches a device.
export function selector(filter) {
  const words = filter.text.toLowerCase().split(/\s+/).filter(Boolean);
  return (d) =>
    (!filter.namespace || d.use?.namespace === filter.namespace) &&
    (!filter.pool || d.pool === filter.pool) &&
    (!filter.network || d.network === filter.network) &&
    (!filter.state || (filter.state === PROBLEM ? Boolean(d.problems) : d.state === filter.state)) &&
    words.every((w) => d.words.includes(w));
}

// choices returns the possible values of a filter. They change only when the devices change.
let known;
export function choices() {
  if (known) return known;
  const sets = { namespace: new Set(), pool: new Set(), network: new Set(general.networks.map((n) => n.name)), state: new Set() };
  for (const node of nodes.values()) {
    for (const d of node.devices) {
      if (d.use) sets.namespace.add(d.use.namespace);
      if (d.pool) sets.pool.add(d.pool);
      if (d.use) sets.network.add(d.network);
      sets.state.add(d.state);
      if (d.problems) sets.state.add(PROBLEM);
    }
  }
  known = Object.fromEntries(Object.entries(sets).map(([name, set]) => [name, [...set].sort(name === 'state' ? byLife : natural)]));
  return known;
}

// find returns the device with the given ID, and ofPod returns the devices of a pod.
export function find(id) {
  return nodes.get(id.slice(0, id.indexOf('/')))?.devices.find((d) => d.id === id);
}
export const ofPod = (pod) => [...nodes.values()].flatMap((n) => n.devices.filter((d) => podOf(d) === pod));
