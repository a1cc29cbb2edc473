/**
 * A client's place in the queue of a lock, semaphore, election or group, for the lifetime of one
 * stream. The place is a node in the client's session, so the next stream finds it again. A plain
 * ephemeral node is a place that waits for nothing.
 */

import { quotaKey } from '../../../common/admission/fair-share.js';
import { ANY_VERSION, type Create } from '../../../common/model/command.js';
import type { SessionAttached } from '../../../common/model/command-outcome.js';
import { ignoreErrorCodes, isRollcallError, RollcallError } from '../../../common/model/errors.js';
import { asRevision } from '../../../common/model/id-types.js';
import { resolveNamespaceRoot } from '../../../common/model/namespace.js';
import { childPath, parentPath, ROOT } from '../../../common/model/path.js';
import {
  formatQueuePrefix,
  parseQueueRole,
  type QueueRole,
} from '../../../common/model/wait-queue.js';
import { toCreate } from '../groups/rules/group-writes.js';
import type { Principal } from '../member-fanout.js';
import { expectOutcome, expectQueryResult } from '../operation.js';
import { type LeaseContext, LeasedSession, type SessionConfig } from './leased-session.js';
import type { QueueSubscriber, QueueWatches } from './queue-watches.js';

export interface ContenderContext extends LeaseContext {
  readonly queues: QueueWatches;
}

export type ContenderRole = QueueRole | { readonly kind: 'node'; readonly isSequential: boolean };

export interface ContenderOptions {
  readonly principal: Principal;
  readonly config: SessionConfig;
  /** The renewal in the stream's first message. */
  readonly renewal: number;
  /** The path of the queue, or of a plain node. */
  readonly path: string;
  readonly role: ContenderRole;
  readonly value: Uint8Array;
}

export interface ContenderNode {
  readonly path: string;
  readonly createRevision: number;
}

/** Its methods may be called from the member's callbacks, and so must not call its API. */
export interface ContenderListener {
  /** Called when the node is known to exist, and again when it begins to hold. */
  onStatus(node: ContenderNode, isHolding: boolean, session: SessionAttached): void;
  onRenewed(): void;
  /** Called once, without an error if the client has left. */
  onEnd(error: RollcallError | undefined): void;
}

/** The leader may remove an empty container between two attempts to create a node in it. */
const CREATE_ATTEMPTS = 3;

export class Contender {
  readonly session: LeasedSession;
  readonly #context: ContenderContext;
  readonly #options: ContenderOptions;
  readonly #listener: ContenderListener;
  #state: 'open' | 'leaving' | 'closed' = 'open';
  #unsubscribe: (() => void) | undefined;

