/** Computes the request rate and median latency of each server over time, for the charts. */

/** Number of points per line, regardless of the length of the run. */
const POINTS = 60;

export function buildTimeline({ requests, attempts, seconds }) {
  const bucketMs = (seconds * 1000) / POINTS;
  const slots = [...new Set(attempts.slot)].filter((slot) => slot >= 0).sort((a, b) => a - b);
  const rows = (table, keep) => bucketRows(table, { slots, bucketMs, keep });
  const sent = rows(attempts, () => true);
  const succeeded = rows(requests, (i) => requests.isOk[i] === 1);
  const server = (slot) => ({
    slot,
    perSecond: sent.get(slot).map((rows) => (rows.length * 1000) / bucketMs),
    latencyMs: succeeded.get(slot).map((rows) => median(rows.map((i) => requests.latencyMs[i]))),
  });
  return { bucketMs, servers: slots.map(server) };
}

/** Returns, for each server index, the row numbers that fall into each time bucket. */
function bucketRows({ atMs, slot }, { slots, bucketMs, keep }) {
  const empty = () => Array.from({ length: POINTS }, () => []);
  const cells = new Map(slots.map((serverIndex) => [serverIndex, empty()]));
  for (const [i, serverIndex] of slot.entries()) {
    const bucket = Math.floor(atMs[i] / bucketMs);
    if (bucket < POINTS && keep(i)) cells.get(serverIndex)?.[bucket]?.push(i);
  }
  return cells;
}

/** Returns the median, or null if no request succeeded. */
function median(values) {
  if (values.length === 0) return null;
  return values.sort((a, b) => a - b)[values.length >> 1];
}
