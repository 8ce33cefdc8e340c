// Buttons, keys, the pointer; and the first look.

function drawAll() {
  drawLanes();
  drawOverview();
  drawLogs();
  drawList();
  const record = records[view.at];
  $('place').innerHTML = '';
  $('place').append(make('b', '', record ? seconds(record.time) : 'nothing'), make('span', '', record ? `event ${record.event}` : ''));
  $('scrub').max = axisEnd();
  $('scrub').value = xOf(view.at);
  writeAddress();
}
listeners.push(drawAll);

function step(direction) {
  choose(neighbour(view.at, direction));
}

function showWhole() {
  show(0, axisEnd());
}

function setScale(isToScale) {
  const [a, b] = [placeAt(view.from), placeAt(view.to)];
  view.isToScale = isToScale;
  $('scale').setAttribute('aria-pressed', isToScale);
  show(xOf(Math.max(a, 0)), xOf(Math.min(b, records.length - 1)) + 1);
}

const buttons = {
  first: () => choose(neighbour(-1, 1)),
  last: () => choose(neighbour(records.length, -1)),
  back: () => step(-1),
  forward: () => step(1),
  in: () => zoom(1 / 1.6),
  out: () => zoom(1.6),
  whole: showWhole,
  scale: () => setScale(!view.isToScale),
  help: () => $('legend').showModal(),
  theme: () => {
    const root = document.documentElement;
    const isDark = root.dataset.theme ? root.dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
    root.dataset.theme = isDark ? 'light' : 'dark';
    readColours();
    changed();
  },
};
for (const [id, act] of Object.entries(buttons)) $(id).addEventListener('click', act);

const KEYS = {
  ArrowLeft: buttons.back, ArrowRight: buttons.forward, Home: buttons.first, End: buttons.last,
  '+': buttons.in, '=': buttons.in, '-': buttons.out, 0: showWhole, t: buttons.scale, '?': buttons.help,
  '/': () => $('search').focus(),
};
document.addEventListener('keydown', (event) => {
  const isTyping = event.target.matches('input[type=search], select, dialog *');
  if (event.key === 'Escape' && event.target === $('search')) event.target.blur();
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const inList = event.target === list && { ArrowUp: buttons.back, ArrowDown: buttons.forward }[event.key];
  const act = inList || KEYS[event.key];
  const fact = story.facts?.[Number(event.key) - 1];
  if (!act && !fact) return;
  event.preventDefault();
  if (act) act();
  else choose(fact.place);
});

$('scrub').addEventListener('input', () => choose(placeAt(Number($('scrub').value))));

// Filters.
function toggles(buttons, hidden, first) {
  buttons.forEach((button, at) => {
    const value = at + first;
    const tell = () => button.setAttribute('aria-pressed', !hidden().has(value));
    button.addEventListener('click', () => {
      if (!hidden().delete(value)) hidden().add(value);
      tell();
      changed();
    });
    listeners.push(tell);
  });
}
$('kinds').append(...KINDS.map((kind) => make('button', 'toggle', kind)));
toggles([...$('names').children], () => view.hiddenNodes, 1);
toggles([...$('kinds').children], () => view.hiddenKinds, 0);
const keys = [...new Set(operations.map((operation) => operation.key).filter((key) => key !== undefined))];
keys.sort((a, b) => a - b || `${a}`.localeCompare(b));
$('key').append(...keys.map((key) => make('option', '', key)));
$('key').parentElement.hidden = !keys.length;
$('key').addEventListener('change', () => {
  view.key = $('key').value;
  changed();
});
$('search').addEventListener('input', () => {
  view.search = $('search').value.toLowerCase();
  changed();
});
$('search').addEventListener('keydown', (event) => {
  if (event.key === 'Enter') step(event.shiftKey ? -1 : 1);
});

// The pointer: drag to move, turn the wheel to zoom, click to choose.
const pointers = new Map();
let isDragged = false;
stage.addEventListener('pointerdown', (event) => {
  pointers.set(event.pointerId, event.offsetX);
  isDragged = false;
});
stage.addEventListener('pointermove', (event) => {
  const before = pointers.get(event.pointerId);
  if (before === undefined) return point(event);
  const moved = event.offsetX - before;
  if (!isDragged && Math.abs(moved) < 4) return;
  isDragged = true;
  stage.setPointerCapture(event.pointerId);
  const perPixel = (view.to - view.from) / (width - GUTTER);
  const other = [...pointers].find(([id]) => id !== event.pointerId)?.[1];
  pointers.set(event.pointerId, event.offsetX);
  if (other === undefined) show(view.from - moved * perPixel, view.to - moved * perPixel);
  else zoom(Math.abs(before - other) / Math.max(Math.abs(event.offsetX - other), 1), axisAt((before + other) / 2));
});
for (const name of ['pointerup', 'pointercancel', 'pointerleave']) {
  stage.addEventListener(name, (event) => {
    pointers.delete(event.pointerId);
    if (name === 'pointerleave') $('tip').hidden = true;
  });
}
stage.addEventListener('click', (event) => {
  if (isDragged || event.target !== canvas || event.offsetX < GUTTER) return;
  choose(recordAt(event.offsetX, event.offsetY) ?? placeAt(axisAt(event.offsetX)));
});
stage.addEventListener('wheel', (event) => {
  // The wheel zooms; with shift, or to the side, it moves.
  event.preventDefault();
  const aside = event.shiftKey ? event.deltaY : event.deltaX;
  const perPixel = (view.to - view.from) / (width - GUTTER);
  if (Math.abs(aside) > Math.abs(event.shiftKey ? 0 : event.deltaY)) show(view.from + aside * perPixel, view.to + aside * perPixel);
  else zoom(1.0016 ** event.deltaY, axisAt(event.offsetX));
}, { passive: false });

