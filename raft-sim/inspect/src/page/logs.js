// The nodes after the chosen record: role, term, vote, and the end of each log, entry by entry.

const BOX = 25;

/** A long index has no room in the table, so only its last digits are shown there. */
const abridged = (index) => (index < 1_000_000n ? `${index}` : `…${`${index}`.slice(-4)}`);

function drawLogs() {
  if (!nodeCount) return;
  const nodes = stateAt(view.at);
  const time = records[view.at]?.time ?? 0;
  const room = BigInt(Math.max(4, Math.floor(($('logs').clientWidth - 300) / BOX)));
  const end = highest(...nodes.map((node) => node.last), 1n);
  // The ends of the logs; if they are far apart, the place where the logs begin to differ.
  const committed = highest(...nodes.map((node) => node.commit));
  const firstShown = highest(1n, lowest(end - room + 1n, committed - 6n));
  const lastShown = lowest(end, firstShown + room - 1n);
  const table = make('div', 'table');
  const head = make('div', 'node head');
  head.append(make('span'), make('span', '', 'role'), make('span', '', 'vote'), make('span', '', 'commit'));
  const indexes = make('span', 'entries');
  for (let index = firstShown; index <= highest(lastShown, firstShown + 3n); index++) {
    indexes.append(make('i', '', index % 5n === 0n || (index === firstShown && index % 5n < 3n) ? abridged(index) : '·'));
  }
  head.append(indexes);
  table.append(head);
  nodes.forEach((node, at) => table.append(rowOf(node, at + 1, time, firstShown, lastShown)));
  $('logs').replaceChildren(table, make('p', 'members', membersOf(nodes)));
}

/** The members by the newest configuration that a node knows: it is in force from the moment it is in a log. */
function membersOf(nodes) {
  const known = nodes.filter((node) => node.members).map((node) => node.members);
  const newest = known.sort((a, b) => Number(BigInt(b.index) - BigInt(a.index)))[0];
  const names = (list) => list.map((node) => `n${node}`).join(' ');
  const founders = Array.from({ length: header.voters ?? 0 }, (_, at) => at + 1);
  if (!newest) return `Members: ${names(founders)}`;
  const joint = newest.outgoing.length ? `, until the change is over also ${names(newest.outgoing)}` : '';
  const learners = newest.learners.length ? ` · learners: ${names(newest.learners)}` : '';
  return `Members since entry ${newest.index}: ${names(newest.voters)}${joint}${learners}`;
}

function rowOf(node, number, time, firstShown, lastShown) {
  const row = make('div', `node ${node.up ? '' : 'is-down'}`);
  row.classList.toggle('is-hidden', view.hiddenNodes.has(number));
  const isPaused = node.pausedUntil > time;
  const words = !node.up ? (node.starting ? 'starting' : 'down') : isPaused ? 'paused' : node.abstains ? 'abstains'
    : node.role === 'pre_candidate' ? 'pre-candidate' : node.role;
  const role = make('span', 'role');
  const badge = make('b', 'term', `t${node.term}`);
  badge.style.setProperty('--of', ofTerm(colours.terms, node.term));
  role.append(badge, make('span', node.role === 'leader' && node.up ? 'leads' : '', words));
  row.append(make('strong', '', `n${number}`), role);
  row.append(make('span', '', node.vote ? `n${node.vote}` : '–'), make('span', '', node.commit ? abridged(node.commit) : '–'));
  const entries = make('span', 'entries');
  if (node.snapshot >= firstShown) {
    const covered = make('i', 'snapshot', `snapshot to ${abridged(node.snapshot)}`);
    const long = Number(lowest(node.snapshot, node.logStart - 1n, lastShown) - firstShown) + 1;
    if (long > 0) {
      covered.style.width = `${long * BOX - 3}px`;
      covered.title = `A snapshot covers everything through entry ${node.snapshot}`;
      entries.append(covered);
    }
  }
  for (let index = highest(firstShown, node.logStart); index <= lowest(node.last, lastShown); index++) {
    const term = termAt(node, index);
    const box = make('i', 'entry', term ?? '');
    const slot = ((term ?? 1) + TERMS - 1) % TERMS;
    box.style.setProperty('--of', `var(--term-${slot})`);
    box.style.setProperty('--on', `var(--on-term-${slot})`);
    const [durable, committed, applied] = [node.durable, node.commit, node.applied].map((mark) => index <= mark);
    box.classList.toggle('volatile', !durable);
    box.classList.toggle('committed', committed);
    box.classList.toggle('applied', applied);
    const state = [durable ? 'on disk' : 'not on disk yet', committed && 'committed', applied && 'applied'];
    box.title = `Entry ${index} of term ${term}: ${state.filter(Boolean).join(', ')}`;
    entries.append(box);
  }
  if (node.last && node.last < firstShown) entries.append(make('span', 'ends', `← ends at ${node.last}`));
  if (node.last > lastShown) entries.append(make('span', 'ends', `… ${node.last}`));
  row.append(entries);
  return row;
}
