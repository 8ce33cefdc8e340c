// The records of the run, unpacked and sorted into what the page draws.

const $ = (id) => document.getElementById(id);

function make(name, className, text) {
  const element = document.createElement(name);
  if (className) element.className = className;
  if (text !== undefined) element.textContent = text;
  return element;
}

async function unpack() {
  const text = atob($('data').textContent.trim());
  const bytes = new Uint8Array(text.length);
  for (let place = 0; place < text.length; place++) bytes[place] = text.charCodeAt(place);
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream('gzip'));
  $('data').remove();
  // After a forced bootstrap, log indexes exceed 2^53, and a number would round them. Such indexes are read as strings.
  const json = await new Response(stream).text();
  return JSON.parse(json.replace(/"(from|through|index|last|log_start)":(\d{16,})/g, '"$1":"$2"'));
}

const run = await unpack();
const { header, records } = run;
const story = run.story ?? {};
const nodeCount = header.nodes;

// Each record belongs to one of these kinds, which can be hidden.
const KINDS = ['messages', 'raft', 'disk', 'clients', 'faults'];
const kinds = Uint8Array.from(records, (record) => KINDS.indexOf(record.kind));

// Messages, by number: where they were sent, and what became of them.
const messages = [];
// Operations of clients: from the call to the end.
const operations = [];
const faults = [];
let clientCount = 0;
const operationAt = new Map();
let keyCount = 0;

records.forEach((record, place) => {
  switch (record.what) {
    case 'sent':
      messages[record.message] = { sent: place, from: record.node, to: record.to, ends: [] };
      break;
    case 'received':
    case 'lost':
      messages[record.message]?.ends.push(place);
      break;
    case 'called': {
      const operation = { start: place, end: Infinity, client: record.client, key: record.key, asks: record.asks };
      operation.number = record.operation;
      operations.push(operation);
      operationAt.set(record.operation, operation);
      clientCount = Math.max(clientCount, record.client + 1);
      break;
    }
    case 'ended': {
      const operation = operationAt.get(record.operation);
      if (operation) Object.assign(operation, { end: place, outcome: record.outcome, answer: record.answer });
      break;
    }
    case 'fault':
      faults.push({ start: place, until: record.until, record });
      break;
  }
});

keyCount = new Set(operations.map((operation) => operation.key)).size;

/** The first record at or after a time. */
function placeOfTime(time) {
  let [low, high] = [0, records.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (records[middle].time < time) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The first record of an event of the simulator, or of the next one. */
function placeOfEvent(event) {
  let [low, high] = [0, records.length - 1];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (records[middle].event < event) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** A time for people. A history from elsewhere has times without a unit. */
const seconds = (time, digits = 6) => (header.time === undefined ? `${time}` : `${(time / 1e6).toFixed(digits)} s`);
