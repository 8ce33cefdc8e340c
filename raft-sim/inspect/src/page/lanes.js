// The time lines: faults, one lane for each node with its messages and its disk, and the operations of the clients.

const GUTTER = 74;
const AXIS = 20;
const FAULT_ROW = 13;
const FAULT_ROWS = 3;
const LANE = 50;
const BAND = 17;
const CLIENT_ROW = nodeCount ? 14 : 22;
// With more records than this in sight, single messages are too many to see.
const DETAIL_MAX = 1600;

const stage = $('stage');
const canvas = $('lanes');
const pen = canvas.getContext('2d');
let colours = {};
let width = 0;
/** What can be pointed at: the record, and where it is drawn. */
let targets = [];

const TERMS = 6;
function readColours() {
  const style = getComputedStyle(document.documentElement);
  const get = (name) => style.getPropertyValue(`--${name}`).trim();
  colours = { terms: [], tints: [], onTerms: [] };
  for (const name of ['ink', 'soft', 'faint', 'line', 'paper', 'panel', 'alarm', 'mark', 'off']) colours[name] = get(name);
  for (let at = 0; at < TERMS; at++) {
    colours.terms.push(get(`term-${at}`));
    colours.tints.push(get(`tint-${at}`));
    colours.onTerms.push(get(`on-term-${at}`));
  }
}
/** Before the first election there is no term. */
const ofTerm = (list, term) => (term ? list[(term + TERMS - 1) % TERMS] : colours.line);

const pixel = (x) => GUTTER + ((x - view.from) / (view.to - view.from)) * (width - GUTTER);
const axisAt = (px) => view.from + ((px - GUTTER) / (width - GUTTER)) * (view.to - view.from);

const lanesTop = () => AXIS + (faults.length ? FAULT_ROWS * FAULT_ROW + 8 : 4);
const laneTop = (node) => lanesTop() + (node - 1) * LANE;
const bandMiddle = (node) => laneTop(node) + 6 + BAND / 2;
const clientsTop = () => lanesTop() + nodeCount * LANE + 6;

function sizeCanvas(element, high) {
  const ratio = window.devicePixelRatio || 1;
  const wide = element.parentElement.clientWidth;
  const [w, h] = [Math.round(wide * ratio), Math.round(high * ratio)];
  if (element.width !== w || element.height !== h) {
    Object.assign(element, { width: w, height: h });
    Object.assign(element.style, { width: `${wide}px`, height: `${high}px` });
  }
  const context = element.getContext('2d');
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  context.clearRect(0, 0, wide, high);
  return wide;
}

const font = (size, weight = 400) => `${weight} ${size}px ${getComputedStyle(document.body).fontFamily}`;

function write(text, x, y, { colour = colours.ink, size = 11, weight = 400, most = Infinity, align = 'left' } = {}) {
  pen.font = font(size, weight);
  pen.fillStyle = colour;
  pen.textAlign = align;
  pen.textBaseline = 'middle';
  if (pen.measureText(text).width > most) return false;
  pen.fillText(text, x, y);
  return true;
}

function line(x1, y1, x2, y2, colour, thick = 1, dash = []) {
  pen.strokeStyle = colour;
  pen.lineWidth = thick;
  pen.setLineDash(dash);
  pen.beginPath();
  pen.moveTo(x1, y1);
  pen.lineTo(x2, y2);
  pen.stroke();
  pen.setLineDash([]);
}

/** Stripes, so that a condition is told by more than its colour. */
function stripes(x, y, w, h, colour, gap = 6, isCrossed = false) {
  pen.save();
  pen.beginPath();
  pen.rect(x, y, w, h);
  pen.clip();
  const first = Math.floor(x / gap) * gap - h;
  for (let at = first; at < x + w; at += gap) {
    line(at, y + h, at + h, y, colour);
    if (isCrossed) line(at, y, at + h, y + h, colour);
  }
  pen.restore();
}

