/**
 * Implements `Client.value`: a node's parsed data, cached in memory. Invariant: the last known
 * value is kept until a committed change replaces or deletes it, or a quorum read confirms that it
 * is absent. A lagging member or a lost connection never clears it. Data that fails to parse is
 * reported and leaves the value unchanged.
 */

import { bindAsyncContext } from '../common/lib/async/async-context.js';
import type { Time } from '../common/lib/environment.js';
import { invalidArgument, RollcallError } from '../common/model/errors.js';
import type { TreeNode } from '../common/model/node.js';
import { validatePath } from '../common/model/path.js';
import { withDeadline } from './core/deadline.js';
import { abortedError, clientClosedError } from './core/errors.js';
import { AuthErrorTracker } from './core/log.js';
import { createAbortableIterator, ObservableValue, wrapListener } from './core/observable.js';
import {
  checkFunction,
  checkOptions,
  checkSignal,
  checkTimeout,
} from './core/validate-arguments.js';
import type { TreeWatch } from './core/watch.js';
import { QuorumRead } from './discovery/quorum-read.js';
import type * as api from './types.js';

export interface NodeValueDeps {
  readonly time: Time;
  readonly log: api.ClientLogger;
  watch(path: string, signal: AbortSignal | undefined): TreeWatch;
  /** Reads the node with a linearizable read. */
  read(path: string): Promise<TreeNode | undefined>;
  /** Returns whether large data is arriving, which may include the value. */
  isLoading(): boolean;
  /** Creates the error for a wait that timed out. */
  readonly createTimeoutError: (description: string) => RollcallError;
}

const READY_TIMEOUT_MS_DEFAULT = 10_000;
const UTF8 = new TextDecoder();
const EMPTY_SNAPSHOT = { value: undefined, revision: 0, error: undefined };

