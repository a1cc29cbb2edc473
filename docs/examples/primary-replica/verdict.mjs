/**
 * Decides whether the election winner may become the Redis primary. A write is confirmed once two
 * of the three servers have it. Among any two servers that are fenced off from older primaries, at
 * least one has each confirmed write, so the most up-to-date one has them all.
 */

/**
 * Returns a server's replication position. Its data came from the primary with token `held`, up to
 * `offset` in that primary's replication stream.
 */
function getReplicationPosition({ tags }) {
  return { held: Number(tags.held), offset: Number(tags.offset) };
}

function isAhead(position, other) {
  return position.held === other.held ? position.offset > other.offset : position.held > other.held;
}

/**
 * Returns `lead` if this server may become primary, `yield` if another server has more recent data,
 * or `wait` if too few servers are fenced yet.
 */
export function decidePromotion(instances, { id, token, servers }) {
  const fencedServers = instances.filter(
    ({ state, tags }) => state === 'UP' && tags.promised === `${token}`,
  );
  // An empty server has lost the writes that it once confirmed, so it counts toward the majority
  // only if no server has any data.
  const serversWithData = fencedServers.filter(({ tags }) => tags.held !== '0');
  const isFirstElection = fencedServers.length === servers && serversWithData.length === 0;
  if (!isFirstElection && serversWithData.length <= servers / 2) return 'wait';
  const self = fencedServers.find((instance) => instance.id === id);
  if (self === undefined) return 'wait';
  const isBehind = fencedServers.some((other) =>
    isAhead(getReplicationPosition(other), getReplicationPosition(self)),
  );
  return isBehind ? 'yield' : 'lead';
}