function drawLanes() {
  const clientRows = Math.min(clientCount, 24);
  const high = clientsTop() + (clientRows ? clientRows * CLIENT_ROW + 12 : 0);
  width = sizeCanvas(canvas, high);
  targets = [];
  const first = Math.max(0, placeAt(view.from) - 1);
  const end = Math.min(records.length, placeAt(view.to) + 2);
  const marks = drawGrid(high);
  drawFaults(first, end);
  for (let node = 1; node <= nodeCount; node++) drawBands(node, end);
  if (end - first <= DETAIL_MAX) {
    drawMessages(first, end);
    drawPoints(first, end);
  } else {
    drawTraffic(first, end);
  }
  drawClients(first, end, clientRows);
  drawGutter(high, clientRows);
  drawAxis(marks);
  drawMarks(high);
}

/** Lines at equal distances. Returns where they are, and their times. */
function drawGrid(high) {
  const marks = [];
  const step = 110;
  for (let px = GUTTER + step / 2; px < width - 40; px += step) {
    if (axisAt(px) > axisEnd()) break;
    const place = Math.min(Math.max(placeAt(axisAt(px)), 0), records.length - 1);
    const time = view.isToScale ? axisAt(px) : records[place]?.time ?? 0;
    const digits = (records[Math.min(placeAt(view.to), records.length - 1)]?.time ?? 0)
      - (records[Math.max(placeAt(view.from), 0)]?.time ?? 0) > 3e6 ? 1 : 4;
    line(px, AXIS - 3, px, high, colours.line);
    marks.push([px, seconds(time, digits)]);
  }
  return marks;
}

/** The times stay in sight when the lanes are scrolled. */
function drawAxis(marks) {
  pen.fillStyle = colours.panel;
  pen.fillRect(0, stage.scrollTop, width, AXIS - 4);
  for (const [px, time] of marks) {
    write(time, px, stage.scrollTop + AXIS / 2 - 1, { colour: colours.soft, size: 10, align: 'center' });
  }
}

function drawFaults(first, end) {
  if (!faults.length) return;
  const ends = Array(FAULT_ROWS).fill(-Infinity);
  for (const fault of faults) {
    if (fault.start >= end) break;
    fault.end ??= placeOfTime(fault.until);
    if (fault.end < first) continue;
    const [x1, x2] = [Math.max(pixel(xOf(fault.start)), GUTTER), Math.max(pixel(xOf(fault.end)), pixel(xOf(fault.start)) + 3)];
    const row = ends.findIndex((busy) => busy <= x1);
    if (row < 0 || x2 < GUTTER) continue;
    // A fault without a duration has its name beside it.
    const nodes = fault.record.nodes?.length ? ` n${fault.record.nodes.join(' n')}` : '';
    const name = fault.record.name + nodes;
    const nameEnd = fault.until === fault.record.time ? x1 + 12 + 6 * name.length : x2;
    ends[row] = nameEnd + 1;
    const y = AXIS + row * FAULT_ROW;
    pen.fillStyle = fault.record.operator ? colours.line : colours.off;
    pen.fillRect(x1, y, x2 - x1, FAULT_ROW - 2);
    write(name, x1 + 4, y + FAULT_ROW / 2 - 0.5, { size: 10, most: nameEnd - x1 - 6 });
    targets.push({ place: fault.start, x1, x2: nameEnd, y1: y, y2: y + FAULT_ROW });
  }
}

const WORDS = {
  leader: 'leader', candidate: 'candidate', pre_candidate: 'asks for pre-votes',
  down: 'down', starting: 'starting', abstains: 'abstains: damaged',
};

