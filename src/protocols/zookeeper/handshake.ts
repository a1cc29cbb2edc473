/**
 * The ZooKeeper connect handshake, which opens a new session, resumes an existing one, or reports
 * it as expired. A session is identified by its ID and a 16-byte random password, of which the
 * cluster stores only the hash. Zxids are never compared across clusters: a client's last seen zxid
 * is valid only for the session in which it saw it.
 */
import { createHash } from 'node:crypto';
import { encodeBody } from '../../common/codec/command.js';
import {
  asRevision,
  asSessionId,
  NO_INDEX,
  NO_SESSION,
  type Revision,
  type SessionId,
} from '../../common/model/id-types.js';
import { SESSION_TIMEOUT_MS_MIN } from '../../common/model/limits.js';
import type { Attachment, Delivery } from '../../server/member/member-api.js';
import { canServe, type ZooKeeperContext } from './adapter-context.js';
import type { Identity } from './identity.js';
import type { ConnectRequest } from './jute/messages.js';

export interface AcceptedClient {
  readonly identity: Identity;
  /** The session ID, or NO_SESSION for a read-only client. */
  readonly session: SessionId;
  /** Whether the session was opened by this handshake. */
  readonly isNew: boolean;
  readonly timeoutMs: number;
  /** The sequence number of the session's last applied request. */
  readonly lastSeq: number;
  readonly lastZxidSeen: Revision;
  /**
   * Whether the client is in read-only mode: there is no leader, so it has no session and may only
   * read.
   */
  readonly isReadOnly: boolean;
}

const PASSWORD_BYTES = 16;
const NO_PASSWORD = new Uint8Array(PASSWORD_BYTES);
/**
 * The timeout for resuming a session at a member that cannot serve, after which the client tries
 * another. A member that can serve waits for as long as the client does, since all disks may be slow.
 */
const RESUME_TIMEOUT_MS = 1_000;

export class Handshake {
  readonly #context: ZooKeeperContext;
  readonly #connect: ConnectRequest;
  readonly #identity: Identity;
  #attachment: Attachment | undefined;
  #password: Uint8Array;

  constructor(context: ZooKeeperContext, connectRequest: ConnectRequest, identity: Identity) {
    this.#context = context;
    this.#connect = connectRequest;
    this.#identity = identity;
    const isNew = connectRequest.session === 0;
    this.#password = isNew ? context.deps.entropy(PASSWORD_BYTES) : connectRequest.password;
  }

  /**
   * Requests the session. If there is no quorum and the client allows read-only mode, it is
   * accepted immediately without one.
   */
  begin(attachment: Attachment): AcceptedClient | undefined {
    this.#attachment = attachment;
    const { isReadOnly, session } = this.#connect;
    const maxTimeoutMs = this.#context.sessionTimeoutMsMax;
    const timeoutMs = Math.min(
      Math.max(this.#connect.timeoutMs, SESSION_TIMEOUT_MS_MIN),
      maxTimeoutMs,
    );
    if (isReadOnly && !this.#context.service.status().hasQuorum)
      return this.#accept({ session: NO_SESSION, timeoutMs, lastSeq: 0 }, true);
    const commonFields = {
      id: 1,
      secretHash: createHash('sha256').update(this.#password).digest(),
    };
    if (session === 0) {
      const label = `zookeeper ${this.#identity.address}`;
      const sessionOptions = { requestedTimeoutMs: timeoutMs, graceMs: 0, label };
      attachment.submit([
        { ...commonFields, ...sessionOptions, type: 'openSession', timeoutMs: 0 },
      ]);
    } else {
      const resumeMs = canServe(this.#context.service) ? timeoutMs : RESUME_TIMEOUT_MS;
      const resumeFields = { session: asSessionId(session), timeoutMs: resumeMs };
      attachment.submit([{ ...commonFields, ...resumeFields, type: 'attachSession' }]);
    }
    return undefined;
  }

  /**
   * Handles the result of opening or resuming the session. Returns the accepted client, undefined
   * if the connection should close, or 'ending' if the session is being closed first.
   *
   * A session is closed if its client has seen a zxid above the revision of the entry that resumed
   * it. That entry is newer than anything the client can have seen in this cluster, so the zxid
   * comes from another cluster and the client's state cannot be trusted.
   */
  handleResult(delivery: Delivery): AcceptedClient | 'ending' | undefined {
    if (delivery.type !== 'outcome') return undefined;
    const { outcome, revision } = delivery;
    const { session, lastZxidSeen } = this.#connect;
    if (outcome.type !== 'attached') {
      // This response means "session expired", which is final. A new client retries without it.
      if (session !== 0) this.#sendConnectResponse(NO_SESSION, 0, NO_PASSWORD, false);
      return undefined;
    }
    if (session === 0 || lastZxidSeen <= revision) return this.#accept(outcome, false);
    const closeCommand = { kind: 'closeSession' } as const;
    const requestFields = {
      id: 2,
      seq: outcome.lastSeq + 1,
      timeoutMs: RESUME_TIMEOUT_MS,
      ...closeCommand,
    };
    const request = { type: 'write', ...requestFields, body: encodeBody(closeCommand) } as const;
    this.#context.deps.defer(() => this.#attachment!.submit([request]));
    return 'ending';
  }

  #accept(
    sessionInfo: Pick<AcceptedClient, 'session' | 'timeoutMs' | 'lastSeq'>,
    isReadOnly: boolean,
  ): AcceptedClient {
    const { session, timeoutMs, lastSeq } = sessionInfo;
    this.#sendConnectResponse(session, timeoutMs, this.#password, isReadOnly);
    // Ignore the last seen zxid of a new session, since it may come from another cluster.
    const isNew = this.#connect.session === 0 && !isReadOnly;
    const lastZxidSeen = isNew ? NO_INDEX : asRevision(this.#connect.lastZxidSeen);
    const identity = this.#identity;
    return { session, isNew, timeoutMs, lastSeq, lastZxidSeen, isReadOnly, identity };
  }

  #sendConnectResponse(
    session: SessionId,
    timeoutMs: number,
    password: Uint8Array,
    isReadOnly: boolean,
  ): void {
    // An older client that does not send the read-only field cannot parse it in the response.
    const readOnlyField = this.#connect.isReadOnly === undefined ? undefined : isReadOnly;
    this.#context.writer.connectResponse({
      timeoutMs,
      session,
      password,
      isReadOnly: readOnlyField,
    });
  }
}
