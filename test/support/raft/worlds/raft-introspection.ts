/**
 * Clones and fingerprints a Raft core whose private fields are exposed
 * (`test/tools/model-check.mjs` rewrites `#name` to `_name` and changes nothing else). Both
 * operations walk all fields, so new state in the core is covered automatically.
 */

import type { LogBatch } from '../../../../src/common/model/raft-log.js';
import type { Raft } from '../../../../src/server/raft/raft.js';
import type { ConsensusState } from '../../../../src/server/raft/state.js';
import { describeLogBatch } from '../message-format.js';

/** Fields that are identical in every state of a model and are never modified. */
const CONSTANT_FIELDS = new Set(['options', '_limits']);

/**
 * Fields left out of fingerprints. Write tokens only need to be distinct, and their order follows
 * from the writes.
 */
const IGNORED_FIELDS = new Set([...CONSTANT_FIELDS, 'token', '_lastToken']);

/**
 * Lists of messages that are sent together. The network is a set, so their order and duplicates do
 * not matter.
 */
const UNORDERED_FIELDS = new Set(['heldMessages', 'sendAfterPersist']);

export function getPrivateState(raft: Raft): ConsensusState {
  const state: unknown = Reflect.get(raft, '_state');
  if (state === undefined) throw new Error('the private fields are not exposed in this build');
  return state as ConsensusState;
}

/** Deep-copies a value. Log batches are shared, because they are immutable. */
export function deepClone<T>(value: T): T {
  return cloneValue(value) as T;
}

function cloneValue(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || isLogBatch(value)) return value;
  if (Array.isArray(value)) return value.map(cloneValue);
  if (value instanceof Map)
    return new Map([...value].map(([key, fieldValue]) => [key, cloneValue(fieldValue)]));
  const clone = Object.create(Object.getPrototypeOf(value)) as Record<string, unknown>;
  for (const [key, fieldValue] of Object.entries(value)) {
    clone[key] = CONSTANT_FIELDS.has(key) ? fieldValue : cloneValue(fieldValue);
  }
  return clone;
}

/**
 * Returns a canonical string for a value. States with equal fingerprints behave identically from
 * then on.
 */
export function fingerprint(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  if (isLogBatch(value)) return fingerprintLogBatch(value);
  if (Array.isArray(value)) return `[${value.map(fingerprint).join()}]`;
  if (value instanceof Map) return `(${[...value].map(fingerprint).sort().join()})`;
  const parts: string[] = [];
  for (const [key, fieldValue] of Object.entries(value)) {
    if (IGNORED_FIELDS.has(key) || fieldValue === undefined) continue;
    parts.push(
      `${key}:${UNORDERED_FIELDS.has(key) ? fingerprintSet(fieldValue as readonly unknown[]) : fingerprint(fieldValue)}`,
    );
  }
  return `{${parts.join()}}`;
}

function fingerprintSet(values: readonly unknown[]): string {
  return [...new Set(values.map(fingerprint))].sort().join();
}

function isLogBatch(value: object): value is LogBatch {
  return 'offsets' in value;
}

function fingerprintLogBatch(run: LogBatch): string {
  return `${describeLogBatch(run)}=${Buffer.from(run.bytes).toString('latin1')}`;
}
