// Which part of the run is visible, which record is chosen, and what is hidden. The address of the page has it all.

const view = {
  /** The record that everything refers to. */
  at: 0,
  /** The visible part: places of records, or microseconds if time is to scale. */
  from: 0, to: 1,
  isToScale: false,
  hiddenNodes: new Set(),
  hiddenKinds: new Set(),
  key: '',
  search: '',
};

/** Where a record is on the axis. */
const xOf = (place) => (view.isToScale ? records[Math.min(place, records.length - 1)]?.time ?? 0 : place);
const axisEnd = () => (view.isToScale ? records.at(-1)?.time ?? 1 : Math.max(records.length, 1));
/** The record at a place of the axis. */
const placeAt = (x) => (view.isToScale ? placeOfTime(x) : Math.round(x));

const listeners = [];
let isDue = false;

/** Everything is drawn anew, once for each picture of the screen. */
function changed() {
  if (isDue) return;
  isDue = true;
  const draw = () => {
    if (!isDue) return;
    isDue = false;
    listeners.forEach((listener) => listener());
  };
  requestAnimationFrame(draw);
  // A page in the background gets no pictures.
  setTimeout(draw, 100);
}

function show(from, to) {
  const end = axisEnd();
  const span = Math.min(Math.max(to - from, view.isToScale ? 50 : 8), end * 1.04);
  view.from = Math.min(Math.max(from, -span * 0.02), end * 1.02 - span);
  view.to = view.from + span;
  changed();
}

function zoom(factor, x = xOf(view.at)) {
  const inside = x >= view.from && x <= view.to ? x : (view.from + view.to) / 2;
  show(inside - (inside - view.from) * factor, inside + (view.to - inside) * factor);
}

/** Chooses a record, and moves the visible part if the record is outside. */
function choose(place) {
  view.at = Math.min(Math.max(place, 0), records.length - 1);
  const [x, span] = [xOf(view.at), view.to - view.from];
  if (x < view.from + span * 0.04 || x > view.to - span * 0.04) show(x - span * 0.6, x + span * 0.4);
  // Its lane comes into sight too.
  const node = records[view.at]?.node;
  const top = node ? laneTop(node) : stage.scrollTop + AXIS;
  if (top < stage.scrollTop + AXIS || top + LANE > stage.scrollTop + stage.clientHeight) {
    stage.scrollTop = top - stage.clientHeight / 2;
  }
  changed();
}

const isFiltered = () => view.hiddenNodes.size || view.hiddenKinds.size || view.key || view.search;

function isShown(place) {
  if (!isFiltered()) return true;
  const record = records[place];
  if (view.hiddenKinds.has(kinds[place])) return false;
  if (record.node && view.hiddenNodes.has(record.node)) {
    // A message is shown if one of its ends is.
    const other = record.to ?? record.from;
    if (kinds[place] !== 0 || !other || view.hiddenNodes.has(other)) return false;
  }
  if (view.key && kinds[place] === 3 && keyOf(record) !== view.key) return false;
  return !view.search || record.text.toLowerCase().includes(view.search);
}

const keyOf = (record) => record.key ?? operationAt.get(record.operation)?.key;

/** The next record that is shown, in one direction. */
function neighbour(place, step) {
  for (let at = place + step; at >= 0 && at < records.length; at += step) if (isShown(at)) return at;
  return place;
}

// `#event=8123&nodes=1,3&kinds=messages,raft&key=4&find=vote`
function readAddress() {
  const address = new URLSearchParams(location.hash.slice(1));
  const list = (name) => address.get(name)?.split(',').filter(Boolean);
  const [nodes, shown] = [list('nodes'), list('kinds')];
  view.hiddenNodes = new Set(nodes ? bands.map((_, at) => at + 1).filter((node) => !nodes.includes(`${node}`)) : []);
  view.hiddenKinds = new Set(shown ? KINDS.map((_, at) => at).filter((at) => !shown.includes(KINDS[at])) : []);
  view.key = address.get('key') ?? '';
  view.search = (address.get('find') ?? '').toLowerCase();
  if (!address.has('event')) return null;
  // `8123.2` is the third thing that happened in event 8123.
  const [event, later] = address.get('event').split('.').map((part) => Number(part) || 0);
  return placeOfEvent(event) + (later ?? 0);
}

let writing = 0;

/** Browsers allow few changes of the address in a second. */
function writeAddress() {
  clearTimeout(writing);
  writing = setTimeout(() => history.replaceState(null, '', `#${addressOf()}`), 200);
}

function addressOf() {
  const address = new URLSearchParams();
  const record = records[view.at];
  if (record) {
    const later = view.at - placeOfEvent(record.event);
    address.set('event', later ? `${record.event}.${later}` : record.event);
  }
  const shown = (all, hidden, name) => all.filter((_, at) => !hidden.has(at)).map(name).join(',');
  if (view.hiddenNodes.size) {
    address.set('nodes', bands.map((_, at) => at + 1).filter((node) => !view.hiddenNodes.has(node)).join(','));
  }
  if (view.hiddenKinds.size) address.set('kinds', shown(KINDS, view.hiddenKinds, (kind) => kind));
  if (view.key) address.set('key', view.key);
  if (view.search) address.set('find', view.search);
  return address.toString().replaceAll('%2C', ',');
}
