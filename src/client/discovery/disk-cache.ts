/**
 * Disk cache for the last known instance list of each discovered service. Invariants: one write
 * runs at a time; each service is written at most every few seconds; a newer file is never
 * overwritten by an older list; callers never wait for the disk; and disk errors are only logged.
 */

import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { getClusterId, isSameCluster } from '../../common/catalog/epoch-compare.js';
import { toFilterKey } from '../../common/catalog/instance-filter.js';
import { decodeInstance, encodeInstance, instancePath } from '../../common/codec/instance.js';
import { parseServiceNode } from '../../common/codec/service-node.js';
import {
  asObject,
  asString,
  type JsonObject,
  parseObject,
} from '../../common/codec/untrusted-json.js';
import { convertSettings } from '../../common/codec/version-12.js';
import type { Time } from '../../common/lib/environment.js';
import { ignoreNotFound, writeFileAtomic } from '../../common/lib/fs/atomic-write.js';
import {
  makeDirectory,
  PRIVATE_DIR_MODE,
  PRIVATE_FILE_MODE,
} from '../../common/lib/fs/directories.js';
import {
  DISK_CACHE_FILE_BYTES_MAX,
  DISK_CACHE_FILES_MAX,
} from '../../common/model/client-limits.js';
import { asRevision } from '../../common/model/id-types.js';
import type { Instance } from '../../common/model/instance.js';
import { toAdapterExtension } from '../../common/model/instance-extension.js';
import type { Override } from '../../common/model/node.js';
import { validateName } from '../../common/model/path.js';
import { fromStatMessage } from '../../common/rpc/proto-conversions.js';
import { DeadlineTimer } from '../core/timers.js';
import type * as api from '../types.js';
import { parseCachedHealth } from './cached-health.js';

export interface DiskCacheDeps {
  readonly time: Time;
  readonly log: api.ClientLogger;
  /** Returns the client's cluster epoch, or an empty string if it is not known yet. */
  getClusterEpoch(): api.ClusterEpoch;
}

/** The key of the list of all services' instances. No service can have this name. */
export const WHOLE_CATALOG = '/';

const WRITE_INTERVAL_MS = 5_000;
/**
 * Interval at which an unchanged list is rewritten, because the file records when the list was last
 * known to be current.
 */
const REFRESH_MS = 300_000;
/** Delay before the next write after a failed one. */
const RETRY_MS = 60_000;
/** Maximum time that closing the client waits for pending disk writes. */
const CLOSE_TIMEOUT_MS = 2_000;

export function createDiskCache(
  dir: string | undefined,
  deps: DiskCacheDeps,
): DiskCache | undefined {
  return dir === undefined ? undefined : new DiskCache(new CacheFileStore(dir), deps);
}

export class DiskCache implements InstanceListCache {
  readonly #files: CacheFileStore;
  readonly #deps: DiskCacheDeps;
  readonly #entries = new Set<CacheEntry>();
  readonly #writeTimer: DeadlineTimer;
  readonly #refreshTimer: DeadlineTimer;
  #writing: Promise<void> | undefined;
  /**
   * True if a write failure was logged and no write has succeeded since. Suppresses repeated
   * warnings.
   */
  #isFailing = false;
  #nextCleanupAtMs = 0;
  /** True until the files have been removed after a call of `clear`. */
  #mustClear = false;
  /** True while closing, when pending lists are written without delay. */
  #isClosing = false;
  #isClosed = false;

  constructor(files: CacheFileStore, deps: DiskCacheDeps) {
    this.#files = files;
    this.#deps = deps;
    this.#writeTimer = new DeadlineTimer(deps.time, () => this.#startWriting());
    this.#refreshTimer = new DeadlineTimer(deps.time, () => this.#markAllDirty());
  }

  open(
    options: CacheKey & { readonly getSnapshot: () => CachedInstanceList | undefined },
  ): CacheHandle {
    const entry: CacheEntry = {
      ...options,
      isDirty: false,
      notBeforeMs: 0,
      fingerprint: undefined,
    };
    this.#entries.add(entry);
    this.#refreshTimer.fireBy(this.#deps.time.nowMs() + REFRESH_MS);
    return {
      load: () => this.#load(entry),
      markDirty: () => this.#markDirty(entry),
      remove: () => this.#remove(entry),
      end: () => this.#end(entry),
    };
  }

