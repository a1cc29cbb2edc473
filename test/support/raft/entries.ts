/**
 * Helpers that build Raft log entries from short strings and flatten logs into entry lists, so that
 * tests can compare members' logs.
 */

import { asIndex, asMemberId, asTerm, type MemberId } from '../../../src/common/model/id-types.js';
import type {
  Configuration,
  EntryBatch,
  LogBatch,
  LogWrite,
} from '../../../src/common/model/raft-log.js';
import { lastIndexOfBatch, sliceBatch } from '../../../src/server/raft/log.js';

export interface PlainEntry {
  readonly index: number;
  readonly term: number;
  readonly kind: LogBatch['kind'];
  readonly text: string;
}

export function toEntryBatch(texts: readonly string[]): EntryBatch {
  const parts = texts.map((text) => Buffer.from(text));
  const offsets = new Uint32Array(parts.length + 1);
  parts.forEach((part, i) => {
    offsets[i + 1] = offsets[i]! + part.length;
  });
  return { count: parts.length, offsets, bytes: new Uint8Array(Buffer.concat(parts)) };
}

export function createLogBatch(first: number, term: number, texts: readonly string[]): LogBatch {
  return {
    kind: 'command',
    term: asTerm(term),
    first: asIndex(first),
    time: 0,
    ...toEntryBatch(texts),
  };
}

export function toPlainEntries(runs: readonly LogBatch[]): PlainEntry[] {
  return runs.flatMap((run) =>
    Array.from({ length: run.count }, (_, i) => ({
      index: run.first + i,
      term: run.term,
      kind: run.kind,
      text: textAt(run, i),
    })),
  );
}

function textAt(run: LogBatch, i: number): string {
  const bytes = run.bytes.subarray(run.offsets[i], run.offsets[i + 1]);
  return Buffer.from(bytes).toString(run.kind === 'command' ? 'utf8' : 'hex');
}

/** Returns the log after applying a write (truncation and appends). */
export function applyWrite(runs: readonly LogBatch[], write: LogWrite): LogBatch[] {
  const { truncateFrom } = write;
  const remaining = truncateFrom === undefined ? [...runs] : truncateFromIndex(runs, truncateFrom);
  return [...remaining, ...write.runs];
}

export function truncateFromIndex(runs: readonly LogBatch[], from: number): LogBatch[] {
  const remaining = runs.filter((run) => run.first < from);
  return remaining.map((run) =>
    sliceBatch(run, run.first, asIndex(Math.min(lastIndexOfBatch(run), from - 1))),
  );
}

export function trimThroughIndex(runs: readonly LogBatch[], to: number): LogBatch[] {
  const remaining = runs.filter((run) => lastIndexOfBatch(run) > to);
  return remaining.map((run) =>
    sliceBatch(run, asIndex(Math.max(run.first, to + 1)), lastIndexOfBatch(run)),
  );
}

/** Builds a configuration from member names. Names with a leading "+" are learners. */
export function createConfiguration(names: readonly string[]): Configuration {
  const member = (name: string) => ({ id: toMemberId(name), name, peerAddress: `${name}:8656` });
  return {
    voters: names.filter((name) => !name.startsWith('+')).map(member),
    learners: names.filter((name) => name.startsWith('+')).map((name) => member(name.slice(1))),
  };
}

export function toMemberId(name: string): MemberId {
  return asMemberId(name);
}