function point(event) {
  const place = event.target === canvas ? recordAt(event.offsetX, event.offsetY) : null;
  const tip = $('tip');
  tip.hidden = place === null;
  if (place === null) return;
  const record = records[place];
  tip.replaceChildren(make('b', '', record.text), make('span', '', `event ${record.event} at ${seconds(record.time)}`));
  tip.style.left = `${Math.min(event.clientX + 14, innerWidth - tip.offsetWidth - 8)}px`;
  tip.style.top = `${Math.min(event.clientY + 16, innerHeight - tip.offsetHeight - 8)}px`;
}

strip.parentElement.addEventListener('pointerdown', (event) => {
  if (event.target !== strip) return;
  const go = (x) => choose(placeAt((x / strip.clientWidth) * axisEnd()));
  go(event.offsetX);
  strip.setPointerCapture(event.pointerId);
  const move = (next) => go(Math.min(Math.max(next.offsetX, 0), strip.clientWidth));
  strip.addEventListener('pointermove', move);
  strip.addEventListener('pointerup', () => strip.removeEventListener('pointermove', move), { once: true });
});

for (const name of ['beforeprint', 'afterprint']) {
  addEventListener(name, () => {
    isPrinting = name === 'beforeprint';
    drawLanes();
  });
}
stage.addEventListener('scroll', changed);
new ResizeObserver(changed).observe(document.body);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => {
  readColours();
  changed();
});
addEventListener('hashchange', () => {
  const place = readAddress();
  if (place !== null && place !== view.at) choose(place);
  changed();
});

// What failed, or that nothing did.
function tellVerdict() {
  const number = (count) => count.toLocaleString('en');
  const facts = [
    header.seed !== undefined && `seed ${header.seed}`, header.group !== undefined && `group g${header.group}`,
    nodeCount && `${nodeCount} ${nodeCount === 1 ? 'node' : 'nodes'}`, clientCount && `${clientCount} ${clientCount === 1 ? 'client' : 'clients'}`,
    header.events && `${number(header.events)} events`, header.time && `${seconds(header.time, 1)} of virtual time`,
    header.schedule && `${header.schedule} schedule`,
  ];
  $('run').textContent = facts.filter(Boolean).join(' · ');
  const count = (outcome) => operations.filter((operation) => operation.outcome === outcome).length;
  const open = operations.length - count('ok') - count('failed');
  $('title').textContent = story?.title ?? (nodeCount ? 'Nothing failed' : 'Linearizable');
  $('found').textContent = story.found
    ?? `${number(count('ok'))} operations answered, ${number(count('failed'))} without effect, ${number(open)} with an unknown outcome.`;
  document.documentElement.classList.toggle('failed', Boolean(story.title));
  if (story.rule) {
    $('rule').append(make('b', '', 'The rule: '), `${story.rule} `, make('cite', '', story.source), make('code', '', story.file));
  }
  for (const [at, fact] of (story.facts ?? []).entries()) {
    const record = records[fact.place];
    const button = make('button', 'fact');
    button.title = `Show it (${at + 1})`;
    button.append(make('span', 'number', at + 1), make('span', 'label', fact.label));
    button.append(make('span', 'when', `event ${record.event} · ${seconds(record.time)}`), make('span', 'what', record.text));
    button.addEventListener('click', () => choose(fact.place));
    const item = make('li');
    item.append(button);
    $('facts').append(item);
  }
  $('facts').hidden = !story.facts?.length;
}
tellVerdict();
for (const id of ['now', 'kinds']) $(id).hidden = !nodeCount;

// The page opens on the event in its address, on the end of a failed run, or on the whole of a passing run.
readColours();
const asked = readAddress();
const start = asked ?? (story.facts?.at(-1)?.place ?? 0);
const span = story.title || start > 0 ? Math.min(innerWidth / 12, records.length) : records.length;
view.at = Math.min(Math.max(start, 0), records.length - 1);
show(Math.max(view.at - span * 0.75, 0), Math.max(view.at + span * 0.25, span));
$('search').value = view.search;
$('key').value = view.key;
drawAll();
document.documentElement.dataset.ready = 'yes';
