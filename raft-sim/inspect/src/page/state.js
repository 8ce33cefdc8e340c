// The state of the nodes after a record: each record changes it a little.

const EVERY = 1024;
const checkpoints = [];

const newNode = () => ({
  up: false, role: 'follower', term: 0, leader: null, vote: null, boot: 0,
  // Log indexes are BigInts. `runs` says where each run of entries of one term begins: [index, term].
  runs: [], last: 0n, durable: 0n, commit: 0n, applied: 0n, snapshot: 0n, logStart: 1n,
  abstains: false, pausedUntil: 0, members: null,
});

const highest = (...indexes) => indexes.reduce((one, other) => (one > other ? one : other));
const lowest = (...indexes) => indexes.reduce((one, other) => (one < other ? one : other));

const copyOf = (nodes) => nodes.map((node) => ({ ...node, runs: node.runs.slice() }));

/** In a multi-Raft run, a replica can end while its process goes on. It is drawn like a killed one. */
const effectOf = (record) => (record.about === 'replica ends' ? 'killed' : record.what);

function change(nodes, record) {
  const node = nodes[record.node - 1];
  if (!node) return;
  switch (effectOf(record)) {
    case 'role':
      Object.assign(node, { up: true, role: record.role, leader: record.leader ?? null });
      if (record.term !== node.term) Object.assign(node, { term: record.term, vote: null });
      break;
    case 'voted':
      Object.assign(node, { term: record.term, vote: record.candidate });
      break;
    case 'appended':
      if (node.runs.at(-1)?.[1] !== record.term) node.runs.push([BigInt(record.from), record.term]);
      node.last = BigInt(record.through);
      break;
    case 'truncated':
      node.runs = node.runs.filter(([from]) => from < BigInt(record.from));
      node.last = BigInt(record.from) - 1n;
      break;
    case 'durable': node.durable = BigInt(record.through); break;
    case 'committed': node.commit = BigInt(record.through); break;
    case 'applied': node.applied = BigInt(record.index); break;
    case 'snapshot':
      Object.assign(node, { snapshot: BigInt(record.through), logStart: BigInt(record.log_start) });
      node.last = highest(node.last, BigInt(record.log_start) - 1n);
      break;
    case 'members': node.members = record; break;
    case 'abstains': node.abstains = record.on; break;
    case 'paused': node.pausedUntil = record.until; break;
    case 'started': node.starting = true; break;
    case 'killed':
    case 'power_lost':
      // What is only in memory is gone.
      Object.assign(node, { up: false, starting: false, pausedUntil: 0, last: lowest(node.last, node.durable) });
      break;
    case 'recovered':
      // Its log follows, entry by entry.
      Object.assign(node, newNode(), { up: true, boot: record.boot, term: record.term, members: node.members });
      break;
  }
}

/** The nodes after the record at `place`. */
function stateAt(place) {
  const known = Math.floor(Math.max(place, 0) / EVERY);
  while (checkpoints.length <= known) {
    const number = checkpoints.length;
    const nodes = number ? copyOf(checkpoints[number - 1]) : Array.from({ length: nodeCount }, newNode);
    for (let at = Math.max(0, number - 1) * EVERY; at < number * EVERY; at++) change(nodes, records[at]);
    checkpoints.push(nodes);
  }
  const nodes = copyOf(checkpoints[known]);
  for (let at = known * EVERY; at <= place && at < records.length; at++) change(nodes, records[at]);
  return nodes;
}

function termAt(node, index) {
  let term = null;
  for (const [from, of] of node.runs) {
    if (from > index) break;
    term = of;
  }
  return index <= node.last && index >= node.logStart ? term : null;
}

// By node: the stretches in which its role, term and condition stay the same.
const bands = Array.from({ length: nodeCount }, () => []);
{
  const nodes = Array.from({ length: nodeCount }, newNode);
  const shown = ['role', 'killed', 'power_lost', 'started', 'recovered', 'abstains', 'paused'];
  records.forEach((record, place) => {
    if (!record.node || !shown.includes(effectOf(record))) return;
    change(nodes, record);
    const node = nodes[record.node - 1];
    const kind = node.up ? (node.abstains ? 'abstains' : node.role) : node.starting ? 'starting' : 'down';
    const list = bands[record.node - 1];
    const last = list.at(-1);
    if (record.what === 'paused') {
      list.pauses = [...(list.pauses ?? []), [place, record.until]];
    } else if (!last || last.kind !== kind || last.term !== node.term || last.leader !== node.leader) {
      list.push({ start: place, kind, term: node.term, leader: node.leader });
    }
  });
}
