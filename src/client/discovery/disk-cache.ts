/**
 * Disk cache for the last known instance list of each discovery view. Invariants: one write runs at
 * a time; each service is written at most every few seconds; a newer file is never overwritten by
 * an older list; callers never wait for the disk; and disk errors are only logged.
 */
import { createHash } from 'node:crypto';
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { clusterOf, isSameCluster } from '../../catalog/epoch-compare.js';
import { filterText } from '../../catalog/filter.js';
import { decodeInstance, encodeInstance, instancePath } from '../../codec/instance.js';
import { type JsonObject, parseObject, textOf } from '../../codec/json.js';
import { decodeSettings } from '../../codec/settings.js';
import type { Time } from '../../lib/environment.js';
import { writeWhole } from '../../lib/fs/atomic-write.js';
import { makeDirectory, PRIVATE_FILE, PRIVATE_FOLDER } from '../../lib/fs/directories.js';
import { SAVED_ROLL_BYTES_MAX, SAVED_ROLLS_MAX } from '../../model/client-limits.js';
import { asRevision } from '../../model/ids.js';
import type { Instance } from '../../model/instance.js';
import type { Override } from '../../model/node.js';
import { nameProblem } from '../../model/path.js';
import { statFrom } from '../../rpc/convert.js';
import { Alarm } from '../core/time.js';
import type * as api from '../types.js';

export interface KeeperHost {
  readonly time: Time;
  readonly log: api.ClientLogger;
  /** Returns the client's cluster epoch, or an empty string if it is not known yet. */
  history(): api.ClusterEpoch;
}

const WRITE_EVERY_MS = 5_000;
/**
 * Interval at which an unchanged list is rewritten, because the file records when the list was last
 * known to be current.
 */
const REFRESH_MS = 300_000;
/** Delay before the next write after a failed one. */
const RETRY_MS = 60_000;
/** Maximum time that closing the client waits for pending disk writes. */
const CLOSE_MS = 2_000;

export function keepRolls(folder: string | undefined, host: KeeperHost): RollKeeper | undefined {
  return folder === undefined ? undefined : new RollKeeper(new RollFiles(folder), host);
}

export class RollKeeper implements SavedRolls {
  readonly #files: RollFiles;
  readonly #host: KeeperHost;
  readonly #places = new Set<KeptRoll>();
  readonly #alarm: Alarm;
  readonly #refresh: Alarm;
  #writing: Promise<void> | undefined;
  /**
   * True if a write failure was logged and no write has succeeded since. Suppresses repeated
   * warnings.
   */
  #isFailing = false;
  #tidyAtMs = 0;
  /** True while closing, when pending lists are written without delay. */
  #isHurried = false;
  #isClosed = false;

  constructor(files: RollFiles, host: KeeperHost) {
    this.#files = files;
    this.#host = host;
    this.#alarm = new Alarm(host.time, () => this.#start());
    this.#refresh = new Alarm(host.time, () => this.#noteAll());
  }

  open(asked: SavedSubject & { readonly take: () => SavedRoll | undefined }): SavedPlace {
    const place: KeptRoll = { ...asked, isDirty: false, notBeforeMs: 0, stamp: undefined };
    this.#places.add(place);
    this.#refresh.by(this.#host.time.nowMs() + REFRESH_MS);
    return {
      load: () => this.#load(place),
      note: () => this.#note(place),
      end: () => this.#end(place),
    };
  }