function drawBands(node, end) {
  const list = bands[node - 1];
  const y = laneTop(node) + 6;
  const isHidden = view.hiddenNodes.has(node);
  pen.globalAlpha = isHidden ? 0.25 : 1;
  let at = list.findIndex((_, place) => place + 1 === list.length || xOf(list[place + 1].start) >= view.from);
  for (; at >= 0 && at < list.length && list[at].start < end; at++) {
    const { start, kind, term, leader } = list[at];
    const x1 = Math.max(pixel(xOf(start)), GUTTER);
    const x2 = Math.min(at + 1 < list.length ? pixel(xOf(list[at + 1].start)) : pixel(axisEnd()), width);
    if (x2 <= x1) continue;
    drawBand(x1, x2, y, kind, term, leader);
    targets.push({ place: start, x1, x2, y1: y, y2: y + BAND });
  }
  for (const [start, until] of list.pauses ?? []) {
    const [x1, x2] = [Math.max(pixel(xOf(start)), GUTTER), pixel(xOf(placeOfTime(until)))];
    if (x2 < GUTTER || x1 > width) continue;
    pen.fillStyle = colours.paper;
    pen.globalAlpha = 0.75;
    pen.fillRect(x1, y + 3, x2 - x1, BAND - 6);
    pen.globalAlpha = 1;
    line(x1, y + BAND / 2, x2, y + BAND / 2, colours.ink, 2, [2, 4]);
    write('paused', x1 + 6, y + BAND / 2, { size: 10, weight: 600, most: x2 - x1 - 10 });
  }
  pen.globalAlpha = 1;
}

function drawBand(x1, x2, y, kind, term, leader) {
  const wide = x2 - x1;
  const isLeader = kind === 'leader';
  const isDown = kind === 'down' || kind === 'starting';
  pen.fillStyle = isDown ? colours.off : isLeader ? ofTerm(colours.terms, term) : ofTerm(colours.tints, term);
  if (kind === 'follower') pen.fillRect(x1, y + 3, wide, BAND - 6);
  else pen.fillRect(x1, y, wide, BAND);
  if (isDown && wide > 2) stripes(x1, y, wide, BAND, colours.soft, kind === 'down' ? 6 : 12);
  if (kind === 'abstains' && wide > 2) stripes(x1, y, wide, BAND, colours.soft, 8, true);
  if ((kind === 'candidate' || kind === 'pre_candidate') && wide > 2) {
    stripes(x1, y, wide, BAND, ofTerm(colours.terms, term), kind === 'candidate' ? 4 : 9);
  }
  const colour = isLeader ? ofTerm(colours.onTerms, term) : colours.ink;
  const style = { colour, size: 10.5, weight: isLeader ? 700 : 500, most: wide - 8 };
  const role = kind === 'follower' ? (leader ? `follows n${leader}` : 'no leader') : WORDS[kind];
  const words = isDown ? role : `${role} · term ${term}`;
  if (kind !== 'follower' && kind !== 'leader' && wide > 40) {
    // On stripes, words need a ground.
    pen.font = font(10.5, 500);
    const long = pen.measureText(words).width;
    if (long < wide - 8) {
      pen.fillStyle = colours.paper;
      pen.fillRect(x1 + 3, y + 2, long + 6, BAND - 4);
    }
  }
  if (!write(words, x1 + 6, y + BAND / 2 + 0.5, style) && !isDown) {
    write(`t${term}`, x1 + 3, y + BAND / 2 + 0.5, { ...style, most: wide - 4 });
  }
}

const MESSAGE_STYLE = (name) => {
  if (name.includes('Vote') || name === 'TimeoutNow') return { thick: 1.6, colour: colours.mark };
  if (name.startsWith('Append') || name.startsWith('Snapshot')) return { thick: 1.1, colour: colours.ink };
  return { thick: 0.8, colour: colours.faint };
};

function drawMessages(first, end) {
  const drawn = new Set();
  const room = (width - GUTTER) / (view.to - view.from);
  for (let place = first; place < end; place++) {
    const { what, message: number } = records[place];
    if (what !== 'sent' && what !== 'received' && what !== 'lost') continue;
    const message = messages[number];
    if (!message || drawn.has(number)) continue;
    drawn.add(number);
    if (!isShown(message.sent)) continue;
    const sent = records[message.sent];
    const style = MESSAGE_STYLE(sent.name);
    const isChosen = view.at === message.sent || message.ends.includes(view.at);
    for (const end of message.ends.length ? message.ends : [null]) {
      drawMessage(message, end, { ...style, isChosen, label: room > 26 || isChosen ? sent.name : '' });
    }
  }
}

