/**
 * Whether the one elected may be primary. A write counts when two of three servers have it, so of any two that
 * have promised to take no more from older primaries one has it, and the one that is furthest has all of them.
 */

/** What it holds came from the primary with token `held`, up to `offset` in that one's stream. */
function positionOf({ tags }) {
  return { held: Number(tags.held), offset: Number(tags.offset) };
}

function isFurther(one, other) {
  return one.held === other.held ? one.offset > other.offset : one.held > other.held;
}

/** `lead`, `yield` to another that has more, or `wait` for more promises. */
export function verdictOn(instances, { id, token, servers }) {
  const promised = instances.filter(
    ({ state, tags }) => state === 'UP' && tags.promised === `${token}`,
  );
  // An empty server has forgotten what it once confirmed: it counts only where nobody ever wrote.
  const filled = promised.filter(({ tags }) => tags.held !== '0');
  const isFirst = promised.length === servers && filled.length === 0;
  if (!isFirst && filled.length <= servers / 2) return 'wait';
  const own = promised.find((instance) => instance.id === id);
  if (own === undefined) return 'wait';
  const isBehind = promised.some((other) => isFurther(positionOf(other), positionOf(own)));
  return isBehind ? 'yield' : 'lead';
}