  /** Flushes all lists to disk, waiting at most CLOSE_TIMEOUT_MS. */
  async close(): Promise<void> {
    this.#isHurried = true;
    for (const place of this.#places) this.#note(place);
    const late = new Promise<void>((resolve) => this.#host.time.after(CLOSE_MS, resolve));
    await Promise.race([this.#writeAll(), late]);
    this.#isClosed = true;
    this.#alarm.stop();
    this.#refresh.stop();
  }

  async #writeAll(): Promise<void> {
    await this.#writing;
    await this.#start();
  }

  async #load(place: KeptRoll): Promise<SavedRoll | undefined> {
    const { service } = place;
    const { log } = this.#host;
    try {
      const { roll, refused } = (await this.#files.read(place)) ?? {};
      const isOurs = isSameCluster(roll?.clusterEpoch, this.#host.history());
      const reason = isOurs ? refused : 'the file belongs to a different cluster';
      if (reason === undefined) return roll;
      const file = this.#files.path(place);
      log.warn({ service, file, reason }, 'ignoring the cached instance list of a service');
    } catch (error) {
      log.warn({ service, error }, 'failed to read the cached instance list of a service');
    }
    return undefined;
  }

  #note(place: KeptRoll): void {
    if (this.#isClosed) return;
    place.isDirty = true;
    this.#alarm.by(Math.max(this.#host.time.nowMs(), place.notBeforeMs));
  }

  #noteAll(): void {
    for (const place of this.#places) this.#note(place);
    this.#refresh.by(this.#host.time.nowMs() + REFRESH_MS);
  }

  /** Schedules a final write of the entry, after which it is removed. */
  #end(place: KeptRoll): void {
    const last = place.take();
    place.take = () => last;
    place.isEnded = true;
    place.notBeforeMs = 0;
    this.#note(place);
  }

  #start(): Promise<void> {
    this.#writing ??= this.#writeDue().finally(() => {
      this.#writing = undefined;
      for (const place of this.#places) if (place.isDirty) this.#note(place);
    });
    return this.#writing;
  }

  async #writeDue(): Promise<void> {
    for (const place of this.#places) {
      const isDue = this.#isHurried || place.notBeforeMs <= this.#host.time.nowMs();
      if (!place.isDirty || !isDue) continue;
      place.isDirty = false;
      const kept = place.take();
      if (place.isEnded === true) this.#places.delete(place);
      if (kept !== undefined) await this.#write(place, kept);
    }
  }