function drawMessage(message, end, { colour, thick, isChosen, label }) {
  const fate = end === null ? null : records[end];
  const [x1, y1] = [pixel(xOf(message.sent)), bandMiddle(message.from)];
  const to = fate?.what === 'received' ? fate.node : message.to;
  const isDown = to > message.from;
  let [x2, y2] = [pixel(end === null ? xOf(message.sent) + 1 : xOf(end)), bandMiddle(to)];
  const [start, stop] = [y1 + (isDown ? BAND / 2 : -BAND / 2), y2 + (isDown ? -BAND / 2 : BAND / 2)];
  if (to === message.from) return;
  const isLost = fate?.what === 'lost';
  let [tipX, tipY] = [x2, stop];
  if (isLost) [tipX, tipY] = [x1 + (x2 - x1) * 0.6, start + (stop - start) * 0.6];
  const isCopy = fate?.how === 'again';
  const shade = isChosen ? colours.ink : isLost ? colours.alarm : colour;
  pen.globalAlpha = isChosen ? 1 : 0.85;
  line(x1, start, tipX, tipY, shade, isChosen ? thick + 1.4 : thick, isLost ? [5, 3] : isCopy ? [1.5, 3] : []);
  const angle = Math.atan2(tipY - start, tipX - x1);
  if (isLost) {
    line(tipX - 3.5, tipY - 3.5, tipX + 3.5, tipY + 3.5, colours.alarm, 1.8);
    line(tipX - 3.5, tipY + 3.5, tipX + 3.5, tipY - 3.5, colours.alarm, 1.8);
  } else if (end !== null) {
    pen.fillStyle = shade;
    pen.beginPath();
    pen.moveTo(tipX, tipY);
    for (const turn of [-0.38, 0.38]) pen.lineTo(tipX - 7 * Math.cos(angle + turn), tipY - 7 * Math.sin(angle + turn));
    pen.fill();
  }
  if (label) {
    const [x, y] = [(x1 + tipX) / 2 + 5, (start + tipY) / 2];
    write(isCopy ? `${label}, again` : label, x, y, { colour: shade, size: 9.5 });
  }
  pen.globalAlpha = 1;
  targets.push({ place: end ?? message.sent, line: [x1, start, tipX, tipY] });
}

/** The disk, and what changes in the log. */
function drawPoints(first, end) {
  const room = (width - GUTTER) / (view.to - view.from);
  // By node: where its last label ends.
  const busy = Array(nodeCount + 1).fill(0);
  for (let place = first; place < end; place++) {
    const record = records[place];
    if (!record.node || !isShown(place)) continue;
    const [x, top] = [pixel(xOf(place)), laneTop(record.node)];
    const y = top + 6 + BAND + 4;
    if (x < GUTTER) continue;
    pen.fillStyle = colours.ink;
    switch (record.what) {
      case 'disk':
        if (record.failed) {
          write('✕', x, y + 3, { colour: colours.alarm, size: 11, weight: 700, align: 'center' });
        } else if (record.action.startsWith('sync')) pen.fillRect(x - 1.5, y, 3, 8);
        else line(x, y + 4, x, y + 8, colours.faint, 1.5);
        break;
      case 'power_lost':
      case 'killed':
        line(x, top + 2, x, top + BAND + 10, colours.alarm, 2.5);
        write(record.what === 'killed' ? '✕' : 'ϟ', x + 7, y + 3, { colour: colours.alarm, size: 12, weight: 700 });
        if (record.sectors) note(`${record.sectors} sectors lost`, colours.alarm);
        break;
      case 'appended': note(`+${record.through}`, colours.ink); break;
      case 'truncated': note(`−${record.from}`, colours.alarm); break;
      case 'committed': note(`✓${record.through}`, colours.mark); break;
      case 'voted': note(`vote n${record.candidate}`, colours.mark); break;
      case 'snapshot': note(`snapshot ${record.through}`, colours.soft); break;
      case 'members': note('members', colours.mark); break;
      default: continue;
    }
    targets.push({ place, x1: x - 4, x2: x + 4, y1: top + BAND + 8, y2: top + LANE - 2 });
    function note(text, colour) {
      const left = Math.max(x - 8, busy[record.node]);
      if (room < 5 || left > x + 24) return;
      write(text, left, y + 15, { colour, size: 9.5 });
      busy[record.node] = left + pen.measureText(text).width + 5;
    }
  }
}

