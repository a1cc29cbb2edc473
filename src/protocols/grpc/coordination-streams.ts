/**
 * The streams of the Coordination service, on which a client holds a lock or takes part in a group
 * without implementing sessions. The first message opens the stream's place in a queue.
 *
 * Invariants: a lease is sent only together with or after the state that it covers, so a client that
 * has lost its place never extends its belief in an old one. The queue is read as the member, so
 * nothing is sent unless the client may still read and write its path.
 */

import type * as wire from '../../common/gen/index.js';
import { HoldKind } from '../../common/gen/index.js';
import type { Cancel } from '../../common/lib/environment.js';
import type { SessionAttached } from '../../common/model/command-outcome.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { SEMAPHORE_LIMIT_MAX } from '../../common/model/limits.js';
import { qualifyPath, resolveNamespaceRoot } from '../../common/model/namespace.js';
import { lastPathSegment, ROOT, validatePath } from '../../common/model/path.js';
import type { QueueRole } from '../../common/model/wait-queue.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { codec } from '../../common/rpc/service-definitions.js';
import { KeySharing } from '../api/groups/key-sharing.js';
import { Contender, type ContenderNode, type ContenderRole } from '../api/queues/contender.js';
import { parseSessionConfig } from '../api/queues/leased-session.js';
import { getPeerAddress, getPrincipal } from '../grpc-common/principal.js';
import { MalformedRequest } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import { StreamWriter } from '../grpc-common/stream-writer.js';
import type { GrpcContext, LongCall } from './adapter-context.js';
import { COORDINATION_UNSENT_BYTES_MAX } from './limits.js';
import { startHeartbeats } from './stream-heartbeats.js';

type QueueRequest = Pick<wire.HoldRequest, 'path' | 'value' | 'lease' | 'heartbeatIntervalMs'>;
type Call<Request> = ServerCall<Request | MalformedRequest, Buffer>;

/** How often the permissions of a stream are checked while it is sent nothing. */
const ACCESS_CHECK_INTERVAL_MS = 1_000;
/** The path of a sequential node is validated and authorized with this number. */
const FIRST_SUFFIX = '0000000000';
const REQUIRED_VERBS = ['read', 'write'] as const;

abstract class QueueStream<Request extends QueueRequest> implements LongCall {
  protected readonly context: GrpcContext;
  protected readonly call: Call<Request>;
  protected contender: Contender | undefined;
  /** When the client's last message arrived. */
  protected activeAtMs = 0;
  readonly #writer: StreamWriter;
  #isLeaving = false;
  /** The path of the queue, with its namespace. */
  #qualifiedPath: string | undefined;
  /** It is final, because a message that was withheld is not sent later. */
  #denial: RollcallError | undefined;
  #stopAccessChecks: Cancel | undefined;

