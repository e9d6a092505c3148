// Pages work without this script. It adds live updates, filtering as you type, copying and the theme.
const root = document.documentElement;
const one = (query, within = document) => within.querySelector(query);
const all = (query, within = document) => [...within.querySelectorAll(query)];
// Updates replace elements, so all handlers are on the document.
const on = (type, query, handle) => document.addEventListener(type, event => {
  const element = event.target.closest?.(query);
  if (element) handle(element, event);
});
const clock = time => new Date(time).toLocaleTimeString([], { hourCycle: 'h23' });
const note = text => Object.assign(document.createElement('p'), { className: 'note', role: 'alert', textContent: text });

// Apply the saved theme before the first paint.
if (localStorage.getItem('theme')) root.dataset.theme = localStorage.getItem('theme');
on('click', '#theme', () => {
  const dark = root.dataset.theme ? root.dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  root.dataset.theme = dark ? 'light' : 'dark';
  localStorage.setItem('theme', root.dataset.theme);
});

// Copies tables as tab-separated lines and code verbatim. navigator.clipboard is unavailable over plain HTTP.
on('click', '[data-copy]', button => {
  const rowText = row => row.closest('.code') ? row.lastElementChild.innerText : [...row.children].map(cell => cell.innerText.replace(/\s+/g, ' ').trim()).join('\t');
  const partText = part => part.matches('pre') ? part.textContent : all('tr, summary, li', part).map(rowText).join('\n');
  const fill = event => {
    event.clipboardData.setData('text/plain', all(button.dataset.copy).map(partText).join('\n\n'));
    event.preventDefault();
  };
  document.addEventListener('copy', fill);
  button.dataset.result = document.execCommand('copy') ? 'Copied' : 'Copy failed';
  document.removeEventListener('copy', fill);
  setTimeout(() => delete button.dataset.result, 2000);
});

// Converts times to the browser's time zone.
function localize(within) {
  for (const time of all('time', within)) {
    const at = new Date(time.dateTime), [, minute, second] = time.textContent.split(':');
    time.title = at.toLocaleString();
    time.textContent = minute ? at.toLocaleTimeString([], { hour: '2-digit', minute: '2-digit', second: second && '2-digit', hourCycle: 'h23' }) : at.toLocaleDateString('sv');
  }
  one('#zone', within)?.replaceChildren(`Times in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`);
  return within;
}
const parse = html => localize(new DOMParser().parseFromString(html, 'text/html'));

// The IDs of the fields that the user has changed.
const edited = new Set();

// Merges a render of the whole page. Edited fields, expanded details and the elements that this script fills (`data-own`) stay as they are.
function merge(html) {
  const next = parse(html);
  if (!one('#main', next)) return;
  // The collector was upgraded, and its pages need another script.
  if (one('script', next).getAttribute('src') !== one('script').getAttribute('src')) return location.reload();

  for (const id of edited) {
    const field = document.getElementById(id), update = next.getElementById(id);
    const isOffered = field && update && (!update.options || [...update.options].some(option => option.value === field.value));
    if (isOffered) Object.assign(update, { value: field.value, checked: field.checked });
  }
  const hadEditor = editor();
  document.title = next.title;
  Idiomorph.morph(document.body, next.body.childNodes, {
    morphStyle: 'innerHTML',
    callbacks: {
      beforeNodeMorphed: node => !node.dataset || !('own' in node.dataset),
      beforeAttributeUpdated: name => name !== 'open' && name !== 'data-result',
    },
  });
  document.dispatchEvent(new Event('merged'));
  if (!hadEditor) restoreDraft();
}

// An editor's text may be too long for a request's URL. It is posted, and the fragment of the page's URL keeps it.
const editor = () => one('main form[method=post]');
const draft = () => editor() && location.hash.includes('=') ? new URLSearchParams(location.hash.slice(1)) : undefined;

let latestRequest = 0;
async function refresh() {
  const request = ++latestRequest, body = draft();
  const response = fetch(location.href, { method: body ? 'POST' : 'GET', body, headers: { Accept: 'text/html' } });
  // The stream reports a lost connection.
  const html = await response.then(response => response.text()).catch(() => '');
  if (request === latestRequest) merge(html);
}

function restoreDraft() {
  const values = draft();
  if (!values) return;
  for (const field of all('[id][name]', editor())) {
    field.value = values.get(field.name) ?? '';
    edited.add(field.id);
  }
  refresh();
}
addEventListener('hashchange', restoreDraft);

