/**
 * The nodes of a group, relative to its path:
 *
 * - `participant-seq-N`: an ephemeral node for each participant, with its value.
 * - `shares/HASH`: a container for each distinct list of keys, with the list as JSON.
 * - `shares/HASH/participant-seq-N`: ephemeral; the participant's offer to own those keys.
 * - `keys/KEY`: ephemeral; the lock on a key, with the name of its owner.
 * - `problems/participant-seq-N`: ephemeral; the participant's stuck and failing keys, as JSON.
 */

import { check } from './check-options.js';
import { GROUP_KEYS_MAX, NAME_BYTES_MAX, NODE_DATA_BYTES_MAX } from './limits.js';

export const SHARES_NAME = 'shares';
export const KEYS_NAME = 'keys';
export const PROBLEMS_NAME = 'problems';
/** The children of a group that are not participants. */
export const GROUP_PART_NAMES: readonly string[] = [KEYS_NAME, PROBLEMS_NAME, SHARES_NAME];

const ENCODER = new TextEncoder();

/** A key whose function has thrown, and is being restarted. */
export interface KeyFailure {
  readonly key: string;
  readonly error: string;
}

/** The content of a participant's node in `problems`. */
export interface KeyProblems {
  /** The keys that the participant was ordered to stop long ago, and has not confirmed. */
  readonly stuck: readonly string[];
  readonly failing: readonly KeyFailure[];
}

/**
 * Returns the name of a key's node. Any text is a valid name once it is encoded. Throws
 * INVALID_ARGUMENT for an invalid key.
 */
export function encodeKey(key: string | number): string {
  const text = Number.isFinite(key) ? String(key) : key;
  const isValid =
    typeof text === 'string' &&
    text !== '' &&
    text.isWellFormed() &&
    (3 * text.length <= NAME_BYTES_MAX || ENCODER.encode(text).length <= NAME_BYTES_MAX);
  check('key', isValid, `a number, or a string of 1 to ${NAME_BYTES_MAX} bytes`);
  return encodeURIComponent(text).replace(/^\./, '%2E');
}

/** Returns the key that has this node name, or undefined if `encodeKey` never returns the name. */
export function decodeKey(name: string): string | undefined {
  try {
    const key = decodeURIComponent(name);
    return encodeKey(key) === name ? key : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the keys by the names of their nodes. Throws INVALID_ARGUMENT for an invalid list. */
export function indexKeys<Key extends string | number>(keys: Iterable<Key>): Map<string, Key> {
  const isList = typeof keys === 'object' && typeof keys?.[Symbol.iterator] === 'function';
  check('keys', isList, 'an array or another iterable of keys');
  const keysByName = new Map<string, Key>();
  let listBytes = 1;
  for (const key of keys) {
    const name = encodeKey(key);
    if (!keysByName.has(name)) listBytes += `"${name}",`.length;
    keysByName.set(name, key);
    check('keys', keysByName.size <= GROUP_KEYS_MAX, `at most ${GROUP_KEYS_MAX} keys`);
  }
  check('keys', listBytes <= NODE_DATA_BYTES_MAX, `at most ${NODE_DATA_BYTES_MAX} bytes in all`);
  return keysByName;
}

/** Returns the content of a list's node, which does not depend on the order of the names. */
export function formatKeyList(names: Iterable<string>): string {
  return JSON.stringify([...names].sort());
}

/** Returns the key names in a list's node, or none if another program has overwritten it. */
export function parseKeyList(text: string): readonly string[] {
  return [...new Set(listStrings(parseJson(text)))];
}

/** Returns the content of a node in `problems`, or undefined if no node is needed. */
export function formatKeyProblems({ stuck, failing }: KeyProblems): string | undefined {
  return stuck.length + failing.length === 0 ? undefined : JSON.stringify({ stuck, failing });
}

/** Ignores whatever another program has written to the node. */
export function parseKeyProblems(text: string): KeyProblems {
  const { stuck, failing } = (parseJson(text) ?? {}) as Record<string, unknown>;
  const isFailure = (it: Partial<KeyFailure> | null): it is KeyFailure =>
    typeof it?.key === 'string' && typeof it.error === 'string';
  const failures = Array.isArray(failing) ? failing.filter(isFailure) : [];
  return {
    stuck: listStrings(stuck),
    failing: failures.map(({ key, error }) => ({ key, error })),
  };
}

function listStrings(value: unknown): string[] {
  return Array.isArray(value) ? value.filter((item) => typeof item === 'string') : [];
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
