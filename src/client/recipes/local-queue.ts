/**
 * The nodes that one session has in one wait queue. Only the first of its waiters reads and watches
 * the queue, because those behind it cannot be granted earlier.
 */

import type { Time } from '../../common/lib/environment.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import { lastPathSegment } from '../../common/model/path.js';
import { onAbort } from '../core/deadline.js';
import type { Bytes, Session } from '../types.js';
import { Blockers, type QueueConfig } from './blockers.js';
import { createContainers, QueueNode, removeNode, retryCleanup } from './queue-node.js';
import { MAX_TIMEOUT, scanQueue } from './wait-queue.js';

export interface TurnOptions {
  readonly isTryLock: boolean;
  /** Called when the waiter has read the queue, and has to wait. */
  readonly onBlocked: () => void;
}

interface Waiter extends TurnOptions {
  readonly node: QueueNode;
  /** Removes the waiter, and grants it the lock unless there is an error. */
  readonly settle: (error?: unknown) => void;
}

/**
 * Maximum attempts to create a queue node. An empty parent container can be reaped while a client
 * is joining.
 */
const JOIN_ATTEMPTS_MAX = 5;
const CREATE_OPTIONS = { ...MAX_TIMEOUT, sequential: true } as const;

const queuesBySession = new WeakMap<Session, Map<string, LocalQueue>>();

/** Returns the session's part of a queue. The caller must call `join` at once. */
export function getLocalQueue(session: Session, config: QueueConfig, time: Time): LocalQueue {
  const queues = queuesBySession.get(session) ?? new Map<string, LocalQueue>();
  const key = `${config.path}/${config.prefix}`;
  const queue =
    queues.get(key) ?? new LocalQueue(session, config, time, () => void queues.delete(key));
  queuesBySession.set(session, queues.set(key, queue));
  return queue;
}

class LocalQueue {
  readonly #session: Session;
  readonly #config: QueueConfig;
  readonly #time: Time;
  readonly #onUnused: () => void;
  readonly #blockers: Blockers;
  /** The nodes that have not left yet, by creation revision. */
  readonly #nodes = new Map<number, QueueNode>();
  /** The waiters in creation order. */
  readonly #waiters: Waiter[] = [];
  readonly #pendingCreates = new Set<Promise<QueueNode>>();
  #pendingParents: Promise<void> | undefined;
  #joinCount = 0;
  #isAdvancing = false;
  #hasChanged = false;
  #isBlocked = false;

