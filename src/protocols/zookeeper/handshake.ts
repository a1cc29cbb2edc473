/**
 * The first exchange of a connection: a new session, one that goes on here, or one that is over. A session is
 * known by its id and a password of 16 random bytes, of which the cluster keeps the hash. Zxids are never compared
 * across clusters: what a client has seen counts for the session in which it saw it, and for nobody else.
 */
import { createHash } from 'node:crypto';
import { encodeBody } from '../../codec/command.js';
import {
  asRevision,
  asSessionId,
  NO_INDEX,
  NO_SESSION,
  type Revision,
  type SessionId,
} from '../../model/ids.js';
import { SESSION_TIMEOUT_MS_MIN } from '../../model/limits.js';
import type { Attachment, Delivery } from '../../server/service.js';
import type { ZooKeeperContext } from './context.js';
import type { Identity } from './identity.js';
import type { ConnectRequest } from './jute/messages.js';

export interface AcceptedClient {
  readonly identity: Identity;
  /** NO_SESSION for one who only reads. */
  readonly session: SessionId;
  /** It was opened for him. */
  readonly isNew: boolean;
  readonly timeoutMs: number;
  /** The last request of its session that was applied. */
  readonly lastSeq: number;
  readonly lastZxidSeen: Revision;
  /** It has no session, because there is no leader: it may only read. */
  readonly isReadOnly: boolean;
}

const PASSWORD_BYTES = 16;
const NO_PASSWORD = new Uint8Array(PASSWORD_BYTES);
/** Then a client that has a session tries another member: this one may be far behind. */
const RESUME_MS = 1_000;

export class Handshake {
  readonly #context: ZooKeeperContext;
  readonly #connect: ConnectRequest;
  readonly #identity: Identity;
  #attachment: Attachment | undefined;
  #password: Uint8Array;

  constructor(context: ZooKeeperContext, connect: ConnectRequest, identity: Identity) {
    this.#context = context;
    this.#connect = connect;
    this.#identity = identity;
    const isNew = connect.session === 0;
    this.#password = isNew ? context.ports.entropy(PASSWORD_BYTES) : connect.password;
  }

  /** Asks for the session. A client that may do without one is let in at once when nobody can give it. */
  begin(attachment: Attachment): AcceptedClient | undefined {
    this.#attachment = attachment;
    const { isReadOnly, session } = this.#connect;
    const most = this.#context.sessionTimeoutMsMax;
    const timeoutMs = Math.min(Math.max(this.#connect.timeoutMs, SESSION_TIMEOUT_MS_MIN), most);
    if (isReadOnly && !this.#context.service.status().hasQuorum)
      return this.#letIn({ session: NO_SESSION, timeoutMs, lastSeq: 0 }, true);
    const base = { id: 1, secretHash: createHash('sha256').update(this.#password).digest() };
    if (session === 0) {
      const label = `zookeeper ${this.#identity.address}`;
      const terms = { timeoutMsWanted: timeoutMs, graceMs: 0, label };
      attachment.submit([{ ...base, ...terms, type: 'openSession', timeoutMs: 0 }]);
    } else {
      const resumed = { session: asSessionId(session), timeoutMs: RESUME_MS };
      attachment.submit([{ ...base, ...resumed, type: 'attachSession' }]);
    }
    return undefined;
  }

  /**
   * undefined: that was all. Nothing is said to a client that should try another member. A member that was behind has
   * caught up when it applies the attachment, which came after all that anybody can have seen here by then: a
   * session whose client has seen more did not see it here, and is ended, since nobody knows what it relies on.
   */
  answered(delivery: Delivery): AcceptedClient | 'ending' | undefined {
    if (delivery.type !== 'outcome') return undefined;
    const { outcome, revision } = delivery;
    const { session, lastZxidSeen } = this.#connect;
    if (outcome.type !== 'attached') {
      this.#tell(NO_SESSION, 0, NO_PASSWORD, false);
      return undefined;
    }
    if (session === 0 || lastZxidSeen <= revision) return this.#letIn(outcome, false);
    const end = { kind: 'closeSession' } as const;
    const frame = { id: 2, seq: outcome.lastSeq + 1, timeoutMs: RESUME_MS, ...end };
    const request = { type: 'write', ...frame, body: encodeBody(end) } as const;
    this.#context.ports.defer(() => this.#attachment!.submit([request]));
    return 'ending';
  }

  #letIn(
    given: Pick<AcceptedClient, 'session' | 'timeoutMs' | 'lastSeq'>,
    isReadOnly: boolean,
  ): AcceptedClient {
    const { session, timeoutMs, lastSeq } = given;
    this.#tell(session, timeoutMs, this.#password, isReadOnly);
    // Without a session of this cluster nobody can say what it is that a client has seen.
    const isNew = this.#connect.session === 0 && !isReadOnly;
    const lastZxidSeen = isNew ? NO_INDEX : asRevision(this.#connect.lastZxidSeen);
    const identity = this.#identity;
    return { session, isNew, timeoutMs, lastSeq, lastZxidSeen, isReadOnly, identity };
  }

  #tell(session: SessionId, timeoutMs: number, password: Uint8Array, isReadOnly: boolean): void {
    // Who does not send the field cannot read it.
    const shown = this.#connect.isReadOnly === undefined ? undefined : isReadOnly;
    this.#context.writer.connected({ timeoutMs, session, password, isReadOnly: shown });
  }
}
