/**
 * The nodes of a group, relative to its path:
 *
 * - `participant-seq-N`: an ephemeral node for each participant, with its value.
 * - `shares/HASH`: a container for each distinct list of keys, with the list as JSON.
 * - `shares/HASH/participant-seq-N`: ephemeral; the participant's offer to own those keys.
 * - `keys/KEY`: ephemeral; the lock on a key, with the name of its owner.
 */

import { createHash } from 'node:crypto';
import { check } from '../../common/model/check-options.js';
import { NAME_BYTES_MAX, NODE_DATA_BYTES_MAX } from '../../common/model/limits.js';
import { GROUP_KEYS_MAX } from '../limits.js';
import type { GroupKey } from '../types.js';

export const SHARES_NAME = 'shares';
export const KEYS_NAME = 'keys';

/** A validated list of keys. */
export interface KeyList<Key extends GroupKey> {
  /** The application's keys, by the name of their node. */
  readonly keysByName: ReadonlyMap<string, Key>;
  /** The content of the list's node. It does not depend on the order of the keys. */
  readonly data: string;
  readonly hash: string;
}

/** Returns the name of a key's node. Any text is a valid name once it is encoded. */
export function encodeKey(key: GroupKey): string {
  const text = Number.isFinite(key) ? String(key) : key;
  const isValid =
    typeof text === 'string' &&
    text !== '' &&
    text.isWellFormed() &&
    Buffer.byteLength(text) <= NAME_BYTES_MAX;
  check('key', isValid, `a number, or a string of 1 to ${NAME_BYTES_MAX} bytes`);
  return encodeURIComponent(text).replace(/^\./, '%2E');
}

export function createKeyList<Key extends GroupKey>(keys: Iterable<Key>): KeyList<Key> {
  const isList = typeof keys === 'object' && typeof keys?.[Symbol.iterator] === 'function';
  check('keys', isList, 'an array or another iterable of keys');
  const keysByName = new Map<string, Key>();
  for (const key of keys) {
    keysByName.set(encodeKey(key), key);
    check('keys', keysByName.size <= GROUP_KEYS_MAX, `at most ${GROUP_KEYS_MAX} keys`);
  }
  const data = JSON.stringify([...keysByName.keys()].sort());
  check('keys', data.length <= NODE_DATA_BYTES_MAX, `at most ${NODE_DATA_BYTES_MAX} bytes in all`);
  return { keysByName, data, hash: createHash('sha256').update(data).digest('hex').slice(0, 32) };
}

/** Returns the key names in a list's node, or none if another program has overwritten it. */
export function parseKeyList(text: string): readonly string[] {
  try {
    const names: unknown = JSON.parse(text);
    return Array.isArray(names) ? [...new Set(names.map(String))] : [];
  } catch {
    return [];
  }
}