  constructor(session: Session, config: QueueConfig, time: Time, onUnused: () => void) {
    this.#session = session;
    this.#config = config;
    this.#time = time;
    this.#onUnused = onUnused;
    this.#blockers = new Blockers(config, {
      session,
      findOwnNode: (createRevision) => this.#nodes.get(createRevision),
      onChange: () => void this.#advance(),
    });
  }

  /** True if the waiters are known to wait for a holder, and not for a response. */
  get isBlocked(): boolean {
    return this.#isBlocked && this.#session.state === 'CONNECTED';
  }

  /** Creates a node at the back of the queue. The caller must call its `leave`. */
  async join(data: Bytes): Promise<QueueNode> {
    this.#joinCount++;
    try {
      for (let attempt = 1; ; attempt++) {
        try {
          return await this.#create(data);
        } catch (error) {
          if (isRollcallError(error) && error.outcome === 'unknown')
            await retryCleanup(this.#session, this.#time, () => this.#removeOrphans());
          if (!isRollcallError(error, 'NO_PARENT') || attempt === JOIN_ATTEMPTS_MAX) throw error;
          await this.#createParents();
        }
      }
    } finally {
      this.#joinCount--;
      this.#checkUnused();
    }
  }

  /**
   * Resolves when the node holds the lock. Rejects with the reason when the node's signal aborts,
   * and with TIMEOUT if a try-lock would have to wait.
   */
  waitForTurn(node: QueueNode, { isTryLock, onBlocked }: TurnOptions): Promise<void> {
    return new Promise((resolve, reject) => {
      node.signal.throwIfAborted();
      const waiters = this.#waiters;
      const settle = (error?: unknown): void => {
        removeAbortListener();
        const index = waiters.indexOf(waiter);
        if (index < 0) return;
        waiters.splice(index, 1);
        if (error === undefined) resolve();
        else reject(error);
        if (index === 0) void this.#advance();
      };
      const waiter = { node, isTryLock, onBlocked, settle };
      const removeAbortListener = onAbort(node.signal, () => settle(node.signal.reason));
      const index = waiters.findLastIndex((it) => it.node.createRevision < node.createRevision) + 1;
      waiters.splice(index, 0, waiter);
      if (index === 0 || isTryLock) void this.#advance();
    });
  }

  /** Grants the lock to the first waiters, until one is blocked. Only one call runs at a time. */
  async #advance(): Promise<void> {
    this.#hasChanged = true;
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    // Changes that happen together, such as the abort of all waiters, are handled together.
    await undefined;
    while (this.#hasChanged && this.#waiters.length > 0) {
      this.#hasChanged = false;
      const first = this.#waiters[0]!;
      try {
        const isBlocked = await this.#blockers.isBlocked(first.node);
        if (first !== this.#waiters[0]) continue;
        if (!isBlocked) {
          this.#blockers.addHolder(first.node);
          first.settle();
        } else if (!this.#hasChanged) {
          this.#isBlocked = true;
          first.onBlocked();
          this.#rejectTryLocks();
        }
      } catch (error) {
        this.#blockers[Symbol.dispose]();
        first.settle(error);
      }
    }
    if (this.#waiters.length === 0) {
      this.#isBlocked = false;
      this.#blockers[Symbol.dispose]();
    }
    this.#isAdvancing = false;
  }

  #rejectTryLocks(): void {
    for (const { settle } of this.#waiters.filter(({ isTryLock }) => isTryLock))
      settle(alreadyHeldError(this.#config.path));
  }

  #create(data: Bytes): Promise<QueueNode> {
    const { path, prefix } = this.#config;
    const pending = this.#session
      .create(`${path}/${prefix}`, data, CREATE_OPTIONS)
      .then((result) => {
        const { createRevision } = result.stat;
        const onLeft = (): void => {
          this.#nodes.delete(createRevision);
          this.#checkUnused();
        };
        const node = new QueueNode(this.#session, result, { time: this.#time, onLeft });
        this.#nodes.set(createRevision, node);
        return node;
      })
      .finally(() => this.#pendingCreates.delete(pending));
    this.#pendingCreates.add(pending);
    return pending;
  }

  #createParents(): Promise<void> {
    this.#pendingParents ??= createContainers(this.#session, this.#config.path).finally(() => {
      this.#pendingParents = undefined;
    });
    return this.#pendingParents;
  }

  /** Cleans up after a create with an unknown outcome, which may have left a node without owner. */
  async #removeOrphans(): Promise<void> {
    const { path, prefix } = this.#config;
    const session = this.#session;
    for await (const { node } of scanQueue(session, path, { getCallOptions: () => MAX_TIMEOUT })) {
      const { owner, createRevision } = node.stat;
      if (owner !== session.id || !lastPathSegment(node.path).startsWith(prefix)) continue;
      if (!this.#nodes.has(createRevision)) await Promise.allSettled(this.#pendingCreates);
      if (!this.#nodes.has(createRevision))
        await removeNode(session, { path: node.path, createRevision });
    }
  }

  #checkUnused(): void {
    if (this.#joinCount === 0 && this.#nodes.size === 0) this.#onUnused();
  }
}

export function alreadyHeldError(path: string, holder = 'another client'): RollcallError {
  return new RollcallError('TIMEOUT', `${path} is held by ${holder}`, { reason: 'LOCK_HELD' });
}
