/**
 * Clones and fingerprints a Raft core whose private fields are exposed
 * (`test/tools/model-check.mjs` rewrites `#name` to `_name` and changes nothing else). Both
 * operations walk all fields, so new state in the core is covered automatically.
 */

import type { Run } from '../../../../src/model/raft-log.js';
import { describeRun } from '../../../../src/raft/describe.js';
import type { Raft } from '../../../../src/raft/raft.js';
import type { ConsensusState } from '../../../../src/raft/state.js';

/** Fields that are identical in every state of a model and are never modified. */
const CONSTANT = new Set(['options', '_limits']);

/**
 * Fields left out of fingerprints. Write tokens only need to be distinct, and their order follows
 * from the writes.
 */
const NAMELESS = new Set([...CONSTANT, 'token', '_lastToken']);

/**
 * Lists of messages that are sent together. The network is a set, so their order and duplicates do
 * not matter.
 */
const WAITING = new Set(['held', 'sendAfterPersist']);

export function stateOf(raft: Raft): ConsensusState {
  const state: unknown = Reflect.get(raft, '_state');
  if (state === undefined) throw new Error('the private fields are not exposed in this build');
  return state as ConsensusState;
}

/** Deep-copies a value. Log batches are shared, because they are immutable. */
export function fork<T>(value: T): T {
  return copy(value) as T;
}

function copy(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || isRun(value)) return value;
  if (Array.isArray(value)) return value.map(copy);
  if (value instanceof Map) return new Map([...value].map(([key, held]) => [key, copy(held)]));
  const twin = Object.create(Object.getPrototypeOf(value)) as Record<string, unknown>;
  for (const [key, held] of Object.entries(value)) {
    twin[key] = CONSTANT.has(key) ? held : copy(held);
  }
  return twin;
}

/**
 * Returns a canonical string for a value. States with equal fingerprints behave identically from
 * then on.
 */
export function nameOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  if (isRun(value)) return nameOfRun(value);
  if (Array.isArray(value)) return `[${value.map(nameOf).join()}]`;
  if (value instanceof Map) return `(${[...value].map(nameOf).sort().join()})`;
  const parts: string[] = [];
  for (const [key, held] of Object.entries(value)) {
    if (NAMELESS.has(key) || held === undefined) continue;
    parts.push(`${key}:${WAITING.has(key) ? nameOfSet(held as readonly unknown[]) : nameOf(held)}`);
  }
  return `{${parts.join()}}`;
}

function nameOfSet(values: readonly unknown[]): string {
  return [...new Set(values.map(nameOf))].sort().join();
}

function isRun(value: object): value is Run {
  return 'offsets' in value;
}

function nameOfRun(run: Run): string {
  return `${describeRun(run)}=${Buffer.from(run.bytes).toString('latin1')}`;
}
