/**
 * The member's end of one participant's stream: it passes the client's messages to the rules
 * (`rules/key-reconciler.ts`), sends their orders, and makes their writes, one at a time. The writes
 * are ordinary transactions with the client's identities and in its session, so access rules and
 * quotas apply, and a later connection of the session fences them.
 */

import { createHash } from 'node:crypto';
import { quotaKey } from '../../../common/admission/fair-share.js';
import type * as wire from '../../../common/gen/index.js';
import { type Backoff, exponentialDelayMs } from '../../../common/lib/backoff.js';
import { truncateText } from '../../../common/lib/truncate-text.js';
import type { CommandBody } from '../../../common/model/command.js';
import type { SessionAttached } from '../../../common/model/command-outcome.js';
import { overloadedError, RollcallError } from '../../../common/model/errors.js';
import { encodeKey, formatKeyList, indexKeys } from '../../../common/model/group-nodes.js';
import { asRevision } from '../../../common/model/id-types.js';
import {
  KEY_ERROR_BYTES_MAX,
  KEY_PROBLEMS_MAX,
  NAME_BYTES_MAX,
} from '../../../common/model/limits.js';
import { qualifyPath, resolveNamespaceRoot } from '../../../common/model/namespace.js';
import { lastPathSegment, parentPath, ROOT, validatePath } from '../../../common/model/path.js';
import { toErrorDetail } from '../../../common/rpc/error-conversion.js';
import type { Outgoing } from '../../../common/rpc/message-types.js';
import type { Attachment, Delivery } from '../../../server/member/member-api.js';
import { attachIsolated } from '../fault-isolation.js';
import type { Principal } from '../member-fanout.js';
import { getRejection, toWriteRequest } from '../operation.js';
import {
  GROUP_TICK_MS,
  type GroupContext,
  type GroupCoordinator,
  type GroupCoordinators,
  type LocalParticipant,
} from './group-coordinator.js';
import type { GroupState } from './rules/group-state.js';
import type { KeyList } from './rules/group-writes.js';
import { KeyReconciler } from './rules/key-reconciler.js';
import { GROUP_LISTED_KEYS_MAX } from './rules/limits.js';

export interface SharingContext extends GroupContext {
  readonly groups: GroupCoordinators;
}

export interface SharingOptions {
  readonly principal: Principal;
  readonly session: SessionAttached;
  /** The participant's node. */
  readonly path: string;
  readonly createRevision: number;
  /** Returns when the client last sent anything. */
  readonly getActiveAtMs: () => number;
  readonly send: (response: Outgoing<wire.ShareResponse>) => void;
}

const BARRIER: CommandBody = { kind: 'skip' };
const RETRY_BACKOFF: Backoff = { baseMs: GROUP_TICK_MS, maxMs: 2_000 };
/** Minimum time between two changes of a participant's node in `problems`. */
const PROBLEMS_INTERVAL_MS = 1_000;
/** Rejections that mean that the copy of the group was behind. */
const CONFLICT_CODES: ReadonlySet<string> = new Set(['NODE_EXISTS', 'NO_PARENT', 'GUARD_FAILED']);
const SESSION_END_CODES: ReadonlySet<string> = new Set(['SESSION_EXPIRED', 'MOVED']);

export class KeySharing implements LocalParticipant {
  readonly id: string;
  readonly quotaKey: string;
  readonly #context: SharingContext;
  readonly #options: SharingOptions;
  readonly #reconciler: KeyReconciler;
  readonly #coordinator: GroupCoordinator;
  readonly #attachment: Attachment;
  /** `withdrawing`: the client has disconnected, and its offer is still to be deleted. */
  #state: 'starting' | 'open' | 'withdrawing' | 'closed' = 'starting';
  /** The copy must have this revision before the client is sent its keys. */
  readonly #startRevision: number;
  /** The revision of the copy from which the write in flight was planned. */
  #writingFrom: number | undefined;
  /** The next write waits until the copy has the revision, or until the time. */
  #resume = { revision: 0, atMs: 0 };
  #failureCount = 0;
  /** True while a write that has failed may still be applied. A later outcome settles that. */
  #isUncertain = false;
  #rejection: RollcallError | undefined;
  #sentErrorCode: string | undefined;
  #unappliedSequence = 0;
  #problemsDueMs = 0;