/** From far away: how much each node sent, and where it crashed. */
function drawTraffic(first, end) {
  const columns = Math.ceil(width - GUTTER);
  const sent = Array.from({ length: nodeCount }, () => new Uint16Array(columns + 2));
  for (let place = first; place < end; place++) {
    const record = records[place];
    const isCrash = record.what === 'killed' || record.what === 'power_lost';
    if (!(isCrash || record.what === 'sent') || !isShown(place)) continue;
    const column = Math.floor(pixel(xOf(place)) - GUTTER);
    if (column < 0 || column > columns) continue;
    if (!isCrash) sent[record.node - 1][column]++;
    else {
      line(GUTTER + column, laneTop(record.node) + 3, GUTTER + column, laneTop(record.node) + BAND + 9, colours.alarm, 1.5);
    }
  }
  const most = Math.max(4, ...sent.map((counts) => Math.max(...counts)));
  sent.forEach((counts, at) => {
    const bottom = laneTop(at + 1) + LANE - 6;
    pen.fillStyle = colours.faint;
    counts.forEach((count, column) => {
      const high = Math.sqrt(count / most) * (LANE - BAND - 18);
      if (count) pen.fillRect(GUTTER + column, bottom - high, 1, high);
    });
  });
}

function drawClients(first, end, rows) {
  const top = clientsTop();
  const guilty = new Set(story.operations ?? []);
  const labels = [];
  for (const operation of operations) {
    if (operation.start >= end) break;
    if (operation.client >= rows || view.hiddenKinds.has(3)) continue;
    const until = operation.outcome === 'ok' || operation.outcome === 'failed' ? operation.end : Infinity;
    const close = operation.end === Infinity ? records.length : operation.end;
    if (close < first || (view.key && operation.key !== view.key)) continue;
    const [x1, x2] = [Math.max(pixel(xOf(operation.start)), GUTTER), pixel(xOf(close))];
    const y = top + operation.client * CLIENT_ROW;
    const isGuilty = guilty.has(operation.number);
    // The one that has no place among the others is filled.
    const isCulprit = operation.number === story.operations?.[0];
    const wide = Math.max(x2 - x1, 2);
    pen.fillStyle = isCulprit ? colours.alarm : isGuilty ? colours.paper : colours.line;
    if (operation.outcome !== 'failed') pen.fillRect(x1, y + 1, wide, CLIENT_ROW - 3);
    if (until === Infinity && wide > 3) stripes(x1, y + 1, wide, CLIENT_ROW - 3, colours.soft, 5);
    pen.strokeStyle = isGuilty ? colours.alarm : colours.faint;
    pen.lineWidth = isGuilty ? 2 : 1;
    pen.strokeRect(x1 + 0.5, y + 1.5, wide, CLIENT_ROW - 4);
    const words = `${operation.key && keyCount > 1 ? `${operation.key}: ` : ''}${operation.answer ?? operation.asks}`;
    const isWritten = write(words, x1 + 4, y + CLIENT_ROW / 2, { size: nodeCount ? 9.5 : 11, weight: isGuilty ? 700 : 400, most: wide - 6, colour: isCulprit ? colours.paper : colours.ink });
    // What is to blame is named even if its box is small.
    if (!isWritten && isGuilty) labels.push([words, x1 + wide + 4, y + CLIENT_ROW / 2]);
    targets.push({ place: operation.start, x1, x2: x1 + wide, y1: y, y2: y + CLIENT_ROW });
  }
  for (const [words, x, y] of labels) {
    pen.font = font(10.5, 700);
    pen.fillStyle = colours.paper;
    pen.fillRect(x - 2, y - 7, pen.measureText(words).width + 4, 14);
    write(words, x, y, { size: 10.5, weight: 700, colour: colours.alarm });
  }
}

