/**
 * Implements `Client.value`: a node's parsed data, cached in memory. Invariant: the last known
 * value is kept until a committed change replaces or deletes it, or a quorum read confirms that it
 * is absent. A lagging member or a lost connection never clears it. Data that fails to parse is
 * reported and leaves the value unchanged.
 */

import type { Time } from '../lib/environment.js';
import { RollcallError } from '../model/errors.js';
import type { TreeNode } from '../model/node.js';
import { pathProblem } from '../model/path.js';
import { kept } from './core/context.js';
import { underLimit } from './core/deadline.js';
import { LockedOut } from './core/log.js';
import { heard, reader, StateCell } from './core/observable.js';
import { aborted, closed } from './core/operation.js';
import { checkOptions, checkSignal, checkTimeout, checkWork } from './core/validate.js';
import type { TreeWatch } from './core/watch.js';
import { QuorumRead } from './discovery/quorum-read.js';
import type * as api from './types.js';

export interface ValueHost {
  readonly time: Time;
  readonly log: api.ClientLogger;
  watch(path: string, signal: AbortSignal | undefined): TreeWatch;
  /** Reads the node with a linearizable read. */
  read(path: string): Promise<TreeNode | undefined>;
  /** Creates the error for a wait that timed out. */
  readonly late: (what: string) => RollcallError;
}

const READY_MS_DEFAULT = 10_000;
const UTF8 = new TextDecoder();
const NOTHING = { value: undefined, revision: 0, error: undefined };

export class NodeValue<T> implements api.Value<T> {
  readonly path: string;
  readonly #host: ValueHost;
  readonly #parse: (text: string) => T;
  readonly #watch: TreeWatch;
  readonly #question: QuorumRead<TreeNode | undefined>;
  readonly #snapshots = new StateCell<api.ValueSnapshot<T>>({ ...NOTHING, state: 'PENDING' });
  #told: Omit<api.ValueSnapshot<T>, 'state'> = NOTHING;
  /**
   * The raw data that the current value or parse error came from, or undefined if the node does not
   * exist.
   */
  #data: Uint8Array | undefined;
  /** The cluster epoch that the revisions belong to. */
  #history: string | undefined;
  #isKnown = false;
  #isStale = false;
  /** True if a member's snapshot lacks the node and a quorum read has not yet confirmed that. */
  #isDoubted = false;
  #currentAtMs: number;
  #failure: RollcallError | undefined;
  readonly #lockedOut: LockedOut;

