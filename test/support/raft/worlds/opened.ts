/**
 * Looks into a core whose private fields were opened (`test/tools/model-check.mjs` builds it so, by writing `_name` for
 * `#name` and nothing else): a copy that goes its own way, and a text that names everything it is made of.
 * Because both walk over all fields, no part of the state can be forgotten when the core grows.
 */

import type { Run } from '../../../../src/model/raft-log.js';
import { describeRun } from '../../../../src/raft/describe.js';
import type { Raft } from '../../../../src/raft/raft.js';
import type { ConsensusState } from '../../../../src/raft/state.js';

/** The same in every state of a world, and never written to. */
const CONSTANT = new Set(['options', '_limits']);

/** Tokens only have to be different from each other: their order is that of the writes. */
const NAMELESS = new Set([...CONSTANT, 'token', '_lastToken']);

/** Messages that leave together: the network is a set, so neither order nor repetition matters. */
const WAITING = new Set(['held', 'sendAfterPersist']);

export function stateOf(raft: Raft): ConsensusState {
  const state: unknown = Reflect.get(raft, '_state');
  if (state === undefined) throw new Error('the private fields of this build are not opened');
  return state as ConsensusState;
}

/** Runs are shared: nobody writes to them. */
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

/** Equal texts mean equal behaviour from here on. */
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
