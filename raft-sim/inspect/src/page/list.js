// What happened, in words. Only the rows in sight are in the document.

const ROW = 22;
const list = $('list');
let places = new Uint32Array(0);
let filter = null;

/** The records that are shown, in order. */
function refilter() {
  const wanted = [[...view.hiddenNodes], [...view.hiddenKinds], view.key, view.search].join('|');
  if (wanted === filter) return false;
  filter = wanted;
  const shown = new Uint32Array(records.length);
  let count = 0;
  for (let place = 0; place < records.length; place++) if (isShown(place)) shown[count++] = place;
  places = shown.subarray(0, count);
  $('count').textContent = places.length === records.length
    ? `${records.length.toLocaleString('en')}`
    : `${places.length.toLocaleString('en')} of ${records.length.toLocaleString('en')}`;
  return true;
}

/** How many of the shown records come before one. */
function rankOf(place) {
  let [low, high] = [0, places.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (places[middle] < place) low = middle + 1;
    else high = middle;
  }
  return low;
}

let lastChosen = -1;

function drawList() {
  const isNew = refilter();
  // The last row can stand at the bottom without cutting the first one.
  $('rows').style.height = `${places.length * ROW + (list.clientHeight % ROW)}px`;
  if (isNew || lastChosen !== view.at) {
    lastChosen = view.at;
    const y = rankOf(view.at) * ROW;
    if (isNew || y < list.scrollTop + ROW || y > list.scrollTop + list.clientHeight - 2 * ROW) {
      list.scrollTop = y - Math.round((list.clientHeight * 0.6) / ROW) * ROW;
    }
    drawDetail();
  }
  drawRows();
}

function drawRows() {
  const first = Math.max(0, Math.floor(list.scrollTop / ROW) - 2);
  const end = Math.min(places.length, first + Math.ceil(list.clientHeight / ROW) + 5);
  const rows = [];
  for (let rank = first; rank < end; rank++) {
    const place = places[rank];
    const record = records[place];
    const row = make('div', 'row');
    row.style.top = `${rank * ROW}px`;
    row.dataset.place = place;
    row.setAttribute('role', 'option');
    row.setAttribute('aria-selected', place === view.at);
    row.classList.toggle('is-fact', (story.facts ?? []).some((fact) => fact.place === place));
    row.classList.add(KINDS[kinds[place]]);
    row.append(make('span', 'event', record.event), make('span', 'when', seconds(record.time).replace(' s', '')));
    row.append(make('span', 'text', record.text));
    row.title = record.text;
    rows.push(row);
  }
  $('rows').replaceChildren(...rows);
}

const FIELDS = { index_term: 'term of that entry', how: 'arrived', yes: 'answer', log_start: 'log starts at' };

/** All fields of the chosen record. */
function drawDetail() {
  const record = records[view.at];
  const parts = [];
  for (const [name, value] of Object.entries(record ?? {})) {
    if (['text', 'kind', 'event', 'time', 'found'].includes(name)) continue;
    const shown = name === 'until' ? seconds(value) : value === true ? 'yes' : value === false ? 'no' : Array.isArray(value) ? value.join(' ') : value;
    const pair = make('div');
    pair.append(make('dt', '', FIELDS[name] ?? name.replaceAll('_', ' ')), make('dd', '', `${shown}`.replaceAll('_', ' ')));
    parts.push(pair);
  }
  $('detail').replaceChildren(...parts);
}

list.addEventListener('scroll', drawRows);
list.addEventListener('click', (event) => {
  const row = event.target.closest('.row');
  if (row) choose(Number(row.dataset.place));
});
