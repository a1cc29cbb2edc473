/**
 * Builds SVG elements as strings. Colors come from CSS classes, so that charts are readable on
 * light and dark backgrounds.
 */

const STYLE = `
text { font: 12px system-ui, sans-serif; fill: #57606a; }
.title { font-size: 14px; font-weight: 600; fill: #24292f; }
.axis { stroke: #d0d7de; stroke-width: 1; }
.mark { stroke: #8c959f; stroke-width: 1; stroke-dasharray: 4 3; }
.line { fill: none; stroke-width: 1.5; stroke-linejoin: round; }
.others { stroke: #8c959f; opacity: 0.55; }
.chosen { stroke: #cf222e; stroke-width: 2.5; }
@media (prefers-color-scheme: dark) {
  text { fill: #8d96a0; }
  .title { fill: #e6edf3; }
  .axis { stroke: #3d444d; }
  .mark { stroke: #6e7681; }
  .others { stroke: #8d96a0; }
  .chosen { stroke: #ff7b72; }
}
`;

const ENTITIES = { '&': '&amp;', '<': '&lt;', '>': '&gt;' };
const escapeXml = (text) => text.replace(/[&<>]/g, (letter) => ENTITIES[letter]);
const formatCoordinate = (value) => String(Math.round(value * 10) / 10);

export function picture({ width, height, label }, parts) {
  const size = `viewBox="0 0 ${width} ${height}" width="${width}" height="${height}"`;
  const head = `<svg xmlns="http://www.w3.org/2000/svg" ${size} role="img" aria-label="${escapeXml(label)}">`;
  return `${[head, `<style>${STYLE}</style>`, ...parts].join('\n')}\n</svg>\n`;
}

export function text({ x, y, anchor = 'start', kind = '' }, content) {
  const position = `x="${formatCoordinate(x)}" y="${formatCoordinate(y)}" text-anchor="${anchor}"`;
  return `<text class="${kind}" ${position}>${escapeXml(content)}</text>`;
}

export function line({ from, to, kind }) {
  const [[x1, y1], [x2, y2]] = [from.map(formatCoordinate), to.map(formatCoordinate)];
  return `<line class="${kind}" x1="${x1}" y1="${y1}" x2="${x2}" y2="${y2}"/>`;
}

/** Returns the polylines of a series. A null value leaves a gap in the line. */
export function lines(points, kind) {
  const segments = [[]];
  for (const point of points) {
    if (point[1] === null) segments.push([]);
    else segments.at(-1).push(point.map(formatCoordinate).join());
  }
  const visibleSegments = segments.filter((segment) => segment.length > 1);
  return visibleSegments.map(
    (segment) => `<polyline class="line ${kind}" points="${segment.join(' ')}"/>`,
  );
}