  /** Returns the names of the cached services that have instances. An unreadable directory has none. */
  listServices(): Promise<readonly string[]> {
    return this.#files.listServices().catch(() => []);
  }

  /** Deletes all files, also those that no view has opened. An open list is written again. */
  clear(): void {
    if (this.#isClosed) return;
    this.#mustClear = true;
    for (const entry of this.#entries)
      if (entry.isEnded === true) this.#entries.delete(entry);
      else this.#remove(entry);
    this.#writeTimer.fireBy(this.#deps.time.nowMs());
  }

  /** Flushes all lists to disk, waiting at most CLOSE_TIMEOUT_MS. */
  async close(): Promise<void> {
    this.#isClosing = true;
    for (const entry of this.#entries) this.#markDirty(entry);
    const closeTimeout = new Promise<void>((resolve) =>
      this.#deps.time.after(CLOSE_TIMEOUT_MS, resolve),
    );
    await Promise.race([this.#writeAll(), closeTimeout]);
    this.#isClosed = true;
    this.#writeTimer.stop();
    this.#refreshTimer.stop();
  }

  async #writeAll(): Promise<void> {
    await this.#writing;
    await this.#startWriting();
  }

  async #load(entry: CacheEntry): Promise<CachedInstanceList | undefined> {
    const { service } = entry;
    const { log } = this.#deps;
    try {
      const { cachedList, rejectReason } = (await this.#files.read(entry)) ?? {};
      const belongsToCluster = isSameCluster(
        cachedList?.clusterEpoch,
        this.#deps.getClusterEpoch(),
      );
      const reason = belongsToCluster ? rejectReason : 'the file belongs to a different cluster';
      if (reason === undefined) return cachedList;
      const file = this.#files.path(entry);
      log.warn({ service, file, reason }, 'ignoring the cached instance list of a service');
    } catch (error) {
      log.warn({ service, error }, 'failed to read the cached instance list of a service');
    }
    return undefined;
  }

  #markDirty(entry: CacheEntry): void {
    if (this.#isClosed) return;
    entry.isDirty = true;
    this.#writeTimer.fireBy(Math.max(this.#deps.time.nowMs(), entry.notBeforeMs));
  }

  #markAllDirty(): void {
    for (const entry of this.#entries) this.#markDirty(entry);
    this.#refreshTimer.fireBy(this.#deps.time.nowMs() + REFRESH_MS);
  }

  #remove(entry: CacheEntry): void {
    entry.isRevoked = true;
    entry.notBeforeMs = 0;
    this.#markDirty(entry);
  }

  /** Schedules a final write of the entry, after which it is removed. */
  #end(entry: CacheEntry): void {
    const finalSnapshot = entry.getSnapshot();
    entry.getSnapshot = () => finalSnapshot;
    entry.isEnded = true;
    entry.notBeforeMs = 0;
    this.#markDirty(entry);
  }

  #startWriting(): Promise<void> {
    this.#writing ??= this.#writeDue().finally(() => {
      this.#writing = undefined;
      if (this.#mustClear) this.clear();
      for (const entry of this.#entries) if (entry.isDirty) this.#markDirty(entry);
    });
    return this.#writing;
  }

  async #writeDue(): Promise<void> {
    if (this.#mustClear) await this.#removeAllFiles();
    for (const entry of this.#entries) {
      const isDue = this.#isClosing || entry.notBeforeMs <= this.#deps.time.nowMs();
      if (!entry.isDirty || !isDue) continue;
      entry.isDirty = false;
      if (entry.isRevoked === true) await this.#removeFile(entry);
      const snapshot = entry.getSnapshot();
      if (entry.isEnded === true) this.#entries.delete(entry);
      if (snapshot !== undefined) await this.#write(entry, snapshot);
    }
  }

  async #removeAllFiles(): Promise<void> {
    this.#mustClear = false;
    await this.#files.removeAll().catch((error) => {
      this.#deps.log.warn({ error }, 'failed to remove the cached instance lists');
    });
  }

  async #removeFile(entry: CacheEntry): Promise<void> {
    entry.isRevoked = false;
    await this.#files.remove(entry).catch((error) => {
      const { service } = entry;
      this.#deps.log.warn({ service, error }, 'failed to remove the cached instance list');
    });
  }

  async #write(entry: CacheEntry, cachedList: CachedInstanceList): Promise<void> {
    const { time, log } = this.#deps;
    entry.notBeforeMs = time.nowMs() + WRITE_INTERVAL_MS;
    try {
      if (await this.#hasNewerFile(entry, cachedList)) return;
      await this.#files.write(entry, cachedList);
      entry.fingerprint = await this.#files.getFingerprint(entry);
      await this.#cleanUpIfDue();
      this.#isFailing = false;
    } catch (error) {
      entry.notBeforeMs = time.nowMs() + RETRY_MS;
      if (!this.#isFailing)
        log.warn({ error }, 'failed to write the instance list to the disk cache');
      this.#isFailing = true;
    }
  }

  async #cleanUpIfDue(): Promise<void> {
    const { time } = this.#deps;
    if (time.nowMs() < this.#nextCleanupAtMs) return;
    this.#nextCleanupAtMs = time.nowMs() + REFRESH_MS;
    await this.#files.cleanUp(time.wallMs());
  }

  /** Returns true if another process has since written a newer list to the same file. */
  async #hasNewerFile(entry: CacheEntry, cachedList: CachedInstanceList): Promise<boolean> {
    if ((await this.#files.getFingerprint(entry)) === entry.fingerprint) return false;
    const { cachedList: listOnDisk } = (await this.#files.read(entry)) ?? {};
    return listOnDisk !== undefined && isNewer(listOnDisk, cachedList, this.#deps.time.wallMs());
  }
}

interface CacheEntry extends CacheKey {
  getSnapshot: () => CachedInstanceList | undefined;
  isDirty: boolean;
  isEnded?: boolean;
  /** True until the file has been removed. */
  isRevoked?: boolean;
  notBeforeMs: number;
  /** Fingerprint of the file after this process last wrote it. */
  fingerprint: string | undefined;
}

/**
 * Returns true if list `a` is newer than `b`. Within one cluster epoch, revisions decide. Otherwise
 * timestamps decide, ignoring those in the future.
 */
function isNewer(a: CachedInstanceList, b: CachedInstanceList, wallMs: number): boolean {
  const isComparable = a.clusterEpoch !== '' && a.clusterEpoch === b.clusterEpoch;
  if (isComparable && a.revision !== b.revision) return a.revision > b.revision;
  return a.currentAt > b.currentAt && a.currentAt <= wallMs;
}

/** Age after which a temporary file is considered abandoned and deleted. */
const TEMP_FILE_MAX_AGE_MS = 3_600_000;
const TOO_LARGE_MESSAGE = `the file is larger than ${DISK_CACHE_FILE_BYTES_MAX} bytes`;

/**
 * Stores cached instance lists as files in one directory. Writes are atomic: a reader sees the old
 * or the new file, even with concurrent writers or a power loss. Work is split across event-loop
 * iterations. Oversized files are rejected on both read and write, and file system errors are
 * propagated.
 */
export class CacheFileStore {
  readonly #dir: string;

  constructor(dir: string) {
    this.#dir = dir;
  }

  /** Reads and decodes a cache file. Returns undefined if it does not exist. */
  async read(cacheKey: CacheKey): Promise<DecodeResult | undefined> {
    const path = this.path(cacheKey);
    const stats = await ignoreNotFound(stat(path));
    if (stats === undefined) return undefined;
    if (stats.size > DISK_CACHE_FILE_BYTES_MAX) return { rejectReason: TOO_LARGE_MESSAGE };
    const bytes = await ignoreNotFound(readFile(path));
    if (bytes === undefined) return undefined;
    const decoder = decodeCacheFile(cacheKey, bytes);
    for (let step = decoder.next(); ; step = decoder.next()) {
      if (step.done) return step.value;
      await yieldToEventLoop();
    }
  }

  /**
   * Returns the services whose unfiltered lists have instances. An empty list may be that of any
   * name that was looked up. It does not validate the files.
   */
  async listServices(): Promise<readonly string[]> {
    const services: string[] = [];
    for (const name of await readdir(this.#dir)) {
      if (!CACHE_FILE_PATTERN.test(name)) continue;
      const service = await readServiceName(join(this.#dir, name)).catch(() => undefined);
      if (service !== undefined && getCacheFileName({ service }) === name) services.push(service);
    }
    return services.filter((service) => service !== WHOLE_CATALOG);
  }

  /** Writes a cache file atomically. The data is durable when the promise resolves. */
  async write(cacheKey: CacheKey, cachedList: CachedInstanceList): Promise<void> {
    await makeDirectory(this.#dir, PRIVATE_DIR_MODE);
    await writeFileAtomic(this.path(cacheKey), PRIVATE_FILE_MODE, async (file) => {
      let bytes = 0;
      for (const chunk of encodeCacheFile(cacheKey, cachedList)) {
        bytes += chunk.length;
        if (bytes > DISK_CACHE_FILE_BYTES_MAX) {
          // The earlier file would never be updated again, and would be served in every outage.
          await this.remove(cacheKey);
          throw new RangeError(TOO_LARGE_MESSAGE);
        }
        await file.writeFile(chunk);
      }
    });
  }

  /**
   * Returns a fingerprint that changes whenever the file is rewritten, or an empty string if the
   * file does not exist.
   */
  async getFingerprint(cacheKey: CacheKey): Promise<string> {
    const stats = await ignoreNotFound(stat(this.path(cacheKey)));
    return stats === undefined ? '' : `${stats.ino} ${stats.mtimeMs} ${stats.size}`;
  }

  /**
   * Deletes temporary files left by crashed writers, and the oldest cache files if there are too
   * many.
   */
  async cleanUp(nowMs: number): Promise<void> {
    const names = await readdir(this.#dir);
    for (const name of names.filter((entryName) => TEMP_FILE_PATTERN.test(entryName))) {
      const stats = await ignoreNotFound(stat(join(this.#dir, name)));
      if (stats !== undefined && nowMs - stats.mtimeMs > TEMP_FILE_MAX_AGE_MS)
        await this.#remove(name);
    }
    const cacheFiles = names.filter((entryName) => CACHE_FILE_PATTERN.test(entryName));
    if (cacheFiles.length > DISK_CACHE_FILES_MAX) await this.#removeOldest(cacheFiles);
  }

  remove(cacheKey: CacheKey): Promise<void> {
    return this.#remove(getCacheFileName(cacheKey));
  }

  async removeAll(): Promise<void> {
    for (const name of (await ignoreNotFound(readdir(this.#dir))) ?? [])
      if (CACHE_FILE_PATTERN.test(name)) await this.#remove(name);
  }

  path(cacheKey: CacheKey): string {
    return join(this.#dir, getCacheFileName(cacheKey));
  }

  async #removeOldest(names: readonly string[]): Promise<void> {
    const filesByAge: { name: string; mtimeMs: number }[] = [];
    for (const name of names) {
      const stats = await ignoreNotFound(stat(join(this.#dir, name)));
      if (stats !== undefined) filesByAge.push({ name, mtimeMs: stats.mtimeMs });
    }
    filesByAge.sort((a, b) => a.mtimeMs - b.mtimeMs);
    const surplusFiles = filesByAge.slice(0, Math.max(0, filesByAge.length - DISK_CACHE_FILES_MAX));
    for (const { name } of surplusFiles) await this.#remove(name);
  }

  async #remove(name: string): Promise<void> {
    await rm(join(this.#dir, name), { force: true });
  }
}

/** Matches the service name, which begins a cache file's metadata line, unless the list is empty. */
const SERVICE_FIELD = /^[^\n]*\n\{"service":("(?:[^"\\]|\\.)*")(?![^\n]*?,"instances":0,)/;
const SERVICE_FIELD_BYTES_MAX = 2_048;

async function readServiceName(path: string): Promise<string | undefined> {
  const head = await text(createReadStream(path, { end: SERVICE_FIELD_BYTES_MAX }));
  const [, quotedName] = SERVICE_FIELD.exec(head) ?? [];
  return quotedName === undefined ? undefined : JSON.parse(quotedName);
}

const NAME_PREFIX_CHARS_MAX = 60;
const DIGEST_CHARS = 16;
const CACHE_FILE_PATTERN = /\.[0-9a-f]{16}\.instances$/;
/** Matches temporary files, which a crashed writer may leave behind. */
const TEMP_FILE_PATTERN = /\.[0-9a-f]{16}\.instances\.unfinished-[0-9a-f-]+$/;

/**
 * Returns the cache file name: a readable prefix plus a hash. The hash makes it unique, because
 * file systems differ in allowed characters and case sensitivity.
 */
export function getCacheFileName({ service, filter }: CacheKey): string {
  const readablePrefix = service.toLowerCase().replace(/[^a-z0-9-]+/g, '_');
  const keyText = `${service}\n${toFilterKey(filter)}`;
  const digest = createHash('sha256').update(keyText).digest('hex').slice(0, DIGEST_CHARS);
  return `${readablePrefix.slice(0, NAME_PREFIX_CHARS_MAX)}.${digest}.instances`;
}

export type DecodeResult =
  | { readonly cachedList: CachedInstanceList; readonly rejectReason?: undefined }
  | { readonly cachedList?: undefined; readonly rejectReason: string };

const VERSION = 1;
const HEADER = `rollcall instance cache ${VERSION}\n`;
const HEADER_BYTES_MAX = 64;
const TRAILER = /^sha256 ([0-9a-f]{64})\n$/;
const TRAILER_BYTES = 'sha256 \n'.length + 64;
/** Number of instances per chunk, which is about two milliseconds of work. */
const CHUNK_INSTANCES = 100;
const CHUNK_BYTES = 1024 * 1024;
const NEWLINE = 10;
const TAB = 9;

/**
 * Encodes a cache file: a format line, a metadata line, one line per instance, and a checksum of
 * all of them. Encoding and decoding work in chunks, so that a long list does not block the event
 * loop. Invariant: the decoder never throws, and rejects with a reason anything but a complete file
 * for the same service and filter.
 */
export function* encodeCacheFile(
  cacheKey: CacheKey,
  cachedList: CachedInstanceList,
): Generator<Buffer, undefined> {
  const hash = createHash('sha256');
  const headerChunk = Buffer.from(`${HEADER}${JSON.stringify(toMetadata(cacheKey, cachedList))}\n`);
  hash.update(headerChunk);
  yield headerChunk;
  for (let i = 0; i < cachedList.instances.length; i += CHUNK_INSTANCES) {
    const lines = cachedList.instances
      .slice(i, i + CHUNK_INSTANCES)
      .map((instance) => encodeLine(cacheKey, instance));
    const chunk = Buffer.from(lines.join(''));
    hash.update(chunk);
    yield chunk;
  }
  yield Buffer.from(`sha256 ${hash.digest('hex')}\n`);
}

/** Decodes a cache file, yielding between chunks so that the caller can release the event loop. */
export function* decodeCacheFile(
  cacheKey: CacheKey,
  bytes: Buffer,
): Generator<undefined, DecodeResult, undefined> {
  const headerError = validateHeader(bytes);
  if (headerError !== undefined) return { rejectReason: headerError };
  const body = bytes.subarray(0, Math.max(0, bytes.length - TRAILER_BYTES));
  const hash = createHash('sha256');
  for (let i = 0; i < body.length; i += CHUNK_BYTES) {
    hash.update(body.subarray(i, i + CHUNK_BYTES));
    yield;
  }
  const trailer = TRAILER.exec(bytes.toString('latin1', body.length));
  if (trailer?.[1] !== hash.digest('hex'))
    return { rejectReason: 'the file is corrupt: checksum mismatch' };
  return yield* decodeBody(cacheKey, body.subarray(HEADER.length));
}

function validateHeader(bytes: Buffer): string | undefined {
  const headerText = bytes.toString('latin1', 0, HEADER_BYTES_MAX);
  if (headerText.startsWith(HEADER)) return undefined;
  const version = /^rollcall instance cache ([1-9][0-9]{0,8})\n/.exec(headerText)?.[1];
  return version === undefined
    ? 'the file is not an instance list cache'
    : `the file has format version ${version}, which is newer than this client supports`;
}

function* decodeBody(cacheKey: CacheKey, body: Buffer): Generator<undefined, DecodeResult> {
  const metadataEnd = body.indexOf(NEWLINE);
  const metadata = parseObject(body.subarray(0, Math.max(0, metadataEnd)));
  if (metadata === undefined) return { rejectReason: 'the file header is missing' };
  const matchesKey =
    metadata.service === cacheKey.service && metadata.filter === toFilterKey(cacheKey.filter);
  if (!matchesKey) return { rejectReason: 'the file belongs to a different service or filter' };
  const instances = new Map<string, Instance>();
  for (let offset = metadataEnd + 1; offset < body.length;) {
    const lineEnd = body.indexOf(NEWLINE, offset);
    const instance = decodeLine(cacheKey, body.subarray(offset, Math.max(offset, lineEnd)));
    if (instance === undefined || instances.has(instancePath(instance.service, instance.id))) {
      return { rejectReason: 'the file contains an invalid instance line' };
    }
    instances.set(instancePath(instance.service, instance.id), instance);
    offset = lineEnd + 1;
    if (instances.size % CHUNK_INSTANCES === 0) yield;
  }
  const cachedList = toCachedList(metadata, [...instances.values()]);
  return cachedList === undefined ? { rejectReason: 'the file header is invalid' } : { cachedList };
}

function toMetadata(cacheKey: CacheKey, cachedList: CachedInstanceList): JsonObject {
  const { clusterEpoch = '', revision, currentAt, settings, instances } = cachedList;
  const keyFields = { service: cacheKey.service, filter: toFilterKey(cacheKey.filter) };
  const epochFields = { clusterId: getClusterId(clusterEpoch), history: clusterEpoch };
  return {
    ...keyFields,
    ...epochFields,
    revision,
    currentAt,
    instances: instances.length,
    settings,
    settingsByService:
      cachedList.settingsByService && Object.fromEntries(cachedList.settingsByService),
  };
}

function toCachedList(
  metadata: JsonObject,
  instances: readonly Instance[],
): CachedInstanceList | undefined {
  const { revision, currentAt, instances: count } = metadata;
  const clusterEpoch = asString(metadata.history);
  const settings = parseCachedSettings(metadata.settings);
  if (clusterEpoch === undefined || settings === undefined || count !== instances.length)
    return undefined;
  if (!isCount(revision) || !isCount(currentAt)) return undefined;
  const list = { clusterEpoch, revision, currentAt, settings, instances };
  if (metadata.service !== WHOLE_CATALOG) return list;
  const settingsByService = new Map<string, api.ServiceSettingsView>();
  for (const [service, value] of Object.entries(metadata.settingsByService ?? {})) {
    const parsed = parseCachedSettings(value);
    if (parsed === undefined) return undefined;
    settingsByService.set(service, parsed);
  }
  return { ...list, settingsByService };
}

/** Uses the codec of a service's node, so that newly added fields are cached too. */
function parseCachedSettings(value: unknown): api.ServiceSettingsView | undefined {
  const settings = asObject(value);
  const { version, revision } = settings ?? {};
  if (!isCount(version) || !isCount(revision)) return undefined;
  // A client of cluster version 12 had the release state among the fields of the settings.
  if (settings?.release === undefined) return convertSettings(settings, { version, revision });
  const release = asObject(settings.release);
  const hasStamp = isCount(release?.version) && isCount(release.revision);
  return hasStamp ? parseServiceNode(settings, release) : undefined;
}

/**
 * Encodes an instance as its node data, a tab, and its node metadata as JSON. Neither part contains
 * a tab.
 */
function encodeLine(cacheKey: CacheKey, instance: Instance): string {
  const { id, sequence, revision, createRevision, ordinal, incarnation } = instance;
  const { suspect, reasons, checks, maintenance, annotations, nodeRevision, extension } = instance;
  const health = { suspect, reasons, checks, maintenance, annotations };
  const adapterFields = { nodeRevision, protocolData: extension?.protocolData };
  const override = instance.override && encodeOverride(instance.override);
  const nodeMetadata = { id, sequence, revision, createRevision, ordinal, incarnation, override };
  const data = Buffer.from(encodeInstance(instance)).toString();
  const service = cacheKey.service === WHOLE_CATALOG ? instance.service : undefined;
  return `${data}\t${JSON.stringify({ service, ...nodeMetadata, ...health, ...adapterFields })}\n`;
}

/**
 * Encodes an operator override for the cache file, whose format stores the actor under the key
 * `who`.
 */
function encodeOverride({ action, actor, reason, until, revision, host }: Override): JsonObject {
  return { action, who: actor, reason, until, revision, host };
}

function decodeLine(cacheKey: CacheKey, line: Buffer): Instance | undefined {
  const tabIndex = line.indexOf(TAB);
  const nodeMetadata = tabIndex < 0 ? undefined : parseObject(line.subarray(tabIndex + 1));
  const id = asString(nodeMetadata?.id);
  if (nodeMetadata === undefined || id === undefined || validateName(id) !== undefined)
    return undefined;
  const service =
    cacheKey.service === WHOLE_CATALOG ? asString(nodeMetadata.service) : cacheKey.service;
  if (service === undefined || validateName(service) !== undefined) return undefined;
  const { sequence, revision, createRevision, ordinal, incarnation } = nodeMetadata;
  if (!isCount(sequence) || !isCount(revision) || !isCount(createRevision)) return undefined;
  if (!isCount(ordinal) || !isCount(incarnation)) return undefined;
  const stat = {
    ...fromStatMessage(undefined),
    sequence,
    ordinal,
    modifyRevision: asRevision(revision),
    createRevision: asRevision(createRevision),
    incarnation: asRevision(incarnation),
  };
  const override = parseOverride(nodeMetadata.override);
  const node = { path: instancePath(service, id), data: line.subarray(0, tabIndex), stat };
  const decoded = decodeInstance(override === undefined ? node : { ...node, override });
  return decoded && { ...decoded, ...parseInstanceMetadata(nodeMetadata, decoded) };
}

/** Parses the fields of an instance that the encoding of its node lacks. */
function parseInstanceMetadata(metadata: JsonObject, { revision }: Instance): Partial<Instance> {
  const { nodeRevision, protocolData } = metadata;
  const fields = parseCachedHealth(metadata);
  if (!isCount(nodeRevision)) return fields;
  const { checks = [], maintenance = [], annotations } = fields;
  const extension = toAdapterExtension(
    { checks, maintenance, ...(annotations && { annotations }), revision },
    protocolData ?? {},
  );
  return { ...fields, extension, nodeRevision: asRevision(nodeRevision) };
}

function parseOverride(value: unknown): Override | undefined {
  const { action, who, reason, until, revision, host } = (value ?? {}) as JsonObject;
  if (action !== 'drain' && action !== 'block') return undefined;
  if (typeof who !== 'string' || typeof reason !== 'string') return undefined;
  if (!isCount(until) || !isCount(revision)) return undefined;
  return {
    action,
    actor: who,
    reason,
    until,
    revision: asRevision(revision),
    ...(typeof host === 'string' && { host }),
  };
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** The last known instance list of a service, as stored in the disk cache. */
export interface CachedInstanceList extends api.InstanceList {
  readonly settings: api.ServiceSettingsView;
  /** Set only for WHOLE_CATALOG. */
  readonly settingsByService?: ReadonlyMap<string, api.ServiceSettingsView>;
  /**
   * Time at which the list was last known to be current, in Unix milliseconds by the local clock.
   */
  readonly currentAt: number;
}

/** Identifies a cached list by service and filter. */
export interface CacheKey {
  readonly service: string;
  readonly filter?: api.InstanceFilter | undefined;
}

export interface InstanceListCache {
  open(
    options: CacheKey & { readonly getSnapshot: () => CachedInstanceList | undefined },
  ): CacheHandle;
}

/**
 * Handle for one service's instance list in the disk cache. Its methods never throw, reject or
 * block; errors are logged.
 */
export interface CacheHandle {
  load(): Promise<CachedInstanceList | undefined>;
  /** Marks the list as changed. It is written within a few seconds. */
  markDirty(): void;
  /** Deletes the file. It is written again when `getSnapshot` returns a list. */
  remove(): void;
  /**
   * Schedules a final write of the instance list. Called when the client stops watching the
   * service.
   */
  end(): void;
}
