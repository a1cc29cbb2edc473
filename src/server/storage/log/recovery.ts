/**
 * Crash recovery of the write-ahead log: reads the segments, truncates a torn tail, and opens the
 * last segment for writing. Corruption is never truncated. It puts the member in quarantine, with
 * the segment files moved aside and an empty log.
 */

import type { Disk, Random } from '../../../common/lib/environment.js';
import { RollcallError } from '../../../common/model/errors.js';
import {
  asIndex,
  asMemberId,
  asTerm,
  type Index,
  NO_INDEX,
  NO_TERM,
} from '../../../common/model/id-types.js';
import type { Configuration, HardState, LogBatch } from '../../../common/model/raft-log.js';
import {
  getCountField,
  getStringField,
  readStoredJson,
  removeStoredJson,
  withFile,
  writeStoredJson,
} from '../checksummed-json-file.js';
import {
  createSegment,
  type LogOwner,
  parseSegmentName,
  SegmentWriter,
  segmentName,
} from './segment.js';
import { type ScanResult, salvageHardState, scanSegment } from './segment-scan.js';
import {
  LOG_FORMAT_VERSION,
  type LogExtent,
  type LogPosition,
  LogReplay,
  type Operation,
} from './wal-operations.js';

/**
 * Marker file that records that a log exists. Without it, lost segments would look like a first
 * start.
 */
const MARKER_FILE = 'log.json';

interface RecoveryOptions {
  readonly owner: LogOwner;
  readonly initialConfiguration: Configuration;
  readonly random: Random;
  readonly allocateBytes: number;
}

export interface RecoveredLog {
  readonly extent: LogExtent;
  readonly runs: LogBatch[];
  readonly hardState: HardState;
  readonly closed: ClosedSegment[];
  readonly current: SegmentWriter;
  readonly quarantine: Quarantine | undefined;
  readonly cutBytes: number;
  readonly damagedLastIndex?: Index | undefined;
}

export async function recoverLog(disk: Disk, options: RecoveryOptions): Promise<RecoveredLog> {
  const existingSegments = await listSegments(disk);
  const quarantine = await readQuarantine(disk, (existingSegments.at(-1) ?? 0) + 1);
  if (quarantine !== undefined) await moveDamagedSegments(disk, quarantine.firstSegment);
  const segmentNumbers = existingSegments.filter(
    (number) => number >= (quarantine?.firstSegment ?? 0),
  );
  const wasCreated = await checkMarker(disk);
  const loadResult = await loadSegments(disk, segmentNumbers, {
    owner: options.owner,
    mayBeFresh: quarantine !== undefined || !wasCreated,
  });
  if ('damage' in loadResult) return enterQuarantine(disk, options, { ...loadResult, quarantine });
  if (loadResult.segments.length === 0) return createEmptyLog(disk, options, quarantine);
  return continueLog(disk, options, { loaded: loadResult, numbers: segmentNumbers, quarantine });
}

async function listSegments(disk: Disk): Promise<number[]> {
  const segmentNumbers = (await disk.list()).map(parseSegmentName);
  return segmentNumbers.filter((number) => number !== undefined).sort((a, b) => a - b);
}

async function checkMarker(disk: Disk): Promise<boolean> {
  const storedJson = await readStoredJson(disk, MARKER_FILE);
  if (storedJson.type !== 'value') return storedJson.type === 'damaged';
  const formatVersion = getCountField(storedJson.value, 'formatVersion');
  // A marker without a version is damaged too, such as by a misdirected write.
  if (formatVersion !== undefined && formatVersion !== LOG_FORMAT_VERSION) {
    throw new RollcallError(
      'NEWER_VERSION',
      `the log has format version ${formatVersion}, but this build reads only version ${LOG_FORMAT_VERSION}`,
    );
  }
  return true;
}

