/**
 * The tables of lock sessions and of the metadata of keys. Invariants: every lock session has a row
 * in the session table, and a key's row has no node only during its lock-delay.
 */
import { instancePath } from '../../../common/codec/instance.js';
import type { KeyRow, LockSessionRow } from '../../../common/codec/key-locks.js';
import { MultiMap } from '../../../common/lib/collections/multi-map.js';
import { NO_SESSION, type SessionId } from '../../../common/model/id-types.js';
import type { KeyMetadata, SessionCheck } from '../../../common/model/key-locks.js';
import { qualifyName } from '../../../common/model/namespace.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from '../dirty-tracking.js';

/** The session of an agent, or the path of an instance. */
type Dependency = SessionId | string;

export function getCheckedPath(root: string, { service, id }: SessionCheck): string {
  return instancePath(qualifyName(root, service), id);
}

function listDependencies({ root, checks, agentSession }: LockSessionRow): Dependency[] {
  const paths = checks.map((check) => getCheckedPath(root, check));
  return agentSession === NO_SESSION ? paths : [...paths, agentSession];
}

export class LockSessionTable {
  readonly #tracker: DirtyTracker;
  readonly #byId = new Map<SessionId, RetainedRow<LockSessionRow>>();
  /** The indexes omit sessions that have ended. */
  readonly #byUuid = new Map<string, LockSessionRow>();
  readonly #byDependency = new MultiMap<Dependency, LockSessionRow>();
  /** No session has been opened or has ended after this revision. It is not replicated. */
  changeRevision = 0;

  constructor(tracker: DirtyTracker) {
    this.#tracker = tracker;
  }

  get size(): number {
    return this.#byId.size;
  }

  records(): Iterable<RetainedRow<LockSessionRow>> {
    return this.#byId.values();
  }

  get(id: SessionId): LockSessionRow | undefined {
    return this.#byId.get(id)?.row;
  }

  /** Returns the sessions that have not ended, in the order in which they were opened. */
  listLive(): LockSessionRow[] {
    return [...this.#byUuid.values()];
  }

  findLive(root: string, uuid: string): LockSessionRow | undefined {
    return this.#byUuid.get(qualifyName(root, uuid));
  }

  listDependents(dependency: Dependency): LockSessionRow[] {
    return [...this.#byDependency.get(dependency)].sort((a, b) => a.id - b.id);
  }

  set(row: LockSessionRow): void {
    this.remove(row.id);
    this.#tracker.markCreated(this.load(row));
  }

  remove(id: SessionId): void {
    const record = this.#byId.get(id);
    if (record === undefined) return;
    const { row } = record;
    this.#tracker.markRemoved(record);
    this.#byId.delete(id);
    if (row.hasEnded) return;
    this.#byUuid.delete(qualifyName(row.root, row.uuid));
    for (const dependency of listDependencies(row)) this.#byDependency.delete(dependency, row);
  }

  load(row: LockSessionRow): TrackedRow {
    const record = new RetainedRow(`L${row.id}`, row);
    this.#byId.set(row.id, record);
    if (row.hasEnded) return record;
    this.#byUuid.set(qualifyName(row.root, row.uuid), row);
    for (const dependency of listDependencies(row)) this.#byDependency.add(dependency, row);
    return record;
  }
}

/** Called with 1 for a row that is stored, and with -1 for one that is removed. */
type RowListener = (row: KeyRow, delta: 1 | -1) => void;

/** Has a row for each key that has flags, or has been locked. */
export class KeyTable {
  readonly #tracker: DirtyTracker;
  readonly #sessions: LockSessionTable;
  readonly #byPath = new Map<string, RetainedRow<KeyRow>>();
  readonly #bySession = new MultiMap<SessionId, string>();
  readonly #onChange: RowListener;

  constructor(tracker: DirtyTracker, sessions: LockSessionTable, onChange: RowListener) {
    this.#tracker = tracker;
    this.#onChange = onChange;
    this.#sessions = sessions;
  }

  records(): Iterable<RetainedRow<KeyRow>> {
    return this.#byPath.values();
  }

  get(path: string): KeyRow | undefined {
    return this.#byPath.size === 0 ? undefined : this.#byPath.get(path)?.row;
  }

  getMetadata(path: string): KeyMetadata | undefined {
    const row = this.get(path);
    if (row === undefined) return undefined;
    const session = this.#sessions.get(row.session);
    const holder = session?.hasEnded === false ? session.uuid : '';
    return { flags: row.flags, lockIndex: row.lockIndex, holder };
  }

  /** Returns the paths of the session's keys, in unspecified order. */
  pathsOf(session: SessionId): ReadonlySet<string> {
    return this.#bySession.get(session);
  }

  /** Returns the row of the key once it is deleted, which retains only its lock-delay. */
  toBlankRow(path: string): KeyRow {
    const last = this.#sessions.get(this.get(path)?.session ?? NO_SESSION);
    return {
      table: 'key',
      path,
      flags: '0',
      lockIndex: 0,
      session: last?.hasEnded ? last.id : NO_SESSION,
    };
  }

  /** Stores a row, or removes it if it has only default values. Returns a function that undoes it. */
  set(row: KeyRow): () => void {
    const record = this.#byPath.get(row.path);
    const previous = record?.row ?? this.toBlankRow(row.path);
    if (record !== undefined) {
      this.#tracker.markRemoved(record);
      this.#onChange(record.row, -1);
    }
    this.#byPath.delete(row.path);
    this.#bySession.delete(previous.session, row.path);
    if (row.flags !== '0' || row.lockIndex > 0 || row.session !== NO_SESSION)
      this.#tracker.markCreated(this.load(row));
    return () => this.set(previous);
  }

  load(row: KeyRow): TrackedRow {
    const record = new RetainedRow(`K${row.path}`, row);
    this.#byPath.set(row.path, record);
    this.#onChange(row, 1);
    if (row.session !== NO_SESSION) this.#bySession.add(row.session, row.path);
    return record;
  }
}