  constructor(context: ContenderContext, options: ContenderOptions, listener: ContenderListener) {
    this.#context = context;
    this.#options = options;
    this.#listener = listener;
    this.session = new LeasedSession(context, options, {
      onRenewed: () => void (this.#state === 'open' && listener.onRenewed()),
      onFailed: (error) => this.#failUnlessLeaving(error),
    });
    this.#run(this.#join());
  }

  get isOpen(): boolean {
    return this.#state === 'open';
  }

  /** Ends the session, which deletes all its nodes. It goes on even if the client disconnects. */
  leave(): void {
    if (this.#state !== 'open') return;
    this.#state = 'leaving';
    this.#unsubscribe?.();
    this.session
      .write({ kind: 'closeSession' })
      .catch(ignoreErrorCodes('SESSION_EXPIRED'))
      .then(
        () => this.#end(undefined),
        (error) => this.#end(this.#toError(error)),
      );
  }

  /** Keeps the node. */
  close(): void {
    if (this.#state === 'open') this.#release();
  }

  #run(step: Promise<void>): void {
    step.catch((error) => this.#failUnlessLeaving(this.#toError(error)));
  }

  async #join(): Promise<void> {
    const attached = await this.session.attached;
    const existing = attached.epoch > 1 ? await this.#findNode() : undefined;
    if (this.#state === 'open') this.#follow(existing ?? (await this.#createNode()), attached);
  }

  /** Returns undefined if the session has no nodes. */
  async #findNode(): Promise<ContenderNode | undefined> {
    const listOwned = async (prefix: string) =>
      expectQueryResult(await this.session.read({ type: 'owned', prefix }), 'owned');
    const all = await listOwned(ROOT);
    if (all.paths.length === 0 && !all.isTooLarge) return undefined;
    // Only the keys of a group can be too many to list.
    const { paths } = all.isTooLarge ? await listOwned(this.#getPrefix(0)) : all;
    const path = paths.find((it) => this.#isOwnPath(it));
    const result = path && (await this.session.read({ type: 'stat', path }));
    const stat = result ? expectQueryResult(result, 'stat').stat : undefined;
    if (path === undefined || stat === undefined) throw nodeGoneError(this.#options.path);
    return { path, createRevision: stat.createRevision };
  }

  #isOwnPath(candidate: string): boolean {
    const { path, role } = this.#options;
    if (role.kind === 'node')
      return role.isSequential
        ? candidate.startsWith(path) && /^\d+$/.test(candidate.slice(path.length))
        : candidate === path;
    const { kind, limit } = parseQueueRole(candidate) ?? {};
    return parentPath(candidate) === path && kind === role.kind && limit === role.limit;
  }

  /** Returns the path of the node without its sequence number. */
  #getPrefix(rank: number): string {
    const { path, role } = this.#options;
    return role.kind === 'node' ? path : childPath(path, formatQueuePrefix(role, rank));
  }

  async #createNode(): Promise<ContenderNode> {
    for (let attempt = 1; ; attempt++) {
      try {
        const { path, stat } = expectOutcome(
          await this.session.write(this.#toCreate(0)),
          'created',
        );
        return { path, createRevision: stat.createRevision };
      } catch (error) {
        if (!isRollcallError(error, 'NO_PARENT') || attempt === CREATE_ATTEMPTS) throw error;
        await this.#createAncestors(`${this.#getPrefix(0)}0`);
      }
    }
  }

  /** A plain node's parents are persistent, so that its sequence numbers never start again. */
  async #createAncestors(path: string): Promise<void> {
    const parent = parentPath(path)!;
    if (parent === ROOT) return;
    await this.#createAncestors(parent);
    const kind = this.#options.role.kind === 'node' ? 'persistent' : 'container';
    const create = toCreate(parent, '', kind);
    await this.session.write(create).catch(ignoreErrorCodes('NODE_EXISTS', 'NO_PARENT'));
  }

  #toCreate(rank: number): Create {
    const { role, value } = this.#options;
    const sequential = role.kind !== 'node' || role.isSequential;
    return { ...toCreate(this.#getPrefix(rank), '', 'ephemeral'), data: value, sequential };
  }

  #follow(node: ContenderNode, attached: SessionAttached): void {
    if (this.#state !== 'open') return;
    const { principal, path, role } = this.#options;
    const subscriber: QueueSubscriber = {
      ...node,
      quotaKey: quotaKey(principal.identities),
      onWaiting: (rank) => {
        if (role.kind === 'node') return this.#listener.onStatus(node, true, attached);
        if (rank === undefined) return this.#listener.onStatus(node, false, attached);
        this.#unsubscribe?.();
        this.#run(this.#rejoin(node, rank, attached));
      },
      onHolding: () => this.#listener.onStatus(node, role.kind !== 'group', attached),
      // If the session has ended, its own error follows at once, and is more precise.
      onDeleted: () => this.#context.deps.defer(() => this.#failUnlessLeaving(nodeGoneError(path))),
      onFailed: (error) => this.#failUnlessLeaving(error),
    };
    const root = resolveNamespaceRoot(principal);
    const scope = role.kind === 'node' ? 'node' : 'children';
    this.#unsubscribe = this.#context.queues.subscribe(root, subscriber, scope);
  }

  async #rejoin(node: ContenderNode, rank: number, attached: SessionAttached): Promise<void> {
    const { path } = node;
    const delivery = await this.session.write({
      kind: 'transact',
      guards: [{ path, createRevision: asRevision(node.createRevision) }],
      operations: [{ kind: 'delete', path, version: ANY_VERSION }, this.#toCreate(rank)],
    });
    const created = expectOutcome(delivery, 'transacted').results.at(-1);
    if (created?.type === 'created')
      this.#follow({ path: created.path, createRevision: created.stat.createRevision }, attached);
  }

  #toError(error: unknown): RollcallError {
    return error instanceof RollcallError ? error : this.#context.onFault(error);
  }

  #failUnlessLeaving(error: RollcallError): void {
    if (this.#state === 'open') this.#end(error);
  }

  #end(error: RollcallError | undefined): void {
    this.#release();
    this.#listener.onEnd(error);
  }

  #release(): void {
    this.#state = 'closed';
    this.#unsubscribe?.();
    this.session.close();
  }
}

function nodeGoneError(queue: string): RollcallError {
  return new RollcallError(
    'NO_NODE',
    `this secret has no node in ${queue}, because it was deleted or belongs to another stream: stop the work, and start again with a new secret`,
  );
}
