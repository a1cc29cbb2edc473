/**
 * Decides whether the election winner may become the Redis primary. A write is confirmed once two
 * of the three servers have it. Among any two servers that are fenced off from older primaries, at
 * least one has each confirmed write, so the most up-to-date one has them all.
 */

/**
 * Returns a server's replication position. Its data came from the primary with token `held`, up to
 * `offset` in that primary's replication stream.
 */
function positionOf({ tags }) {
  return { held: Number(tags.held), offset: Number(tags.offset) };
}

function isFurther(one, other) {
  return one.held === other.held ? one.offset > other.offset : one.held > other.held;
}

/**
 * Returns `lead` if this server may become primary, `yield` if another server has more recent data,
 * or `wait` if too few servers are fenced yet.
 */
export function verdictOn(instances, { id, token, servers }) {
  const promised = instances.filter(
    ({ state, tags }) => state === 'UP' && tags.promised === `${token}`,
  );
  // An empty server has lost the writes that it once confirmed, so it counts toward the majority
  // only if no server has any data.
  const filled = promised.filter(({ tags }) => tags.held !== '0');
  const isFirst = promised.length === servers && filled.length === 0;
  if (!isFirst && filled.length <= servers / 2) return 'wait';
  const own = promised.find((instance) => instance.id === id);
  if (own === undefined) return 'wait';
  const isBehind = promised.some((other) => isFurther(positionOf(other), positionOf(own)));
  return isBehind ? 'yield' : 'lead';
}