  async #write(place: KeptRoll, roll: SavedRoll): Promise<void> {
    const { time, log } = this.#host;
    place.notBeforeMs = time.nowMs() + WRITE_EVERY_MS;
    try {
      if (await this.#isOlder(place, roll)) return;
      await this.#files.write(place, roll);
      place.stamp = await this.#files.stamp(place);
      await this.#tidy();
      this.#isFailing = false;
    } catch (error) {
      place.notBeforeMs = time.nowMs() + RETRY_MS;
      if (!this.#isFailing) log.warn({ error }, 'failed to write the instance list to the disk cache');
      this.#isFailing = true;
    }
  }

  async #tidy(): Promise<void> {
    const { time } = this.#host;
    if (time.nowMs() < this.#tidyAtMs) return;
    this.#tidyAtMs = time.nowMs() + REFRESH_MS;
    await this.#files.tidy(time.wallMs());
  }

  /** Returns true if another process has since written a newer list to the same file. */
  async #isOlder(place: KeptRoll, roll: SavedRoll): Promise<boolean> {
    if ((await this.#files.stamp(place)) === place.stamp) return false;
    const { roll: found } = (await this.#files.read(place)) ?? {};
    return found !== undefined && isNewer(found, roll, this.#host.time.wallMs());
  }
}

interface KeptRoll extends SavedSubject {
  take: () => SavedRoll | undefined;
  isDirty: boolean;
  isEnded?: boolean;
  notBeforeMs: number;
  /** Fingerprint of the file after this process last wrote it. */
  stamp: string | undefined;
}

/**
 * Returns true if list `a` is newer than `b`. Within one cluster epoch, revisions decide. Otherwise
 * timestamps decide, ignoring those in the future.
 */
function isNewer(a: SavedRoll, b: SavedRoll, wallMs: number): boolean {
  const isComparable = a.clusterEpoch !== '' && a.clusterEpoch === b.clusterEpoch;
  if (isComparable && a.revision !== b.revision) return a.revision > b.revision;
  return a.currentAt > b.currentAt && a.currentAt <= wallMs;
}

/** Age after which a temporary file is considered abandoned and deleted. */
const UNFINISHED_MS_MAX = 3_600_000;
const TOO_LARGE = `the file is larger than ${SAVED_ROLL_BYTES_MAX} bytes`;

/**
 * Stores cached instance lists as files in one directory. Writes are atomic: a reader sees the old
 * or the new file, even with concurrent writers or a power loss. Work is split across event-loop
 * iterations. Oversized files are rejected on both read and write, and file system errors are
 * propagated.
 */
export class RollFiles {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Reads and decodes a cache file. Returns undefined if it does not exist. */
  async read(subject: SavedSubject): Promise<DecodedRoll | undefined> {
    const path = this.path(subject);
    const found = await maybe(stat(path));
    if (found === undefined) return undefined;
    if (found.size > SAVED_ROLL_BYTES_MAX) return { refused: TOO_LARGE };
    const bytes = await maybe(readFile(path));
    if (bytes === undefined) return undefined;
    const decoding = decodeRoll(subject, bytes);
    for (let step = decoding.next(); ; step = decoding.next()) {
      if (step.done) return step.value;
      await nextTurn();
    }
  }

  /** Writes a cache file atomically. The data is durable when the promise resolves. */
  async write(subject: SavedSubject, roll: SavedRoll): Promise<void> {
    await makeDirectory(this.#folder, PRIVATE_FOLDER);
    await writeWhole(this.path(subject), PRIVATE_FILE, async (file) => {
      let bytes = 0;
      for (const piece of encodeRoll(subject, roll)) {
        bytes += piece.length;
        if (bytes > SAVED_ROLL_BYTES_MAX) throw new RangeError(TOO_LARGE);
        await file.writeFile(piece);
      }
    });
  }

  /**
   * Returns a fingerprint that changes whenever the file is rewritten, or an empty string if the
   * file does not exist.
   */
  async stamp(subject: SavedSubject): Promise<string> {
    const found = await maybe(stat(this.path(subject)));
    return found === undefined ? '' : `${found.ino} ${found.mtimeMs} ${found.size}`;
  }

  /**
   * Deletes temporary files left by crashed writers, and the oldest cache files if there are too
   * many.
   */
  async tidy(nowMs: number): Promise<void> {
    const names = await readdir(this.#folder);
    for (const name of names.filter((each) => UNFINISHED.test(each))) {
      const found = await maybe(stat(join(this.#folder, name)));
      if (found !== undefined && nowMs - found.mtimeMs > UNFINISHED_MS_MAX)
        await this.#remove(name);
    }
    const rolls = names.filter((each) => NAME.test(each));
    if (rolls.length > SAVED_ROLLS_MAX) await this.#removeOldest(rolls);
  }

  path(subject: SavedSubject): string {
    return join(this.#folder, fileName(subject));
  }

  async #removeOldest(names: readonly string[]): Promise<void> {
    const aged: { name: string; mtimeMs: number }[] = [];
    for (const name of names) {
      const found = await maybe(stat(join(this.#folder, name)));
      if (found !== undefined) aged.push({ name, mtimeMs: found.mtimeMs });
    }
    aged.sort((a, b) => a.mtimeMs - b.mtimeMs);
    const surplus = aged.slice(0, Math.max(0, aged.length - SAVED_ROLLS_MAX));
    for (const { name } of surplus) await this.#remove(name);
  }

  async #remove(name: string): Promise<void> {
    await rm(join(this.#folder, name), { force: true });
  }
}

async function maybe<T>(asked: Promise<T>): Promise<T | undefined> {
  try {
    return await asked;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

const READABLE_MAX = 60;
const DIGEST_CHARS = 16;
const NAME = /\.[0-9a-f]{16}\.roll$/;
/** Matches temporary files, which a crashed writer may leave behind. */
const UNFINISHED = /\.[0-9a-f]{16}\.roll\.unfinished-[0-9a-f-]+$/;

/**
 * Returns the cache file name: a readable prefix plus a hash. The hash makes it unique, because
 * file systems differ in allowed characters and case sensitivity.
 */
export function fileName({ service, filter }: SavedSubject): string {
  const readable = service.toLowerCase().replace(/[^a-z0-9-]+/g, '_');
  const whole = `${service}\n${filterText(filter)}`;
  const digest = createHash('sha256').update(whole).digest('hex').slice(0, DIGEST_CHARS);
  return `${readable.slice(0, READABLE_MAX)}.${digest}.roll`;
}

export type DecodedRoll =
  | { readonly roll: SavedRoll; readonly refused?: undefined }
  | { readonly roll?: undefined; readonly refused: string };

const VERSION = 1;
const HEADER = `rollcall saved roll ${VERSION}\n`;
const HEADER_BYTES_MAX = 64;
const TRAILER = /^sha256 ([0-9a-f]{64})\n$/;
const TRAILER_BYTES = 'sha256 \n'.length + 64;
/** Number of instances per chunk, which is about two milliseconds of work. */
const PIECE_INSTANCES = 100;
const PIECE_BYTES = 1024 * 1024;
const NEWLINE = 10;
const TAB = 9;

/**
 * Encodes a cache file: a format line, a metadata line, one line per instance, and a checksum of
 * all of them. Encoding and decoding work in chunks, so that a long list does not block the event
 * loop. Invariant: the decoder never throws, and rejects with a reason anything but a complete file
 * for the same service and filter.
 */
export function* encodeRoll(subject: SavedSubject, roll: SavedRoll): Generator<Buffer, undefined> {
  const hash = createHash('sha256');
  const first = Buffer.from(`${HEADER}${JSON.stringify(factsOf(subject, roll))}\n`);
  hash.update(first);
  yield first;
  for (let i = 0; i < roll.instances.length; i += PIECE_INSTANCES) {
    const lines = roll.instances.slice(i, i + PIECE_INSTANCES).map(encodeLine);
    const piece = Buffer.from(lines.join(''));
    hash.update(piece);
    yield piece;
  }
  yield Buffer.from(`sha256 ${hash.digest('hex')}\n`);
}

/** Decodes a cache file, yielding between chunks so that the caller can release the event loop. */
export function* decodeRoll(
  subject: SavedSubject,
  bytes: Buffer,
): Generator<undefined, DecodedRoll, undefined> {
  const strange = headerProblem(bytes);
  if (strange !== undefined) return { refused: strange };
  const body = bytes.subarray(0, Math.max(0, bytes.length - TRAILER_BYTES));
  const hash = createHash('sha256');
  for (let i = 0; i < body.length; i += PIECE_BYTES) {
    hash.update(body.subarray(i, i + PIECE_BYTES));
    yield;
  }
  const trailer = TRAILER.exec(bytes.toString('latin1', body.length));
  if (trailer?.[1] !== hash.digest('hex')) return { refused: 'the file is corrupt: checksum mismatch' };
  return yield* decodeBody(subject, body.subarray(HEADER.length));
}

function headerProblem(bytes: Buffer): string | undefined {
  const start = bytes.toString('latin1', 0, HEADER_BYTES_MAX);
  if (start.startsWith(HEADER)) return undefined;
  const version = /^rollcall saved roll ([1-9][0-9]{0,8})\n/.exec(start)?.[1];
  return version === undefined
    ? 'the file is not an instance list cache'
    : `the file has format version ${version}, which is newer than this client supports`;
}

function* decodeBody(subject: SavedSubject, body: Buffer): Generator<undefined, DecodedRoll> {
  const end = body.indexOf(NEWLINE);
  const facts = parseObject(body.subarray(0, Math.max(0, end)));
  if (facts === undefined) return { refused: 'the file header is missing' };
  const isIts = facts.service === subject.service && facts.filter === filterText(subject.filter);
  if (!isIts) return { refused: 'the file belongs to a different service or filter' };
  const instances = new Map<string, Instance>();
  for (let at = end + 1; at < body.length; ) {
    const next = body.indexOf(NEWLINE, at);
    const instance = decodeLine(subject.service, body.subarray(at, Math.max(at, next)));
    if (instance === undefined || instances.has(instance.id)) {
      return { refused: 'the file contains an invalid instance line' };
    }
    instances.set(instance.id, instance);
    at = next + 1;
    if (instances.size % PIECE_INSTANCES === 0) yield;
  }
  const roll = rollOf(facts, [...instances.values()]);
  return roll === undefined ? { refused: 'the file header is invalid' } : { roll };
}

function factsOf(subject: SavedSubject, roll: SavedRoll): JsonObject {
  const { clusterEpoch = '', revision, currentAt, settings, instances } = roll;
  const whole = { service: subject.service, filter: filterText(subject.filter) };
  const whose = { clusterId: clusterOf(clusterEpoch), history: clusterEpoch };
  return { ...whole, ...whose, revision, currentAt, instances: instances.length, settings };
}

function rollOf(facts: JsonObject, instances: readonly Instance[]): SavedRoll | undefined {
  const { revision, currentAt, instances: count } = facts;
  const clusterEpoch = textOf(facts.history);
  const settings = settingsOf(facts.settings);
  if (clusterEpoch === undefined || settings === undefined || count !== instances.length)
    return undefined;
  if (!isCount(revision) || !isCount(currentAt)) return undefined;
  return { clusterEpoch, revision, currentAt, settings, instances };
}

/** Parses settings with the codec for settings nodes, so that newly added fields are cached too. */
function settingsOf(value: unknown): api.ServiceSettingsView | undefined {
  const { version, revision } = (value ?? {}) as JsonObject;
  const settings = decodeSettings(Buffer.from(JSON.stringify(value ?? null)));
  if (settings === undefined || !isCount(version) || !isCount(revision)) return undefined;
  return { ...settings, version, revision };
}

/**
 * Encodes an instance as its node data, a tab, and its node metadata as JSON. Neither part contains
 * a tab.
 */
function encodeLine(instance: Instance): string {
  const { id, sequence, revision, createRevision, ordinal, incarnation } = instance;
  const { suspect, restored } = instance;
  const override = instance.override && encodeOverride(instance.override);
  const known = { id, sequence, revision, createRevision, ordinal, incarnation, override };
  const data = Buffer.from(encodeInstance(instance)).toString();
  return `${data}\t${JSON.stringify({ ...known, suspect, restored })}\n`;
}

/** The file format stores the actor under the key `who`. */
function encodeOverride({ action, actor, reason, until, revision }: Override): JsonObject {
  return { action, who: actor, reason, until, revision };
}

function decodeLine(service: string, line: Buffer): Instance | undefined {
  const tab = line.indexOf(TAB);
  const known = tab < 0 ? undefined : parseObject(line.subarray(tab + 1));
  const id = textOf(known?.id);
  if (known === undefined || id === undefined || nameProblem(id) !== undefined) return undefined;
  const { sequence, revision, createRevision, ordinal, incarnation } = known;
  if (!isCount(sequence) || !isCount(revision) || !isCount(createRevision)) return undefined;
  if (!isCount(ordinal) || !isCount(incarnation)) return undefined;
  const stat = {
    ...statFrom(undefined),
    sequence,
    ordinal,
    modifyRevision: asRevision(revision),
    createRevision: asRevision(createRevision),
    incarnation: asRevision(incarnation),
  };
  const override = overrideOf(known.override);
  const node = { path: instancePath(service, id), data: line.subarray(0, tab), stat };
  const instance = decodeInstance(override === undefined ? node : { ...node, override });
  if (instance === undefined || known.suspect !== true) return instance;
  return { ...instance, suspect: true, ...(known.restored === true && { restored: true }) };
}

function overrideOf(value: unknown): Override | undefined {
  const { action, who, reason, until, revision } = (value ?? {}) as JsonObject;
  if (action !== 'drain' && action !== 'deregister') return undefined;
  if (typeof who !== 'string' || typeof reason !== 'string') return undefined;
  if (!isCount(until) || !isCount(revision)) return undefined;
  return { action, actor: who, reason, until, revision: asRevision(revision) };
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** The last known instance list of a service, as stored in the disk cache. */
export interface SavedRoll extends api.InstanceList {
  readonly settings: api.ServiceSettingsView;
  /**
   * Time at which the list was last known to be current, in Unix milliseconds by the local clock.
   */
  readonly currentAt: number;
}

/** Identifies a cached list by service and filter. */
export interface SavedSubject {
  readonly service: string;
  readonly filter?: api.InstanceFilter | undefined;
}

export interface SavedRolls {
  open(asked: SavedSubject & { readonly take: () => SavedRoll | undefined }): SavedPlace;
}

/**
 * Handle for one view's entry in the disk cache. Its methods never throw, reject or block; errors
 * are logged.
 */
export interface SavedPlace {
  load(): Promise<SavedRoll | undefined>;
  /** Marks the list as changed. It is written within a few seconds. */
  note(): void;
  /** Captures the list for a final write, because the view is closing. */
  end(): void;
}