// The page's URL also serves a stream of its renders. Browsers limit the connections per host, so only the visible tab opens one.
let updates, lastEventAt = Date.now(), lastAttemptAt = 0;
function reportOffline() {
  const text = `The collector has not responded since ${clock(lastEventAt)}. Showing the last known state; updates resume automatically.`;
  if (!one('#offline .note')) one('#offline').append(note(text));
}
function connect() {
  updates?.close();
  updates = undefined;
  if (document.hidden) return;

  updates = new EventSource(location.href);
  lastAttemptAt = Date.now();
  updates.onerror = reportOffline;
  updates.onopen = () => {
    if (one('#offline .note')) refresh();
    one('#offline').replaceChildren();
  };
  updates.addEventListener('page', ({ data }) => draft() ? refresh() : merge(data));
  for (const name of ['open', 'page', 'beat']) updates.addEventListener(name, () => { lastEventAt = Date.now(); });
}
// The server sends an event every 4 s. EventSource detects neither a hung server nor a connection lost during sleep, and does not retry after an error response.
setInterval(() => {
  if (!updates || Date.now() - Math.max(lastEventAt, lastAttemptAt) < 12000) return;
  reportOffline();
  connect();
}, 1000);
document.addEventListener('visibilitychange', () => {
  connect();
  if (!document.hidden) refresh();
});

// A form without an action applies as the user types.
let typing;
function apply(form) {
  const to = new URL(location.href), fields = new URLSearchParams([...new FormData(form)].filter(([, value]) => value));
  to[form.method === 'post' ? 'hash' : 'search'] = fields;
  const hasNewQuery = to.search !== location.search;
  history.replaceState(null, '', to);
  if (hasNewQuery) connect();
  refresh();
}
on('input', 'main form', (form, { target }) => {
  edited.add(target.id);
  clearTimeout(typing);
  if (!form.hasAttribute('action')) typing = setTimeout(apply, 150, form);
});
on('submit', 'main form:not([action])', (form, event) => {
  event.preventDefault();
  apply(form);
});

// The result of a reload appears above the page, until it is dismissed.
on('submit', '#reload', async (form, event) => {
  event.preventDefault();
  const place = one('#reloaded'), dismiss = Object.assign(document.createElement('button'), { textContent: 'Dismiss' });
  dismiss.onclick = () => place.replaceChildren();
  place.replaceChildren(note('Reloading the configuration …'));

  const response = fetch(form.action, { method: 'POST', headers: { Accept: 'text/html' } });
  const text = await response.then(response => response.text()).catch(() => 'The collector did not respond.');
  place.replaceChildren(one('.outcome', parse(text)) ?? note(text), dismiss);
  place.scrollIntoView({ block: 'nearest' });
});

// Live debugging has a second stream, while the page has a list for its rows.
let rows, rowsQuery = location.search;
function followRows() {
  const list = one('#stream'), isWanted = list && !document.hidden && one('#pause').textContent === 'Pause';
  if (!isWanted || rowsQuery !== location.search) rows?.close();
  if (!isWanted || rows && rows.readyState !== EventSource.CLOSED) return;

  if (rowsQuery !== location.search) list.replaceChildren();
  rowsQuery = location.search;
  const to = new URL(location.href), status = text => one('#counts')?.replaceChildren(text);
  to.searchParams.set('rows', '1');
  const prepend = (parent, child, limit) => {
    parent?.prepend(child);
    while (parent?.childElementCount > limit) parent.lastElementChild.remove();
  };

  rows = new EventSource(to);
  rows.onopen = () => {
    status('');
    one('#gaps')?.replaceChildren();
  };
  rows.onerror = () => {
    rows.close();
    status('The stream has ended or has too many viewers. Reconnecting …');
  };
  rows.addEventListener('row', ({ data }) => prepend(one('#stream'), parse(data).body.firstChild, list.dataset.rows));
  rows.addEventListener('warning', ({ data }) => prepend(one('#gaps'), note(`${clock(Date.now())} ${data}`), 3));
  rows.addEventListener('counts', ({ data }) => status(data));
}
setInterval(followRows, 2000);
for (const type of ['merged', 'visibilitychange']) document.addEventListener(type, followRows);
on('click', '#pause', button => {
  button.textContent = button.textContent === 'Pause' ? 'Resume' : 'Pause';
  followRows();
});

addEventListener('DOMContentLoaded', () => {
  localize(document);
  restoreDraft();
  connect();
  followRows();
});