  constructor(context: GrpcContext, call: Call<Request>) {
    this.context = context;
    this.call = call;
    this.#writer = new StreamWriter(call, () => {}, context.epochInterceptor.preface);
    context.longCalls.add(this);
    call.on('data', (request: Request | MalformedRequest) => this.#onRequest(request));
    call.on('cancelled', () => this.#close(call.endedBy));
    // A removed token also fails authentication, but that status tells the client to keep working.
    call.prependListener('error', () => {
      if (!this.#isAllowed()) this.#writer.fail(this.#denial!);
    });
    call.on('end', () => {
      if (this.#isLeaving) return;
      this.#close('peerClosed');
      const text = 'the client has ended the stream without lease.leave, so its session runs out';
      this.#writer.fail(new RollcallError('ABORTED', text));
    });
  }

  protected abstract parseRole(first: Request): ContenderRole | RollcallError;
  protected abstract onStatus(node: ContenderNode, isHolding: boolean, at: SessionAttached): void;
  protected abstract onRenewed(): void;

  /** Handles the fields that only this kind of stream has. */
  protected receive(_: Request): RollcallError | undefined {
    return undefined;
  }

  protected onClosed(_: 'peerClosed' | 'local'): void {}

  fail(error: RollcallError): void {
    this.#writer.fail(this.#isAllowed() ? error : this.#denial!);
    this.#close('local');
  }

  protected write(message: Buffer): void {
    if (!this.#isAllowed()) this.context.deps.defer(() => this.#failIfDenied());
    else if (this.#writer.unsentBytes() < COORDINATION_UNSENT_BYTES_MAX)
      this.#writer.write(message);
    else this.fail(new RollcallError('OVERLOADED', 'the client is not reading its responses'));
  }

  #isAllowed(): boolean {
    const path = this.#qualifiedPath;
    if (path === undefined || this.#denial !== undefined) return this.#denial === undefined;
    const { access } = this.context.service;
    const { identities } = getPrincipal(this.call);
    const verb = REQUIRED_VERBS.find((it) => !access.allows(identities, it, path));
    const reason = verb && access.checkAccess(identities, verb, path);
    if (reason !== undefined) this.#denial = new RollcallError('DENIED', reason);
    return reason === undefined;
  }

  /** The session is left to expire, because the client may work until its lease ends. */
  #failIfDenied(): void {
    if (!this.#isAllowed()) this.fail(this.#denial!);
  }

  #onRequest(request: Request | MalformedRequest): void {
    if (!this.context.longCalls.has(this) || this.#isLeaving) return;
    try {
      const error = request instanceof MalformedRequest ? request.error : this.#handle(request);
      if (error !== undefined) this.fail(error);
    } catch (error) {
      this.fail(this.context.onFault(error));
    }
  }

  #handle(request: Request): RollcallError | undefined {
    this.activeAtMs = this.context.deps.nowMs();
    const error = this.contender === undefined ? this.#open(request) : undefined;
    if (error !== undefined) return error;
    this.contender!.session.renew(request.lease?.renewal ?? 0);
    if (request.lease?.leave !== true) return this.receive(request);
    this.#isLeaving = true;
    this.onClosed('local');
    this.contender!.leave();
    return undefined;
  }

  #open(first: Request): RollcallError | undefined {
    const { context, call } = this;
    const { path, lease } = first;
    const principal = getPrincipal(call);
    const role = this.parseRole(first);
    if (role instanceof RollcallError) return role;
    const checkedPath = role.kind === 'node' && role.isSequential ? path + FIRST_SUFFIX : path;
    const pathError =
      checkedPath === ROOT ? 'it must not be the root node' : validatePath(checkedPath);
    if (pathError !== undefined) return invalidArgument(`invalid path: ${pathError}`);
    const config = parseSessionConfig(lease, getPeerAddress(call));
    if (config instanceof RollcallError) return config;
    const qualifiedPath = qualifyPath(resolveNamespaceRoot(principal), checkedPath);
    const denial = context.service.access.checkAccess(principal.identities, 'read', qualifiedPath);
    if (denial !== undefined) return new RollcallError('DENIED', denial);
    const error = startHeartbeats(context, call, first.heartbeatIntervalMs);
    if (error !== undefined) return error;
    this.#qualifiedPath = qualifiedPath;
    if (!this.#isAllowed()) return this.#denial;
    this.#stopAccessChecks = context.ticker.add(ACCESS_CHECK_INTERVAL_MS, () =>
      this.#failIfDenied(),
    );
    const hasValue = first.value.length > 0 || role.kind === 'node';
    const value = hasValue ? first.value : Buffer.from(config.label);
    const options = { principal, config, renewal: lease!.renewal, path, role, value };
    this.contender = new Contender(context, options, {
      onStatus: (...status) => this.onStatus(...status),
      onRenewed: () => this.onRenewed(),
      onEnd: (error) => {
        if (error !== undefined) return this.fail(error);
        this.#writer.end();
        this.#close('local');
      },
    });
    return undefined;
  }

  #close(reason: 'peerClosed' | 'local'): void {
    if (!this.context.longCalls.delete(this)) return;
    this.#stopAccessChecks?.();
    this.contender?.close();
    this.onClosed(reason);
  }
}

class HoldStream extends QueueStream<wire.HoldRequest> {
  #status: Outgoing<wire.HoldResponse> | undefined;

  protected parseRole(first: wire.HoldRequest): ContenderRole | RollcallError {
    const { kind, limit, sequential } = first;
    if (sequential && kind !== HoldKind.NODE)
      return invalidArgument('sequential is true: set kind to HOLD_KIND_NODE');
    if (kind === HoldKind.SEMAPHORE)
      return limit >= 1 && limit <= SEMAPHORE_LIMIT_MAX
        ? { kind: 'semaphore', limit }
        : invalidArgument(`limit is ${limit}: use 1 to ${SEMAPHORE_LIMIT_MAX}`);
    if (limit > 1) return invalidArgument(`limit is ${limit}: set kind to HOLD_KIND_SEMAPHORE`);
    if (kind === HoldKind.NODE) return { kind: 'node', isSequential: sequential };
    if (kind === HoldKind.ELECTION) return { kind: 'election', limit: 1 };
    const isLock = kind === HoldKind.LOCK || kind === HoldKind.UNSPECIFIED;
    return isLock ? { kind: 'lock', limit: 1 } : invalidArgument(`unknown kind ${kind}`);
  }

  protected onStatus({ path, createRevision }: ContenderNode, isHolding: boolean): void {
    this.#status = { node: path, fencingToken: createRevision, isHolding };
    this.onRenewed();
  }

  protected onRenewed(): void {
    if (this.#status === undefined) return;
    const { lease } = this.contender!.session;
    this.write(codec('HoldResponse').encode({ ...this.#status, lease }));
  }
}

class ParticipateStream extends QueueStream<wire.ParticipateRequest> {
  /** The client's messages about its keys, merged until its node exists. */
  #early: wire.ShareRequest | undefined;
  #sharing: KeySharing | undefined;
  /** The participant's ID, once its keys have been sent. */
  #participant: string | undefined;

  protected parseRole(): QueueRole {
    return { kind: 'group', limit: Number.POSITIVE_INFINITY };
  }

  protected override receive({ keys }: wire.ParticipateRequest): RollcallError | undefined {
    if (keys === undefined) return undefined;
    if (this.#sharing !== undefined) return this.#sharing.receive(keys);
    // The first response names every key, and so makes the client repeat its confirmations.
    this.#early = {
      offer: keys.offer ?? this.#early?.offer,
      failing: keys.failing ?? this.#early?.failing,
      sequence: keys.sequence || (this.#early?.sequence ?? 0),
      stopped: [],
    };
    return undefined;
  }

  protected onStatus(node: ContenderNode, _: boolean, session: SessionAttached): void {
    this.context.deps.defer(() => {
      if (this.#sharing === undefined && this.contender!.isOpen) this.#share(node, session);
    });
  }

  protected onRenewed(): void {
    if (this.#participant !== undefined) this.#send(undefined);
  }

  protected override onClosed(reason: 'peerClosed' | 'local'): void {
    this.#sharing?.close(reason);
  }

  #share(node: ContenderNode, session: SessionAttached): void {
    const sharing = KeySharing.open(this.context, {
      ...node,
      principal: getPrincipal(this.call),
      session,
      getActiveAtMs: () => this.activeAtMs,
      send: (keys) => {
        this.#participant = lastPathSegment(node.path);
        this.#send(keys);
      },
    });
    if (sharing instanceof RollcallError) return this.fail(sharing);
    this.#sharing = sharing;
    const error = this.#early && sharing.receive(this.#early);
    this.#early = undefined;
    if (error !== undefined) this.fail(error);
  }

  #send(keys: Outgoing<wire.ShareResponse> | undefined): void {
    const { lease } = this.contender!.session;
    this.write(
      codec('ParticipateResponse').encode({ participant: this.#participant, lease, keys }),
    );
  }
}

export function hold(context: GrpcContext, call: Call<wire.HoldRequest>): undefined {
  new HoldStream(context, call);
}

export function participate(context: GrpcContext, call: Call<wire.ParticipateRequest>): undefined {
  new ParticipateStream(context, call);
}