// The names of the nodes are buttons that hide them.
for (let node = 1; node <= nodeCount; node++) {
  const button = make('button', 'name', `n${node}`);
  button.title = `Show or hide n${node}`;
  button.style.top = `${laneTop(node) + 3}px`;
  $('names').append(button);
}

let isPrinting = false;

function drawGutter(high, clientRows) {
  pen.fillStyle = colours.panel;
  pen.fillRect(0, 0, GUTTER - 1, high);
  line(GUTTER - 0.5, 0, GUTTER - 0.5, high, colours.line);
  if (faults.length) write('faults', 12, AXIS + FAULT_ROW * 1.5 - 1, { colour: colours.soft });
  for (let node = 1; node <= nodeCount; node++) {
    const y = laneTop(node);
    line(0, y, width, y, colours.line);
    // There are no buttons on paper.
    if (isPrinting) write(`n${node}`, 12, y + 6 + BAND / 2, { size: 14, weight: 700 });
    write('disk', 12, y + BAND + 14, { colour: colours.soft, size: 9.5 });
    write('log', 12, y + BAND + 25, { colour: colours.soft, size: 9.5 });
  }
  if (!clientRows) return;
  const y = clientsTop();
  line(0, y - 5, width, y - 5, colours.line);
  for (let client = 0; client < clientRows; client++) {
    write(`client ${client}`, 12, y + (client + 0.5) * CLIENT_ROW, { colour: colours.soft, size: 9.5 });
  }
}

/** The chosen record, and the two facts. */
function drawMarks(high) {
  const x = pixel(xOf(view.at));
  if (x >= GUTTER) line(x, AXIS - 4, x, high, colours.ink, 1.4);
  for (const px of (story.facts ?? []).map(({ place }) => pixel(xOf(place)))) {
    if (px >= GUTTER) line(px, AXIS, px, high, colours.alarm, 1.2, [3, 3]);
  }
  const drawn = [];
  (story.facts ?? []).forEach(({ place }, at) => {
    const px = pixel(xOf(place));
    if (px < GUTTER) return;
    const { node, client } = records[place];
    let y = node ? bandMiddle(node) : client === undefined ? AXIS + 8 : clientsTop() + (client + 0.5) * CLIENT_ROW;
    // A number that would hide another one goes below it.
    while (drawn.some(([otherX, otherY]) => Math.hypot(px - otherX, y - otherY) < 18)) y += 19;
    drawn.push([px, y]);
    pen.fillStyle = colours.alarm;
    pen.beginPath();
    pen.arc(px, y, 9, 0, 7);
    pen.fill();
    if (at && at === story.facts.length - 1 && story.operations?.length) {
      write('up to here, there is an order', px - 8, AXIS + 6, { colour: colours.alarm, size: 10.5, align: 'right' });
    }
    write(`${at + 1}`, px, y + 0.5, { colour: colours.paper, size: 11, weight: 700, align: 'center' });
  });
}

/** The record that is drawn at a point. */
function recordAt(x, y) {
  let [best, least] = [null, 8];
  for (const target of targets) {
    let distance;
    if (target.line) {
      const [x1, y1, x2, y2] = target.line;
      const along = ((x - x1) * (x2 - x1) + (y - y1) * (y2 - y1)) / ((x2 - x1) ** 2 + (y2 - y1) ** 2 || 1);
      const at = Math.min(Math.max(along, 0), 1);
      distance = Math.hypot(x - x1 - at * (x2 - x1), y - y1 - at * (y2 - y1));
    } else {
      const inside = x >= target.x1 && x <= target.x2 && y >= target.y1 && y <= target.y2;
      distance = inside ? 4 : Infinity;
    }
    if (distance < least) [best, least] = [target.place, distance];
  }
  return best;
}