export class NodeValue<T> implements api.Value<T> {
  readonly path: string;
  readonly #deps: NodeValueDeps;
  readonly #parse: (text: string) => T;
  readonly #watch: TreeWatch;
  readonly #absenceCheck: QuorumRead<TreeNode | undefined>;
  readonly #snapshots = new ObservableValue<api.ValueSnapshot<T>>({
    ...EMPTY_SNAPSHOT,
    state: 'PENDING',
  });
  #latest: Omit<api.ValueSnapshot<T>, 'state'> = EMPTY_SNAPSHOT;
  /**
   * The raw data that the current value or parse error came from, or undefined if the node does not
   * exist.
   */
  #data: Uint8Array | undefined;
  /** The cluster epoch that the revisions belong to. */
  #clusterEpoch: string | undefined;
  #isLoaded = false;
  #isStale = false;
  /** True if a member's snapshot lacks the node and a quorum read has not yet confirmed that. */
  #isAbsenceUnconfirmed = false;
  #currentAtMs: number;
  #failure: RollcallError | undefined;
  readonly #authErrors: AuthErrorTracker;

  constructor(deps: NodeValueDeps, path: string, options: api.ValueOptions<T>) {
    const pathError = typeof path === 'string' ? validatePath(path) : 'path must be a string';
    if (pathError !== undefined) throw invalidArgument(pathError);
    checkOptions('value', options);
    const { parse = (text) => text as T, signal } = options;
    checkFunction('parse', parse);
    checkSignal(signal);
    this.path = path;
    this.#deps = deps;
    this.#parse = bindAsyncContext(parse);
    this.#currentAtMs = deps.time.nowMs();
    this.#authErrors = new AuthErrorTracker(deps.log, { path });
    this.#absenceCheck = new QuorumRead({
      time: deps.time,
      read: () => deps.read(path),
      onResult: (node) => this.#onRead(node),
      isNeeded: () => this.#isAbsenceUnconfirmed && !this.#isStale,
    });
    this.#watch = deps.watch(path, signal);
    this.#watch.deliverTo({
      onEvent: (event) => this.#onEvent(event),
      onDenied: (error) => {
        this.#authErrors.recordIfAuthError(error);
        this.#publish();
      },
      onEnd: (error) => this.#onEnd(error),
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
    if (this.#isCurrent) this.#watch.checkStaleness();
    return this.#snapshots.value.state;
  }

  get ageMs(): number {
    if (this.#isCurrent) this.#watch.checkStaleness();
    return this.#isCurrent ? 0 : Math.max(0, this.#deps.time.nowMs() - this.#currentAtMs);
  }

  async ready(options: api.CallOptions = {}): Promise<this> {
    checkOptions('ready', options);
    const { timeoutMs = READY_TIMEOUT_MS_DEFAULT, signal } = options;
    checkTimeout(timeoutMs);
    checkSignal(signal);
    const isProgressing = (): boolean => options.timeoutMs === undefined && this.#deps.isLoading();
    const deadlineOptions = { time: this.#deps.time, timeoutMs, isProgressing, signal };
    const isLoaded = ({ state, error }: api.ValueSnapshot<T>): boolean =>
      state !== 'PENDING' || error !== undefined;
    const snapshot = await withDeadline(deadlineOptions, (deadline) =>
      this.#snapshots.waitFor(isLoaded, deadline),
    );
    if (signal?.aborted === true) throw abortedError(signal);
    if (snapshot === undefined)
      throw this.#deps.createTimeoutError(`timed out after ${timeoutMs} ms reading ${this.path}`);
    if (snapshot.state === 'CLOSED') throw this.#failure ?? clientClosedError();
    if (snapshot.value === undefined && snapshot.error !== undefined) throw snapshot.error;
    return this;
  }

  subscribe(listener: (snapshot: api.ValueSnapshot<T>) => void): Disposable {
    checkFunction('listener', listener);
    const wrappedListener = wrapListener(listener);
    const emitCurrent = (): void => wrappedListener(this.#snapshots.value);
    if (this.state !== 'PENDING') emitCurrent();
    return this.#snapshots.listen(emitCurrent);
  }

  [Symbol.asyncIterator](): AsyncIterator<api.ValueSnapshot<T>, undefined> {
    return createAbortableIterator((abortSignal) => this.#read(abortSignal));
  }

  async close(): Promise<void> {
    await this.#watch.close();
    this.#onEnd(undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async *#read(abortSignal: AbortSignal): AsyncGenerator<api.ValueSnapshot<T>, void, undefined> {
    for await (const snapshot of this.#snapshots.values(abortSignal)) {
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
    if (event.type !== 'stale') this.#authErrors.clear();
    switch (event.type) {
      case 'snapshot':
        if (event.clusterEpoch !== this.#clusterEpoch) this.#resetForNewEpoch(event.clusterEpoch);
        this.#onSnapshot(event.nodes.find(({ path }) => path === this.path));
        return;
      case 'change': {
        const lastChange = event.changes.findLast(({ path }) => path === this.path);
        if (lastChange?.type === 'deleted') this.#applyDeletion(event.revision);
        else if (lastChange !== undefined) this.#applyNode(lastChange.node);
        return;
      }
      case 'live':
        this.#isStale = false;
        this.#publish();
        if (this.#isAbsenceUnconfirmed) this.#absenceCheck.start();
        return;
      default:
        if (this.#isCurrent) this.#currentAtMs = this.#deps.time.nowMs() - event.ageMs;
        this.#isStale = true;
        this.#publish();
    }
  }

  /**
   * Resets state for a new cluster epoch, where the node may have the same data at a different
   * revision.
   */
  #resetForNewEpoch(epoch: string | undefined): void {
    this.#clusterEpoch = epoch;
    this.#data = undefined;
    this.#latest = { ...this.#latest, revision: 0 };
  }

  #onSnapshot(node: TreeNode | undefined): void {
    if (node !== undefined) return this.#applyNode(node);
    this.#isAbsenceUnconfirmed = true;
    this.#publish();
    this.#absenceCheck.start();
  }

  /**
   * Handles the quorum read that checks whether the node is really absent. If the node exists, the
   * watch delivers it once its member has caught up.
   */
  #onRead(node: TreeNode | undefined): boolean {
    if (node === undefined && this.#isAbsenceUnconfirmed)
      this.#applyDeletion(this.#latest.revision);
    return !this.#isAbsenceUnconfirmed;
  }

  #applyDeletion(revision: number): void {
    this.#data = undefined;
    this.#latest = { ...EMPTY_SNAPSHOT, revision };
    this.#markLoaded();
  }

  /** Applies a node's data. Unchanged data is not parsed again, so the value keeps its identity. */
  #applyNode({ data, stat }: TreeNode): void {
    const isUnchanged = this.#data !== undefined && Buffer.compare(data, this.#data) === 0;
    if (!isUnchanged) this.#latest = this.#parseData(data, stat.modifyRevision);
    this.#data = data;
    this.#markLoaded();
  }

  #parseData(data: Uint8Array, revision: number): Omit<api.ValueSnapshot<T>, 'state'> {
    try {
      return { value: this.#parse(UTF8.decode(data)), revision, error: undefined };
    } catch (cause) {
      const text = `failed to parse the data of ${this.path}: ${(cause as Error)?.message ?? cause}`;
      const error = new RollcallError('INVALID_ARGUMENT', text, { cause });
      this.#deps.log.warn(
        { path: this.path, error },
        'failed to parse the new value; keeping the previous one',
      );
      return { ...this.#latest, error };
    }
  }

  #markLoaded(): void {
    this.#isLoaded = true;
    this.#isAbsenceUnconfirmed = false;
    this.#publish();
  }

  #publish(): void {
    const state = this.#computeState();
    const { value, revision, error, state: previousState } = this.#snapshots.value;
    const currentSnapshot = {
      ...this.#latest,
      error: this.#authErrors.lastError ?? this.#latest.error,
    };
    const isUnchanged = Object.is(value, currentSnapshot.value) && error === currentSnapshot.error;
    if (!isUnchanged || revision !== currentSnapshot.revision || state !== previousState)
      this.#snapshots.set({ ...currentSnapshot, state });
    if (this.#isCurrent) this.#currentAtMs = this.#deps.time.nowMs();
  }

  #computeState(): api.DiscoveryState {
    if (!this.#isLoaded) return 'PENDING';
    if (this.#isStale || this.#isAbsenceUnconfirmed) return 'STALE';
    return this.#data === undefined ? 'CONFIRMED_EMPTY' : 'LIVE';
  }

  #onEnd(error: RollcallError | undefined): void {
    if (this.#snapshots.value.state === 'CLOSED') return;
    this.#failure = error;
    if (error !== undefined) this.#deps.log.error({ path: this.path, error }, 'value watch failed');
    this.#absenceCheck.stop();
    this.#snapshots.close({ ...this.#latest, state: 'CLOSED' });
  }
}
