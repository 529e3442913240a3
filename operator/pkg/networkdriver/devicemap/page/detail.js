// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// The side panel with the details of one device or pod. The selection is stored in the URL, so that it can be shared.

import { count, el, shape } from './dom.js';
import { NONE, find, general, ofPod, podOf } from './cluster.js';

const panel = document.getElementById('detail');
let shown = { what: '', state: '' };

export const link = (kind, id) => `#${kind}=${encodeURIComponent(id)}`;

export function chosen() {
  const [, kind, id] = /^#(device|pod)=(.+)$/.exec(location.hash) ?? [];
  try {
    return kind ? { kind, id: decodeURIComponent(id) } : {};
  } catch {
    return {}; // This page did not produce the URL.
  }
}

// open shows the selection in the URL. The focus moves to the panel if the user has just made the selection.
export function open(focus) {
  const { kind, id } = chosen();
  panel.hidden = !kind;
  if (!kind) {
    shown = { what: '', state: '' };
    return;
  }
  const devices = kind === 'pod' ? ofPod(id) : [find(id)].filter(Boolean);
  const state = JSON.stringify(devices);
  const isNew = shown.what !== location.hash;
  if (isNew || shown.state !== state) {
    shown = { what: location.hash, state };
    const inside = panel.contains(document.activeElement);
    if (kind === 'device') device(id, devices[0]);
    else pod(id, devices, isNew);
    if (inside && !focus && !panel.contains(document.activeElement)) panel.querySelector('h2').focus();
  }
  if (focus) panel.querySelector('h2').focus();
}

const head = (title, what) => el('header', {}, el('h2', { id: 'detail-title', tabindex: -1 }, title, el('small', {}, what)),
  el('button', { type: 'button', class: 'close', 'aria-label': 'Close', click: () => document.dispatchEvent(new Event('close')) }, shape('close')));

const go = (kind, id) => () => { location.hash = link(kind, id); };

function facts(list) {
  return el('dl', {}, ...list.filter(([, value]) => value).flatMap(([name, value]) => [el('dt', {}, name), el('dd', {}, ...[value].flat())]));
}

function device(id, d) {
  if (!d) {
    panel.replaceChildren(head(id.split('/').pop(), id), el('p', {}, 'No node has this device.'));
    return;
  }
  const { use } = d;
  const network = general.networks.find((n) => n.name === use?.network);
  const pod = podOf(d);
  panel.replaceChildren(head(d.device, `${d.node}${d.pool ? ` · pool ${d.pool}` : ''}`),
    facts([['State', [shape(d.state), d.state]], ['Says', use?.message || d.reason], ['Health', d.problems ? '' : d.health]]),
    d.problems ? el('h3', {}, 'Problems') : '',
    d.problems ? el('ul', {}, ...d.problems.map((p) => el('li', {}, el('p', {}, [p.name, p.value, p.effect].filter(Boolean).join(' · ')),
      el('p', {}, [p.message, p.since && `since ${new Date(p.since).toLocaleString()}`].filter(Boolean).join(', '))))) : '',
    use ? el('h3', {}, 'In use') : '',
    use ? facts([['Pod', pod], ['Waiting', use.waiting?.join(', ')], ['Claim', `${use.namespace}/${use.claim}`], ['Request', use.request], ['Interface', use.interface],
      ['Addresses', use.addresses?.join(', ')], ['MAC', use.mac], ['Network', d.network !== NONE ? d.network : ''], ['VLAN', use.vlan], ['Network problem', network?.problem]]) : '',
    el('h3', {}, 'Device'),
    facts([['Node', d.node], ['PF', d.pf], ['On the host', d.hostInterface], ['Manager', d.manager], ['Driver', d.driver]]),
    pod ? el('button', { type: 'button', class: 'pod', click: go('pod', pod) }, `Diagnose pod ${pod}`) : '');
}

let asked = 0;

// pod fetches a pod's diagnosis, and fetches it again whenever the pod's devices change.
async function pod(name, devices, isNew) {
  const all = el('div', { 'aria-live': 'polite' }, el('p', {}, 'Asking the cluster …'));
  const list = devices.length ? [el('h3', {}, count(devices.length, 'device')), el('ul', {}, ...devices.map((d) => el('li', { class: 'plain' },
    el('button', { type: 'button', click: go('device', d.id) }, `${d.device} on ${d.node}: ${d.state}`))))] : [];
  if (isNew || !panel.querySelector('pre')) panel.replaceChildren(head(name, 'pod'), all);
  const mine = ++asked;
  let answer;
  try {
    const response = await fetch(`pods/${name.split('/').map(encodeURIComponent).join('/')}`);
    answer = response.ok ? await response.json() : { error: await response.text() };
  } catch (err) {
    answer = { error: `The operator does not respond: ${err.message}` };
  }
  if (mine !== asked || chosen().id !== name) return;
  if (answer.error) {
    all.replaceChildren(el('ul', {}, el('li', {}, answer.error.trim())));
  } else {
    const text = el('pre', { tabindex: 0, 'aria-label': 'Output of kubectl ndev pod' });
    text.textContent = answer.text; // The server has escaped everything except line breaks.
    all.replaceChildren(
      answer.missing.length ? el('h3', {}, 'What is missing, and what to do') : el('p', {}, answer.unread?.length ? 'Some data could not be read: see below.' : 'Nothing is missing.'),
      el('ol', {}, ...answer.missing.map((m) => el('li', {}, el('p', {}, m.what), el('p', {}, `→ ${m.do}`)))),
      ...list, el('h3', {}, 'kubectl ndev pod'), text);
  }
  // The server sends no update when a pod without devices changes, so the user needs a refresh button.
  const again = () => pod(name, devices, false).then(() => panel.querySelector('.again')?.focus());
  all.append(el('button', { type: 'button', class: 'pod again', click: again }, `As of ${new Date().toLocaleTimeString()}: refresh`));
  if (!panel.contains(all)) panel.replaceChildren(head(name, 'pod'), all);
}