async function continueLog(
  disk: Disk,
  options: RecoveryOptions,
  scanResult: {
    readonly loaded: LoadedLog;
    readonly numbers: readonly number[];
    readonly quarantine: Quarantine | undefined;
  },
): Promise<RecoveredLog> {
  const { segments, replay } = scanResult.loaded;
  const lastSegment = segments.at(-1)!;
  await removeUnfinishedSegment(disk, lastSegment.scan.tail.number + 1);
  const segmentWriter = await openTail(disk, lastSegment, options.allocateBytes);
  await sealPreviousSegment(disk, segments.at(-2), options.allocateBytes);
  await writeMarker(disk);
  const obsoleteSegments = scanResult.numbers
    .filter((number) => number < segments[0]!.closed.number)
    .map((number) => ({ number, bytes: 0, lastIndex: NO_INDEX }));
  return {
    extent: replay!.extent,
    runs: replay!.takeRuns(),
    hardState: lastSegment.scan.hardState!,
    closed: [...obsoleteSegments, ...segments.slice(0, -1).map((segment) => segment.closed)],
    current: segmentWriter,
    quarantine: scanResult.quarantine,
    cutBytes: lastSegment.scan.verdict.type === 'torn' ? lastSegment.scan.verdict.cutBytes : 0,
  };
}

async function removeUnfinishedSegment(disk: Disk, number: number): Promise<void> {
  if (!(await disk.exists(segmentName(number)))) return;
  await disk.remove(segmentName(number));
  await disk.syncDirectory();
}

/**
 * Writes the end-of-segment record (seal) to the previous log segment, if a crash during rotation
 * left it without one. The seal says that a newer segment exists, so losing that segment and its
 * votes is detected. Call this only once the newest segment has been synced to disk.
 */
async function sealPreviousSegment(
  disk: Disk,
  previousSegment: LoadedSegment | undefined,
  allocateBytes: number,
): Promise<void> {
  if (previousSegment === undefined || previousSegment.scan.sealed) return;
  const { tail, hardState } = previousSegment.scan;
  const file = await disk.open(segmentName(tail.number), 'existing');
  const writer = new SegmentWriter(file, tail, allocateBytes);
  await writer.seal(hardState!);
  await writer.close();
}

/**
 * Opens the last segment for appending and rewrites its last frame. That frame is the only one not
 * known to be durable: an earlier failed fsync can leave pages that look clean but never reached
 * the disk. The directory is synced too, because the file name may not be durable either.
 */
async function openTail(
  disk: Disk,
  lastSegment: LoadedSegment,
  allocateBytes: number,
): Promise<SegmentWriter> {
  const { tail, lastFrame, verdict } = lastSegment.scan;
  const file = await disk.open(segmentName(tail.number), 'existing');
  if (verdict.type === 'torn') await file.truncate(tail.end);
  const fileBytes = verdict.type === 'torn' ? tail.end : tail.fileBytes;
  const { offset, bytes } = lastFrame;
  await file.write(offset, [lastSegment.bytes.subarray(offset, offset + bytes)]);
  await disk.syncDirectory();
  return new SegmentWriter(file, { ...tail, fileBytes }, allocateBytes);
}

async function createEmptyLog(
  disk: Disk,
  options: RecoveryOptions,
  quarantine: Quarantine | undefined,
): Promise<RecoveredLog> {
  const position: LogPosition = {
    lastIndex: NO_INDEX,
    lastTerm: NO_TERM,
    base: { index: NO_INDEX, term: NO_TERM, configuration: options.initialConfiguration },
    checkpoint: undefined,
  };
  const hardState = quarantine?.hardState ?? NO_HARD_STATE;
  const number = quarantine?.firstSegment ?? 1;
  const seed = options.random.below(2 ** 32);
  const segmentInit = { owner: options.owner, number, seed, position, previous: 0, hardState };
  const segmentWriter = await createSegment(disk, segmentInit, options.allocateBytes);
  await writeMarker(disk);
  const { extent } = new LogReplay(position);
  return {
    extent,
    runs: [],
    hardState,
    closed: [],
    current: segmentWriter,
    quarantine,
    cutBytes: 0,
  };
}

