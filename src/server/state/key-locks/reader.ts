/** The rules for locks that both commands and read queries apply. */
import { findAuthenticatedIdentity } from '../../../common/admission/fair-share.js';
import { toHostKey } from '../../../common/model/hosts.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import {
  type KeyMetadata,
  KV_ROOT,
  type LockRefusal,
  type LockSession,
  type LockSessionFilter,
  RESTORE_LOCK_DELAY_MS,
} from '../../../common/model/key-locks.js';
import { extractNamespaceRoot, qualifyPath } from '../../../common/model/namespace.js';
import type { QueueIndex } from '../queues/queue-index.js';
import type { RbacPolicy } from '../rbac/policy.js';
import type { KeyTable, LockSessionTable } from './tables.js';

interface Tables {
  readonly keys: KeyTable;
  readonly lockSessions: LockSessionTable;
  readonly queues: QueueIndex;
  readonly rbac: RbacPolicy;
  readonly epochStart: { get(): { readonly time: number } | undefined };
}

interface Client {
  readonly root: string;
  readonly identities: readonly string[];
}

export class LockReader {
  readonly #state: Tables;

  constructor(state: Tables) {
    this.#state = state;
  }

  get changeRevision(): number {
    return this.#state.lockSessions.changeRevision;
  }

  /** The locks of all kinds, with the semaphores, elections and groups. */
  get queues(): QueueIndex {
    return this.#state.queues;
  }

  getMetadata(path: string): KeyMetadata | undefined {
    return this.#state.keys.getMetadata(path);
  }

  /** `time` is in Unix milliseconds. */
  checkAcquire(path: string, uuid: string, time: number): LockRefusal | undefined {
    const { keys, lockSessions, epochStart } = this.#state;
    if (lockSessions.get(keys.get(path)?.session ?? NO_SESSION)?.hasEnded) return 'delayed';
    if (!lockSessions.findLive(extractNamespaceRoot(path), uuid)) return 'invalidSession';
    const startTime = epochStart.get()?.time;
    return startTime !== undefined && time < startTime + RESTORE_LOCK_DELAY_MS
      ? 'delayed'
      : undefined;
  }

  /** A session is of no use without the permission to write some key. */
  mayOpen({ root, identities }: Client): boolean {
    const { rbac } = this.#state;
    const path = qualifyPath(root, KV_ROOT);
    return rbac.isAllowed(identities, 'write', path) || rbac.mayWriteBelow(identities, path);
  }

  /**
   * Every reader of a key sees its holder's UUID, so that proves nothing. A client may use another
   * identity's session only if it could delete that session's keys anyway.
   */
  mayUse({ id, root, owner }: LockSession, identities: readonly string[]): boolean {
    const { keys, rbac } = this.#state;
    if (owner === (findAuthenticatedIdentity(identities) ?? '')) return true;
    const paths = keys.pathsOf(id);
    for (const path of paths.size > 0 ? paths : [qualifyPath(root, KV_ROOT)])
      if (!rbac.isAllowed(identities, 'write', path)) return false;
    return true;
  }

  /**
   * A client that may not read all keys gets only the sessions that it may use and, by UUID, the
   * holder of a key that it may read.
   */
  findSessions({ uuid, host }: LockSessionFilter, { root, identities }: Client): LockSession[] {
    const { keys, lockSessions, rbac } = this.#state;
    const seesAll =
      rbac.mode !== 'enforce' || rbac.isAllowed(identities, 'read', qualifyPath(root, KV_ROOT));
    const isListed = (session: LockSession) => seesAll || this.mayUse(session, identities);
    if (uuid !== undefined) {
      const session = lockSessions.findLive(root, uuid);
      if (session === undefined) return [];
      const mayRead = (path: string) => rbac.isAllowed(identities, 'read', path);
      return isListed(session) || [...keys.pathsOf(session.id)].some(mayRead) ? [session] : [];
    }
    return lockSessions
      .listLive()
      .filter(
        (session) =>
          session.root === root &&
          (host === undefined || toHostKey(session.host) === toHostKey(host)) &&
          isListed(session),
      );
  }
}
