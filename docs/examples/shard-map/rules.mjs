/**
 * Pure functions that map a key to its shard. There are three kinds of rule, all optional, applied
 * in this order: `pins` assigns individual keys, `ranges` assigns all keys from a start key onward,
 * and `slots` distributes the remaining keys by hash.
 */
import { createHash } from 'node:crypto';

/**
 * Validates and normalizes the sharding rules. Throws unless every key maps to exactly one shard.
 */
export function parseRules({ pins = {}, ranges = [], slots = 0 }) {
  const starts = ranges.map(([from]) => from);
  const overlap = starts.find((from, i) => i > 0 && from <= starts[i - 1]);
  if (overlap !== undefined)
    throw new Error(`the range from "${overlap}" overlaps the one before it`);
  if (!Number.isInteger(slots) || slots < 0)
    throw new Error('slots must be a non-negative integer');
  if (slots === 0 && starts[0] !== '')
    throw new Error(
      `keys before "${starts[0] ?? ''}" have no shard: add slots, or a range from ""`,
    );
  return { pins: new Map(Object.entries(pins)), ranges, slots };
}

export function findShard({ pins, ranges, slots }, key) {
  const name = String(key);
  return (
    pins.get(name) ?? ranges.findLast(([from]) => from <= name)?.[1] ?? hashToSlot(name, slots)
  );
}

/**
 * Hashes a key to one of a fixed number of slots. The result is the same in every process and does
 * not change when servers are added or removed.
 */
function hashToSlot(name, slots) {
  return `slot-${createHash('sha256').update(name).digest().readUInt32BE() % slots}`;
}

export function listShards({ pins, ranges, slots }) {
  const explicitShards = [...pins.values(), ...ranges.map(([, shard]) => shard)];
  return [...new Set([...explicitShards, ...Array.from({ length: slots }, (_, i) => `slot-${i}`)])];
}
