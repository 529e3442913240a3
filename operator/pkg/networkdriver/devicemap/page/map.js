// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// The main module. It follows the server's updates and draws the devices that match the filter.

import { count, el, natural, safe, shape } from './dom.js';
import { PROBLEM, byLife, choices, colour, general, nodes, podOf, take } from './cluster.js';
import { draw, groupingChoices, move } from './tiles.js';
import { chosen, link, open } from './detail.js';

const $ = (id) => document.getElementById(id);
const fields = ['namespace', 'pool', 'network', 'state'];
const isPod = /^[a-z0-9-]+\/[a-z0-9][a-z0-9.-]*$/;
let isRead = false;
let cameFrom;

const filter = () => ({ text: $('text').value, group: $('group').value || 'pool', ...Object.fromEntries(fields.map((f) => [f, $(f).value])) });

// say announces a message to screen readers.
let saying;
function say(text) {
  clearTimeout(saying);
  saying = setTimeout(() => { $('said').textContent = safe(text); }, 400);
}

function options(select, list) {
  const values = list.map(([value]) => value).join('\n');
  if (select.dataset.values === values) return;
  const before = select.value;
  select.dataset.values = values;
  select.replaceChildren(...list.map(([value, text]) => el('option', { value }, text)));
  if (list.some(([value]) => value === before)) select.value = before;
}

function legend(all) {
  const chip = (field, value, text, picture, n, kind = '') => el('button', {
    type: 'button', class: kind, 'aria-pressed': $(field).value === value, 'data-chip': `${field}=${value}`,
    click: () => { $(field).value = $(field).value === value ? '' : value; redraw(); },
  }, picture, el('span', { class: 'name' }, text), el('b', {}, n.toLocaleString('en')));
  const focus = document.activeElement?.dataset?.chip;
  const vlan = new Map(general.networks.map((n) => [n.name, n.vlan]));
  const networks = [...all.networks].sort((a, b) => b[1] - a[1]).slice(0, 10).sort((a, b) => natural(a[0], b[0]));
  $('legend').replaceChildren(
    ...[...all.states].sort((a, b) => byLife(a[0], b[0])).map(([state, n]) => chip('state', state, state, shape(state), n)),
    all.problems ? chip('state', PROBLEM, PROBLEM, shape('problem'), all.problems, 'problem') : '',
    networks.length ? el('span', { class: 'part' }) : '',
    ...networks.map(([name, n]) => chip('network', name, vlan.get(name) ? `${name} · VLAN ${vlan.get(name)}` : name, el('span', { class: `swatch ${colour(name)}` }), n)));
  if (focus) $('legend').querySelector(`[data-chip="${CSS.escape(focus)}"]`)?.focus();
}

// silent lists the nodes that have no tiles, because kubelet removes the ResourceSlices of an agent that is down.
function silent() {
  const names = [...nodes.values()].filter((n) => n.agent && n.devices.length === 0).map((n) => `${n.name} (${n.agent.value || n.agent.effect})`).sort(natural);
  const text = safe(`No devices and no ready agent on ${count(names.length, 'node')}: ${names.slice(0, 10).join(', ')}${names.length > 10 ? ' … (kubectl get ndnc)' : ''}`);
  $('silent').hidden = names.length === 0;
  if ($('silent').textContent !== text) $('silent').textContent = text;
}

function redraw() {
  if (!isRead) return;
  const started = performance.now();
  const can = choices();
  for (const field of fields) {
    options($(field), [['', 'all'], ...can[field].map((value) => [value, value])]);
    $(field).classList.toggle('set', $(field).value !== '');
  }
  options($('group'), groupingChoices());
  const f = filter();
  const isFiltered = f.text !== '' || fields.some((field) => f[field]);
  const all = draw($('map'), f, chosen().kind === 'device' ? chosen().id : undefined);
  legend(all);
  const totals = `${count(all.devices, 'device')} on ${count(all.nodes.size, 'node')}, ${all.used.toLocaleString('en')} in use`;
  if (isFiltered && $('totals').textContent !== totals) say(totals);
  $('totals').textContent = totals;
  $('clear').hidden = !isFiltered;
  $('ask').hidden = !isPod.test(f.text);
  $('ask').textContent = `Pod ${f.text}`;
  $('nothing').hidden = all.devices > 0;
  $('nothing').textContent = isFiltered ? 'No device matches the filter.' : 'No devices found. NodeConfigs specify which devices the nodes publish: kubectl get ndnc';
  $('unread').hidden = general.unread.length === 0;
  $('unread').textContent = safe(`The map may be stale or incomplete because of read errors: ${general.unread.join('; ')}`);
  silent();
  document.documentElement.style.setProperty('--top', `${document.querySelector('header').offsetHeight}px`);
  performance.measure('draw', { start: started });
}

// Draw a burst of changes only once.
let isDue = false;
function soon() {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => { isDue = false; redraw(); open(false); });
}

function tell(news) {
  const worse = news.filter((n) => n.worse);
  if (worse.length > 2) say(`${worse.length} more devices have a problem`);
  else if (worse.length) say(worse.map(({ device: d }) => `${d.device} on ${d.node} has a problem: ${d.health}`).join('. '));
  else if (news.length === 1) say(`${news[0].device.device} on ${news[0].device.node}: ${[news[0].device.state, podOf(news[0].device)].filter(Boolean).join(', ')}`);
}

function status(kind, text) {
  if ($('link').textContent === text) return;
  $('link').className = kind;
  $('link').textContent = text;
}

function follow() {
  const events = new EventSource('events');
  let isFirst = true;
  events.onopen = () => { isFirst = true; };
  events.onmessage = (message) => {
    const update = JSON.parse(message.data);
    if (isFirst) nodes.clear(); // Each connection starts with the full state.
    isFirst = false;
    const news = take(update);
    if (update.reading || update.more) return;
    isRead = true;
    status('live', 'Live');
    tell(news);
    soon();
  };
  events.onerror = () => {
    status('lost', 'Connection lost: the map is out of date. Is kubectl port-forward running?');
    if (events.readyState === EventSource.CLOSED) setTimeout(follow, 3000); // Otherwise the browser reconnects by itself.
  };
}

const choose = (kind, id) => { location.hash = link(kind, id); };

function close() {
  history.replaceState(null, '', location.pathname);
  open(false);
  redraw();
  const back = cameFrom && document.querySelector(`[data-id="${CSS.escape(cameFrom)}"]`);
  (back || $('map')).focus();
}

$('filter').addEventListener('input', redraw);
$('filter').addEventListener('reset', () => { setTimeout(() => { redraw(); $('text').focus(); }); });
$('filter').addEventListener('submit', (event) => {
  event.preventDefault();
  if (isPod.test($('text').value)) choose('pod', $('text').value);
});
$('map').addEventListener('click', (event) => {
  const tile = event.target.closest('.tile');
  if (!tile) return;
  cameFrom = tile.dataset.id;
  if (chosen().id === cameFrom) open(true);
  else choose('device', cameFrom);
});
$('map').addEventListener('keydown', (event) => {
  const tile = event.target.closest('.tile');
  if (tile && !event.ctrlKey && !event.altKey && !event.metaKey && move(tile, event.key)) event.preventDefault();
});
document.addEventListener('keydown', (event) => {
  if (event.key === 'Escape' && !$('detail').hidden) close();
  if (event.key === '/' && !event.target.closest('input')) {
    event.preventDefault();
    $('text').focus();
  }
});
document.addEventListener('redraw', redraw);
document.addEventListener('close', close);
addEventListener('hashchange', () => { open(true); redraw(); });
follow();