  constructor(host: ValueHost, path: string, options: api.ValueOptions<T>) {
    const wrong = typeof path === 'string' ? pathProblem(path) : 'path must be a string';
    if (wrong !== undefined) throw new RollcallError('INVALID_ARGUMENT', wrong);
    checkOptions('value', options);
    const { parse = (text) => text as T, signal } = options;
    checkWork('parse', parse);
    checkSignal(signal);
    this.path = path;
    this.#host = host;
    this.#parse = kept(parse);
    this.#currentAtMs = host.time.nowMs();
    this.#lockedOut = new LockedOut(host.log, { path });
    this.#question = new QuorumRead({
      time: host.time,
      read: () => host.read(path),
      answered: (node) => this.#onRead(node),
      isWanted: () => this.#isDoubted,
    });
    this.#watch = host.watch(path, signal);
    this.#watch.deliverTo({
      event: (event) => this.#onEvent(event),
      denied: (error) => {
        this.#lockedOut.heed(error);
        this.#show();
      },
      ended: (error) => this.#onEnd(error),
    });
  }

  get value(): T | undefined {
    return this.#snapshots.value.value;
  }

  get revision(): number {
    return this.#snapshots.value.revision;
  }

  get error(): RollcallError | undefined {
    return this.#snapshots.value.error;
  }

  get state(): api.DiscoveryState {
    if (this.#isCurrent) this.#watch.checkAge();
    return this.#snapshots.value.state;
  }

  get ageMs(): number {
    if (this.#isCurrent) this.#watch.checkAge();
    return this.#isCurrent ? 0 : Math.max(0, this.#host.time.nowMs() - this.#currentAtMs);
  }

  async ready(options: api.CallOptions = {}): Promise<this> {
    checkOptions('ready', options);
    const { timeoutMs = READY_MS_DEFAULT, signal } = options;
    checkTimeout(timeoutMs);
    checkSignal(signal);
    const limits = { time: this.#host.time, timeoutMs, signal };
    const isKnown = ({ state, error }: api.ValueSnapshot<T>): boolean =>
      state !== 'PENDING' || error !== undefined;
    const found = await underLimit(limits, (limit) => this.#snapshots.until(isKnown, limit));
    if (signal?.aborted === true) throw aborted(signal);
    if (found === undefined) throw this.#host.late(`timed out after ${timeoutMs} ms reading ${this.path}`);
    if (found.state === 'CLOSED') throw this.#failure ?? closed();
    if (found.value === undefined && found.error !== undefined) throw found.error;
    return this;
  }

  subscribe(listener: (snapshot: api.ValueSnapshot<T>) => void): Disposable {
    checkWork('listener', listener);
    const told = heard(listener);
    const show = (): void => told(this.#snapshots.value);
    if (this.state !== 'PENDING') show();
    return this.#snapshots.listen(show);
  }

  [Symbol.asyncIterator](): AsyncIterator<api.ValueSnapshot<T>, undefined> {
    return reader((over) => this.#read(over));
  }

  async close(): Promise<void> {
    await this.#watch.close();
    this.#onEnd(undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async *#read(over: AbortSignal): AsyncGenerator<api.ValueSnapshot<T>, void, undefined> {
    for await (const snapshot of this.#snapshots.values(over)) {
      if (snapshot.state === 'CLOSED') break;
      if (snapshot.state !== 'PENDING') yield snapshot;
    }
    if (this.#failure !== undefined) throw this.#failure;
  }

  get #isCurrent(): boolean {
    const { state } = this.#snapshots.value;
    return state === 'LIVE' || state === 'CONFIRMED_EMPTY';
  }

  #onEvent(event: api.WatchEvent): void {
    // Any event but `stale` proves that access is granted. `stale` only means that there is no
    // leader.
    if (event.type !== 'stale') this.#lockedOut.over();
    switch (event.type) {
      case 'snapshot':
        if (event.clusterEpoch !== this.#history) this.#startOver(event.clusterEpoch);
        this.#onSnapshot(event.nodes.find(({ path }) => path === this.path));
        return;
      case 'change': {
        const last = event.changes.findLast(({ path }) => path === this.path);
        if (last?.type === 'deleted') this.#takeNone(event.revision);
        else if (last !== undefined) this.#take(last.node);
        return;
      }
      case 'live':
        this.#isStale = false;
        this.#show();
        return;
      default:
        if (this.#isCurrent) this.#currentAtMs = this.#host.time.nowMs() - event.ageMs;
        this.#isStale = true;
        this.#show();
    }
  }

  /**
   * Resets state for a new cluster epoch, where the node may have the same data at a different
   * revision.
   */
  #startOver(history: string | undefined): void {
    this.#history = history;
    this.#data = undefined;
    this.#told = { ...this.#told, revision: 0 };
  }

  #onSnapshot(node: TreeNode | undefined): void {
    if (node !== undefined) return this.#take(node);
    this.#isDoubted = true;
    this.#show();
    this.#question.ask();
  }

  /**
   * Handles the confirming quorum read. If the node exists, the watch delivers it once it has
   * caught up.
   */
  #onRead(node: TreeNode | undefined): boolean {
    if (node === undefined && this.#isDoubted) this.#takeNone(this.#told.revision);
    return !this.#isDoubted;
  }

  #takeNone(revision: number): void {
    this.#data = undefined;
    this.#told = { ...NOTHING, revision };
    this.#know();
  }

  /** Applies a node's data. Unchanged data is not parsed again, so the value keeps its identity. */
  #take({ data, stat }: TreeNode): void {
    const isSame = this.#data !== undefined && Buffer.compare(data, this.#data) === 0;
    if (!isSame) this.#told = this.#parsed(data, stat.modifyRevision);
    this.#data = data;
    this.#know();
  }

  #parsed(data: Uint8Array, revision: number): Omit<api.ValueSnapshot<T>, 'state'> {
    try {
      return { value: this.#parse(UTF8.decode(data)), revision, error: undefined };
    } catch (cause) {
      const text = `failed to parse the data of ${this.path}: ${(cause as Error)?.message ?? cause}`;
      const error = new RollcallError('INVALID_ARGUMENT', text, { cause });
      this.#host.log.warn({ path: this.path, error }, 'failed to parse the new value; keeping the previous one');
      return { ...this.#told, error };
    }
  }

  #know(): void {
    this.#isKnown = true;
    this.#isDoubted = false;
    this.#show();
  }

  #show(): void {
    const state = this.#judge();
    const { value, revision, error, state: before } = this.#snapshots.value;
    const told = { ...this.#told, error: this.#lockedOut.problem ?? this.#told.error };
    const isSame = Object.is(value, told.value) && error === told.error;
    if (!isSame || revision !== told.revision || state !== before)
      this.#snapshots.set({ ...told, state });
    if (this.#isCurrent) this.#currentAtMs = this.#host.time.nowMs();
  }

  #judge(): api.DiscoveryState {
    if (!this.#isKnown) return 'PENDING';
    if (this.#isStale || this.#isDoubted) return 'STALE';
    return this.#data === undefined ? 'CONFIRMED_EMPTY' : 'LIVE';
  }

  #onEnd(error: RollcallError | undefined): void {
    if (this.#snapshots.value.state === 'CLOSED') return;
    this.#failure = error;
    if (error !== undefined) this.#host.log.error({ path: this.path, error }, 'value watch failed');
    this.#question.stop();
    this.#snapshots.close({ ...this.#told, state: 'CLOSED' });
  }
}