async function writeMarker(disk: Disk): Promise<void> {
  const storedJson = await readStoredJson(disk, MARKER_FILE);
  if (storedJson.type === 'value') return;
  await writeStoredJson(disk, MARKER_FILE, { formatVersion: LOG_FORMAT_VERSION });
}

/**
 * Quarantines a corrupt log. Persists the quarantine record, moves the segments aside and creates a
 * new log, in that order. Each step is safe to repeat after a crash.
 */
async function enterQuarantine(
  disk: Disk,
  options: RecoveryOptions,
  corruption: LogCorruption & { readonly quarantine: Quarantine | undefined },
): Promise<RecoveredLog> {
  const salvagedState = await salvageNewestHardState(disk, corruption.numbers);
  const previousQuarantine = corruption.quarantine;
  const quarantine = {
    reason: corruption.damage,
    hardState: salvagedState?.hardState ?? previousQuarantine?.hardState ?? NO_HARD_STATE,
    hardStateIntact:
      (salvagedState?.intact ?? false) && (previousQuarantine?.hardStateIntact ?? true),
    firstSegment: (corruption.numbers.at(-1) ?? 0) + 1,
    startsOver: previousQuarantine?.startsOver ?? false,
  };
  await writeQuarantine(disk, quarantine);
  await moveDamagedSegments(disk, quarantine.firstSegment);
  const emptyLog = await createEmptyLog(disk, options, quarantine);
  return { ...emptyLog, damagedLastIndex: corruption.lastIndex };
}

async function salvageNewestHardState(
  disk: Disk,
  segmentNumbers: readonly number[],
): Promise<ReturnType<typeof salvageHardState>> {
  let isNewest = true;
  for (const number of [...segmentNumbers].reverse()) {
    const salvagedState = salvageHardState(await readSegment(disk, number));
    if (salvagedState !== undefined)
      return { ...salvagedState, intact: salvagedState.intact && isNewest };
    isNewest = false;
  }
  return undefined;
}

export interface ClosedSegment {
  readonly number: number;
  readonly bytes: number;
  /**
   * Last log index at the end of this segment. The segment file can be deleted once the log has
   * been compacted up to this index.
   */
  readonly lastIndex: Index;
}

interface LoadedSegment {
  readonly scan: ScanResult;
  readonly bytes: Uint8Array;
  readonly closed: ClosedSegment;
}

interface LoadedLog {
  readonly replay: LogReplay | undefined;
  readonly segments: LoadedSegment[];
}

interface LogCorruption {
  readonly damage: string;
  /** The last index, if the log could be read to its end. */
  readonly lastIndex?: Index | undefined;
  readonly numbers: readonly number[];
}

/**
 * Loads and replays the newest contiguous segments. Older segments before a gap are ignored as
 * leftovers of an interrupted deletion, provided that the newer ones contain the complete log.
 */
async function loadSegments(
  disk: Disk,
  segmentNumbers: readonly number[],
  options: { readonly owner: LogOwner; readonly mayBeFresh: boolean },
): Promise<LoadedLog | LogCorruption> {
  const loader = new SegmentLoader(options.mayBeFresh);
  for (const number of findNewestContiguousSegments(segmentNumbers)) {
    const bytes = await readSegment(disk, number);
    loader.add(bytes, scanSegment(bytes, { owner: options.owner, number }));
    if (loader.error !== undefined) {
      return { damage: `log segment ${number}: ${loader.error}`, numbers: segmentNumbers };
    }
  }
  const error = loader.finish();
  const lastIndex = loader.replay?.extent.position.lastIndex;
  return error === undefined ? loader : { damage: error, lastIndex, numbers: segmentNumbers };
}

function findNewestContiguousSegments(segmentNumbers: readonly number[]): readonly number[] {
  let start = segmentNumbers.length - 1;
  while (start > 0 && segmentNumbers[start - 1] === segmentNumbers[start]! - 1) start--;
  return segmentNumbers.slice(Math.max(0, start));
}

