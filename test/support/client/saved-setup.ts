/** Test setup for the SDK's disk cache of instance lists, in a temporary directory. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { SILENT } from '../../../src/catalog/service-view.js';
import { nodeOf } from '../../../src/client/core/operation.js';
import { RollFiles, RollKeeper, type SavedRoll } from '../../../src/client/discovery/disk-cache.js';
import { decodeInstance } from '../../../src/codec/instance.js';
import type { Instance } from '../../../src/model/instance.js';
import { node, TestLog } from './known-setup.js';
import { TestTime } from './test-time.js';

export const SUBJECT = { service: 's' };
export const HISTORY = 'c1.1';

export function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-saved-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

export const instance = (id: string): Instance => decodeInstance(nodeOf(node(id)))!;
export const instances = (ids: string): Instance[] => [...ids].map(instance);

export function roll(fields: Partial<SavedRoll> = {}): SavedRoll {
  const known = { clusterEpoch: HISTORY, revision: 9, currentAt: 1_700_000_000_000 };
  return { ...known, settings: SILENT, instances: instances('abc'), ...fields };
}

/** Creates one client's disk cache in a directory that other clients may share. */
export function keeping(folder: string, { time = new TestTime(), history = HISTORY } = {}) {
  const log = new TestLog();
  const keeper = new RollKeeper(new RollFiles(folder), { time, log, history: () => history });
  const read = async () => (await new RollFiles(folder).read(SUBJECT))?.roll;
  return { keeper, time, log, read };
}

/**
 * Creates a source of the instance list to save. The test can change the current list and see how
 * often it was read.
 */
export function source(kept: SavedRoll | undefined) {
  const source = { kept, taken: 0 };
  const take = () => {
    source.taken++;
    return source.kept;
  };
  return { source, asked: { ...SUBJECT, take } };
}
