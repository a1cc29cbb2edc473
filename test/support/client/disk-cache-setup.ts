/** Test setup for the SDK's disk cache of instance lists, in a temporary directory. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { toTreeNode } from '../../../src/client/core/responses.js';
import {
  type CachedInstanceList,
  CacheFileStore,
  DiskCache,
} from '../../../src/client/discovery/disk-cache.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import { decodeInstance } from '../../../src/common/codec/instance.js';
import type { Instance } from '../../../src/common/model/instance.js';
import { node, TestLog } from './service-cache-setup.js';
import { TestTime } from './test-time.js';

export const CACHE_KEY = { service: 's' };
export const CLUSTER_EPOCH = 'c1.1';

export function createCacheDir(): string {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-saved-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

export const instance = (id: string): Instance => decodeInstance(toTreeNode(node(id)))!;
export const instances = (ids: string): Instance[] => [...ids].map(instance);

export function cachedInstanceList(fields: Partial<CachedInstanceList> = {}): CachedInstanceList {
  const metadata = { clusterEpoch: CLUSTER_EPOCH, revision: 9, currentAt: 1_700_000_000_000 };
  return { ...metadata, settings: UNSET_SETTINGS, instances: instances('abc'), ...fields };
}

/** Creates one client's disk cache in a directory that other clients may share. */
export function createDiskCache(
  dir: string,
  { time = new TestTime(), history = CLUSTER_EPOCH } = {},
) {
  const log = new TestLog();
  const diskCache = new DiskCache(new CacheFileStore(dir), {
    time,
    log,
    getClusterEpoch: () => history,
  });
  const read = async () => (await new CacheFileStore(dir).read(CACHE_KEY))?.cachedList;
  return { diskCache, time, log, read };
}

/**
 * Creates a source of the instance list to save. The test can change the current list and see how
 * often it was read.
 */
export function createListSource(current: CachedInstanceList | undefined) {
  const source = { current, readCount: 0 };
  const getSnapshot = () => {
    source.readCount++;
    return source.current;
  };
  return { source, saveRequest: { ...CACHE_KEY, getSnapshot } };
}