/**
 * Reads a whole segment file. Throws on a short read, which would otherwise be mistaken for a torn
 * write.
 */
async function readSegment(disk: Disk, number: number): Promise<Uint8Array> {
  const name = segmentName(number);
  return withFile(await disk.open(name, 'existing'), async (file) => {
    const size = await file.size();
    const bytes = await file.read(0, size);
    if (bytes.length === size) return bytes;
    throw new Error(`${name}: read ${bytes.length} of ${size} bytes`);
  });
}

/**
 * Replays log segments in order and checks that the log is complete: it decides which segments
 * belong to the log, and verifies that each continues the previous one and that none is missing.
 */
class SegmentLoader implements LoadedLog {
  readonly segments: LoadedSegment[] = [];
  replay: LogReplay | undefined;
  error: string | undefined;
  readonly #mayBeFresh: boolean;
  #unfinished = false;

  constructor(mayBeFresh: boolean) {
    this.#mayBeFresh = mayBeFresh;
  }

  add(bytes: Uint8Array, scan: ScanResult): void {
    this.error = this.#check(scan);
    if (this.error !== undefined || this.#unfinished) return;
    for (const operation of scan.operations) this.error ??= this.#apply(operation);
    const { lastIndex } = this.replay!.extent.position;
    const closedSegment = { number: scan.tail.number, bytes: scan.tail.end, lastIndex };
    this.segments.push({ scan, bytes, closed: closedSegment });
  }

  finish(): string | undefined {
    const lastScan = this.segments.at(-1)?.scan;
    if (lastScan === undefined)
      return this.#mayBeFresh ? undefined : 'all log segments are missing';
    if (lastScan.sealed) return `the log segment after ${lastScan.tail.number} is missing`;
    if (!this.replay!.extent.isComplete) return 'entries after the log base are missing';
    return undefined;
  }

  #check(scan: ScanResult): string | undefined {
    if (this.#unfinished) return 'the previous segment was never fully created';
    const previousScan = this.segments.at(-1)?.scan;
    if (previousScan?.verdict.type === 'torn') return 'the previous segment ends with a torn write';
    if (scan.verdict.type === 'damaged') return scan.verdict.reason;
    if (scan.preamble === undefined) return this.#checkUnfinished(previousScan);
    if (previousScan !== undefined && scan.previous !== previousScan.tail.previous) {
      return 'checksum chain does not continue the previous segment';
    }
    return undefined;
  }

  /**
   * Returns an error unless a segment's missing first record (preamble) is explained by a crash
   * while the segment was being created. In that case the previous segment has no end-of-segment
   * record (seal) either.
   */
  #checkUnfinished(previousScan: ScanResult | undefined): string | undefined {
    const isPlausibleCrash = previousScan === undefined ? this.#mayBeFresh : !previousScan.sealed;
    if (!isPlausibleCrash) return 'the preamble is missing';
    this.#unfinished = true;
    return undefined;
  }

  #apply(operation: Operation): string | undefined {
    if (this.replay === undefined && operation.type === 'preamble') {
      this.replay = new LogReplay(operation.preamble.position);
      return undefined;
    }
    return this.replay?.apply(operation);
  }
}

const QUARANTINE_FILE = 'quarantine.json';
const DAMAGED_PREFIX = 'damaged-';

/**
 * Persistent record that a member is in quarantine (it neither votes nor serves) because its log or
 * state is corrupt. The record survives restarts and keeps the salvaged Raft term and vote. The
 * corrupt log segments are renamed and kept for diagnosis until the next quarantine. Only
 * `liftQuarantine` ends a quarantine, once the lost data has been refetched.
 */