  /** Returns an error if the client may not take part. The copy of the group is read as the member. */
  static open(context: SharingContext, options: SharingOptions): KeySharing | RollcallError {
    const { principal, path } = options;
    const group = validatePath(path) === undefined ? parentPath(path) : undefined;
    if (group === undefined || group === ROOT)
      return new RollcallError('INVALID_ARGUMENT', "path must be that of a participant's node");
    const qualifiedPath = qualifyPath(resolveNamespaceRoot(principal), group);
    const denial = context.service.access.checkAccess(principal.identities, 'read', qualifiedPath);
    if (denial !== undefined) return new RollcallError('DENIED', denial);
    return checkMemory(context, quotaKey(principal.identities)) ?? new KeySharing(context, options);
  }

  private constructor(context: SharingContext, options: SharingOptions) {
    const { principal, path, session } = options;
    this.#context = context;
    this.#options = options;
    this.id = lastPathSegment(path);
    this.quotaKey = quotaKey(principal.identities);
    this.#startRevision = context.service.revision;
    this.#reconciler = new KeyReconciler({
      participant: this.id,
      session: session.session,
      createRevision: asRevision(options.createRevision),
    });
    this.#attachment = attachIsolated(
      context,
      { ...principal, ordered: false },
      {
        deliver: (batch) => {
          for (const delivery of batch) if ('id' in delivery) this.#onResult(delivery);
        },
        unsentBytes: () => 0,
        fail: (error) => this.#onWriteFailed(error),
      },
    );
    this.#coordinator = context.groups.add(
      resolveNamespaceRoot(principal),
      parentPath(path)!,
      this,
    );
  }

  get list(): KeyList | undefined {
    return this.#reconciler.list;
  }

  /** Returns an error if the message is invalid, or its offer was not accepted. */
  receive({ offer, stopped, failing, sequence }: wire.ShareRequest): RollcallError | undefined {
    this.#coordinator.schedule(this);
    try {
      for (const { key, fencingToken } of stopped)
        this.#reconciler.confirmStop(encodeKey(key), fencingToken);
      if (offer !== undefined) this.#reconciler.setList(this.#toList(offer.keys));
    } catch (error) {
      if (error instanceof RollcallError) return error;
      throw error;
    }
    if (failing !== undefined)
      this.#reconciler.failing = failing.keys.slice(0, KEY_PROBLEMS_MAX).map(({ key, error }) => ({
        key: truncateText(key, NAME_BYTES_MAX),
        error: truncateText(error, KEY_ERROR_BYTES_MAX),
      }));
    this.#unappliedSequence = sequence || this.#unappliedSequence;
    return undefined;
  }

  /**
   * The keys stay with the session in any case. If the client has disconnected, its offer is
   * withdrawn, so that a crashed worker is given no others while its session runs out.
   */
  close(reason: 'peerClosed' | 'local'): void {
    if (this.#state === 'closed') return;
    if (reason === 'peerClosed') {
      this.#state = 'withdrawing';
      return this.#coordinator.schedule(this);
    }
    this.#state = 'closed';
    this.#coordinator.remove(this);
    this.#context.deps.defer(() => this.#attachment.close('local'));
  }

  markChanged(names: Iterable<string>): void {
    this.#reconciler.markChanged(names);
  }

  tick(nowMs: number): void {
    const { getActiveAtMs, session } = this.#options;
    if (this.#state === 'withdrawing' && nowMs - getActiveAtMs() > session.timeoutMs)
      return this.close('local');
    if (nowMs < this.#problemsDueMs) return;
    this.#problemsDueMs = nowMs + PROBLEMS_INTERVAL_MS;
    this.#reconciler.updateProblems(nowMs);
  }

  update(group: GroupState, revision: number): boolean {
    if (this.#state === 'closed') return false;
    if (revision < this.#startRevision) return true;
    const reconciler = this.#reconciler;
    const nowMs = this.#context.deps.nowMs();
    const { getActiveAtMs, session } = this.#options;
    const isWithdrawing = this.#state === 'withdrawing';
    reconciler.isPresent = !isWithdrawing && nowMs - getActiveAtMs() < session.timeoutMs / 2;
    const orders = reconciler.reconcile(group, nowMs);
    const mayWrite =
      this.#writingFrom === undefined &&
      (revision >= this.#resume.revision || nowMs >= this.#resume.atMs);
    const isSettled = mayWrite && !this.#isUncertain && reconciler.isSettled(group);
    if (isWithdrawing && isSettled) {
      this.close('local');
      return false;
    }
    if (mayWrite) {
      const command = this.#isUncertain
        ? BARRIER
        : reconciler.planWrite(group, this.#rejection !== undefined);
      if (command === undefined) this.#rejection = undefined;
      else this.#write(command, revision);
    }
    const error = this.#rejection ?? (reconciler.isOmitted(group) ? tooManyKeys() : undefined);
    if (!isWithdrawing) this.#respond(orders, isSettled, error);
    return !mayWrite && this.#writingFrom === undefined;
  }

  #respond(
    { start, stop, lost }: ReturnType<KeyReconciler['reconcile']>,
    isSettled: boolean,
    error: RollcallError | undefined,
  ): void {
    const isComplete = this.#state === 'starting';
    const applied = isSettled ? this.#unappliedSequence : 0;
    const hasOrders = start.length + stop.length + lost.length > 0;
    if (!isComplete && !hasOrders && applied === 0 && error?.code === this.#sentErrorCode) return;
    this.#state = 'open';
    this.#unappliedSequence -= applied;
    this.#sentErrorCode = error?.code;
    const detail = error && toErrorDetail(error);
    this.#options.send({ isComplete, start, stop, lost, applied, error: detail });
  }

  #toList(keys: readonly string[]): KeyList | undefined {
    if (keys.length === 0) return undefined;
    const { lists } = this.#coordinator;
    // Hundreds of workers may send the same list at once, and comparing is far cheaper than sorting.
    const same = lists.find(
      (list) => list.keys.length === keys.length && list.keys.every((key, i) => key === keys[i]),
    );
    if (same !== undefined) return same;
    const keysByName = indexKeys(keys);
    const text = formatKeyList(keysByName.keys());
    const hash = createHash('sha256').update(text).digest('hex').slice(0, 32);
    const known = lists.find((list) => list.hash === hash);
    if (known !== undefined) return known;
    const error = checkMemory(this.#context, this.quotaKey);
    if (error !== undefined) throw error;
    return { keys: [...keysByName.values()], names: new Set(keysByName.keys()), text, hash };
  }

  #write(command: CommandBody, revision: number): void {
    this.#writingFrom = revision;
    const request = toWriteRequest(command, { id: 1, seq: 0, timeoutMs: 0 });
    if (request instanceof RollcallError) return this.#onWriteFailed(request);
    const { session, epoch } = this.#options.session;
    this.#attachment.submit([{ ...request, onBehalfOf: { session, epoch } }]);
  }

  #onResult(delivery: Delivery): void {
    const rejection = getRejection(delivery);
    if (rejection !== undefined) return this.#onWriteFailed(rejection.error);
    if (delivery.type !== 'outcome') return;
    // The barrier has no event that would advance the revision of the copy.
    if (this.#isUncertain) this.#coordinator.sync();
    this.#isUncertain = false;
    this.#writingFrom = undefined;
    this.#failureCount = 0;
    this.#rejection = undefined;
    this.#resume = { revision: delivery.revision, atMs: Number.POSITIVE_INFINITY };
    this.#coordinator.schedule(this);
  }

  #onWriteFailed(error: RollcallError): void {
    if (SESSION_END_CODES.has(error.code)) return this.close('local');
    this.#isUncertain ||= error.outcome === 'unknown';
    const isConflict = CONFLICT_CODES.has(error.code);
    this.#resume = {
      revision: isConflict ? (this.#writingFrom ?? 0) + 1 : Number.POSITIVE_INFINITY,
      atMs: this.#context.deps.nowMs() + exponentialDelayMs(RETRY_BACKOFF, this.#failureCount++),
    };
    this.#writingFrom = undefined;
    if (!isConflict && !error.retryable) this.#rejection = error;
    this.#coordinator.schedule(this);
  }
}

function checkMemory({ service }: GroupContext, key: string): RollcallError | undefined {
  const { memory } = service.connections;
  return memory.admits(key) ? undefined : overloadedError(memory.describeRejection(key));
}

function tooManyKeys(): RollcallError {
  return new RollcallError(
    'TOO_LARGE',
    `the different lists of this group have more than ${GROUP_LISTED_KEYS_MAX} keys together, so this participant gets none: let the workers offer equal lists, or split the group`,
  );
}
