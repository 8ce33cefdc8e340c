// The whole run in one strip: who led, when nodes were down, and which part is visible below.

const strip = $('overview');
let painted = null;

/** The strip without its window is drawn once for each size and theme. */
function paint(wide, high) {
  const key = [wide, high, view.isToScale, colours.paper].join();
  if (painted?.key === key) return painted.image;
  const image = document.createElement('canvas');
  Object.assign(image, { width: wide, height: high });
  const brush = image.getContext('2d');
  const row = high / (nodeCount || Math.max(clientCount, 1));
  const end = axisEnd();
  bands.forEach((list, node) => {
    list.forEach(({ start, kind, term }, at) => {
      const x1 = (xOf(start) / end) * wide;
      const x2 = at + 1 < list.length ? (xOf(list[at + 1].start) / end) * wide : wide;
      const isDown = kind === 'down' || kind === 'starting';
      brush.fillStyle = isDown ? colours.soft : kind === 'leader' ? ofTerm(colours.terms, term) : ofTerm(colours.tints, term);
      const thin = kind === 'leader' ? 0 : isDown ? row * 0.38 : row * 0.25;
      brush.fillRect(x1, node * row + thin / 2 + 0.5, Math.max(x2 - x1, 0.6), row - thin - 1);
    });
  });
  // A history without nodes shows its operations.
  for (const { start, end: close, client } of nodeCount ? [] : operations) {
    brush.fillStyle = colours.faint;
    const x1 = (xOf(start) / end) * wide;
    brush.fillRect(x1, client * row, Math.max((xOf(Math.min(close, records.length)) / end) * wide - x1 - 0.5, 0.6), row - 1);
  }
  painted = { key, image };
  return image;
}

// If the run was tried again from many events: how many percent of these futures fail, as `cargo sim why` found.
const failing = run.failing ?? [];
const PLOT = failing.length ? 34 : 0;

function plotFailing(brush, wide, top) {
  const [end, floor] = [axisEnd(), top + PLOT - 2];
  const line = new Path2D();
  let high = floor;
  for (const [event, percent] of failing) {
    const x = (xOf(placeOfEvent(event)) / end) * wide;
    line.lineTo(x, high);
    high = floor - (percent / 100) * (PLOT - 8);
    line.lineTo(x, high);
  }
  line.lineTo(wide, high);
  brush.strokeStyle = colours.alarm;
  brush.lineWidth = 1.5;
  brush.stroke(line);
  line.lineTo(wide, floor);
  line.lineTo(0, floor);
  brush.fillStyle = colours.alarm;
  brush.globalAlpha = 0.15;
  brush.fill(line);
  brush.globalAlpha = 1;
  brush.fillStyle = colours.ink;
  brush.font = '11px system-ui, sans-serif';
  brush.fillText('share of random continuations from this event that fail', 6, top + 13);
}

function drawOverview() {
  const high = Math.max(24, Math.min((nodeCount || clientCount) * 7, 56));
  const wide = sizeCanvas(strip, high + PLOT);
  const brush = strip.getContext('2d');
  const ratio = window.devicePixelRatio || 1;
  brush.drawImage(paint(Math.round(wide * ratio), Math.round(high * ratio)), 0, 0, wide, high);
  const end = axisEnd();
  const x1 = (view.from / end) * wide;
  const x2 = Math.max((view.to / end) * wide, x1 + 3);
  brush.fillStyle = colours.paper;
  brush.globalAlpha = 0.55;
  brush.fillRect(0, 0, x1, high);
  brush.fillRect(x2, 0, wide - x2, high);
  brush.globalAlpha = 1;
  brush.strokeStyle = colours.ink;
  brush.lineWidth = 1.5;
  brush.strokeRect(x1 + 0.75, 0.75, x2 - x1 - 1.5, high - 1.5);
  for (const { place } of story.facts ?? []) {
    brush.fillStyle = colours.alarm;
    brush.fillRect((xOf(place) / end) * wide - 1, 0, 2.5, high);
  }
  if (PLOT) plotFailing(brush, wide, high);
}