interface Quarantine {
  readonly reason: string;
  readonly hardState: HardState;
  /**
   * False if a vote may have been lost. The member must then never vote again under its current ID.
   */
  readonly hardStateIntact: boolean;
  /** Number of the first valid segment. Segments with lower numbers are moved aside. */
  readonly firstSegment: number;
  /**
   * True if the checkpoint is corrupt as well as the log. The next time the storage is opened, it
   * renames the checkpoint directory for diagnosis, starts with an empty one, and clears this flag.
   */
  readonly startsOver: boolean;
}

const NO_HARD_STATE: HardState = {
  term: NO_TERM,
  votedFor: undefined,
  commitIndex: NO_INDEX,
};

/**
 * Reads the quarantine record. An unreadable record still means quarantine, with no salvaged hard
 * state and all existing segments treated as corrupt.
 */
export async function readQuarantine(
  disk: Disk,
  nextSegment: number,
): Promise<Quarantine | undefined> {
  const storedJson = await readStoredJson(disk, QUARANTINE_FILE);
  if (storedJson.type === 'missing') return undefined;
  const quarantine = storedJson.type === 'value' ? parseQuarantine(storedJson.value) : undefined;
  if (quarantine !== undefined) return quarantine;
  const fallback = {
    reason: 'the quarantine record is damaged',
    hardState: NO_HARD_STATE,
    hardStateIntact: false,
    firstSegment: nextSegment,
    startsOver: false,
  };
  await writeQuarantine(disk, fallback);
  return fallback;
}

function parseQuarantine(value: unknown): Quarantine | undefined {
  const reason = getStringField(value, 'reason');
  const term = getCountField(value, 'term');
  const votedFor = getStringField(value, 'votedFor');
  const commitIndex = getCountField(value, 'commitIndex');
  const intact = getCountField(value, 'hardStateIntact');
  const firstSegment = getCountField(value, 'firstSegment');
  if (reason === undefined || term === undefined || commitIndex === undefined) return undefined;
  if (intact === undefined || firstSegment === undefined) return undefined;
  const hardState = {
    term: asTerm(term),
    votedFor: votedFor === undefined ? undefined : asMemberId(votedFor),
    commitIndex: asIndex(commitIndex),
  };
  const startsOver = getCountField(value, 'startsOver') === 1;
  return { reason, hardState, hardStateIntact: intact === 1, firstSegment, startsOver };
}

/**
 * Persists the quarantine record. The first write of a new quarantine deletes the segments that an
 * earlier quarantine moved aside.
 */
export async function writeQuarantine(disk: Disk, quarantine: Quarantine): Promise<void> {
  if (!(await disk.exists(QUARANTINE_FILE))) await deleteDamagedSegments(disk);
  const { reason, hardState, firstSegment } = quarantine;
  const hardStateIntact = quarantine.hardStateIntact ? 1 : 0;
  const startsOver = quarantine.startsOver ? 1 : 0;
  const record = { reason, ...hardState, hardStateIntact, firstSegment, startsOver };
  await writeStoredJson(disk, QUARANTINE_FILE, record);
}

export function removeQuarantine(disk: Disk): Promise<void> {
  return removeStoredJson(disk, QUARANTINE_FILE);
}

/**
 * Renames all segments below `firstSegment` with the `damaged-` prefix. Safe to repeat after a
 * crash.
 */
async function moveDamagedSegments(disk: Disk, firstSegment: number): Promise<void> {
  let hasRenamed = false;
  for (const name of await disk.list()) {
    const number = parseSegmentName(name);
    if (number === undefined || number >= firstSegment) continue;
    await disk.rename(name, `${DAMAGED_PREFIX}${name}`);
    hasRenamed = true;
  }
  if (hasRenamed) await disk.syncDirectory();
}

async function deleteDamagedSegments(disk: Disk): Promise<void> {
  for (const name of await disk.list()) {
    if (!name.startsWith(DAMAGED_PREFIX)) continue;
    if (parseSegmentName(name.slice(DAMAGED_PREFIX.length)) !== undefined) await disk.remove(name);
  }
}
