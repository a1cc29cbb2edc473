/**
 * Test helpers for a single-member cluster that runs in-process, one event-loop iteration at a
 * time: the real core with a manually advanced clock.
 */

import type { ClientMemory } from '../../../../src/common/admission/client-memory.js';
import { encodeBody } from '../../../../src/common/codec/command.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import {
  asMemberId,
  asRevision,
  asSessionId,
  NO_INDEX,
  NO_TERM,
  type SessionId,
} from '../../../../src/common/model/id-types.js';
import { ClientConnection } from '../../../../src/server/member/clients/connection.js';
import type {
  Attachment,
  AttachOptions,
  Delivery,
  Request,
  WatchScope,
} from '../../../../src/server/member/member-api.js';
import { Core, type Effects } from '../../../../src/server/member/member-core.js';
import type { AccessDenial } from '../../../../src/server/member/read-authorizer.js';
import type { Query } from '../../../../src/server/member/read-query-types.js';
import { DEFAULT_TUNING, type Tuning } from '../../../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT } from '../../../../src/server/raft/raft.js';
import { Tree } from '../../../../src/server/state/state-machine.js';
import { secretHash } from '../../../support/state/driver.js';
import { settleAndApply } from './settle-and-apply.js';

export const SATURATED_LAG_MS = 200;
export const SELF = asMemberId('1'.repeat(16));
export const OTHER = asMemberId('2'.repeat(16));

export const VOTER = { id: SELF, name: 'r1', peerAddress: 'r1:1' };
export const OTHER_VOTER = { id: OTHER, name: 'r2', peerAddress: 'r2:1' };

export const sid = (n: number) => asSessionId(n);
export const rev = (n: number) => asRevision(n);

/** A test client that records, in order, everything delivered to its connection. */
export class TestClient {
  readonly deliveries: Delivery[] = [];
  attachment!: Attachment;
  /** Simulated number of bytes in the connection's send buffer. */
  bufferedBytes = 0;
  #nextRequestId = 1;

  sink = {
    deliver: (batch: readonly Delivery[]) => void this.deliveries.push(...batch),
    unsentBytes: () => this.bufferedBytes,
  };

  submit(...requests: readonly Request[]): void {
    this.attachment.submit(requests);
  }

  write(body: CommandBody, seq = 0, timeoutMs = 0): number {
    const id = this.#nextRequestId++;
    const request = { type: 'write', id, timeoutMs, kind: body.kind, seq } as const;
    this.submit({ ...request, body: encodeBody(body) });
    return id;
  }

  read(path: string, options: { linearizable?: boolean; floor?: number } = {}): number {
    return this.sendQuery({ type: 'get', path }, options);
  }

  sendQuery(query: Query, options: { linearizable?: boolean; floor?: number } = {}): number {
    const id = this.#nextRequestId++;
    const consistency = options.linearizable === true ? 'linearizable' : 'session';
    const minRevision = rev(options.floor ?? 0);
    this.submit({ type: 'read', id, timeoutMs: 0, query, consistency, minRevision });
    return id;
  }

  open(secret: number, graceMs = 0): number {
    const id = this.#nextRequestId++;
    const request = { type: 'openSession', id, timeoutMs: 0, graceMs, label: '' } as const;
    this.submit({ ...request, secretHash: secretHash(secret), requestedTimeoutMs: 2_000 });
    return id;
  }

  attachSession(session: SessionId, secret: number): number {
    const id = this.#nextRequestId++;
    const hash = secretHash(secret);
    this.submit({ type: 'attachSession', id, timeoutMs: 0, session, secretHash: hash });
    return id;
  }

  watch(
    path: string,
    start: 'now' | 'snapshot' | number = 'now',
    watch = 1,
    scope: WatchScope = 'children',
  ): number {
    const id = this.#nextRequestId++;
    const from = typeof start === 'number' ? rev(start) : start;
    const request = { type: 'watch', id, timeoutMs: 0, watch, path } as const;
    this.submit({ ...request, scope, start: from });
    return id;
  }

  /** Returns a short description of each delivery since the last call. */
  takeDeliveries(): string[] {
    return this.deliveries.splice(0).map(formatDelivery);
  }
}

export function formatDelivery(delivery: Delivery): string {
  switch (delivery.type) {
    case 'outcome': {
      const { id, outcome } = delivery;
      return `${id} ${outcome.type === 'refused' ? outcome.code : outcome.type}`;
    }
    case 'failure':
      return `${delivery.id} ${delivery.code}`;
    case 'queryResult': {
      const { result } = delivery;
      const exists = result.type === 'node' && result.node !== undefined;
      return `${delivery.id} ${exists ? 'there' : 'absent'}`;
    }
    case 'events':
      return delivery.batch.events.map(({ type, path }) => `${type} ${path}`).join(', ');
    case 'snapshot': {
      const { nodes, complete, resync } = delivery;
      const kind = `${resync ? 'marked ' : ''}${complete ? 'complete' : 'partial'}`;
      return `${kind} [${nodes.map(({ path }) => path).join(' ')}]`;
    }
    case 'touched':
      return `touched ${delivery.number}`;
    case 'sessionEnded':
      return `sessionEnded ${delivery.cause}`;
    default:
      return delivery.type;
  }
}

export class SingleMemberCluster {
  nowMs = 1_000;
  readonly core: Core;
  readonly sessionEndCauses: string[] = [];
  /** Access denials that the member has recorded. */
  readonly denials: AccessDenial[] = [];
  /** When false, nothing becomes durable, so nothing commits. */
  isPersisting = true;
  /** When true, the event loop has no idle time, and runs late. */
  isSaturated = false;
  #busyMs = 0;
  #unpersisted: number[] = [];

  constructor(tuning: Partial<Tuning> = {}, voters = [VOTER], clientMemory?: ClientMemory) {
    const fullTuning = { ...DEFAULT_TUNING, ...tuning };
    const { historyEventsMax, historyBytesMax } = fullTuning;
    const appliedAt = { term: NO_TERM, configuration: { voters, learners: [] }, time: 0 };
    const { heartbeatTicks, electionTicksMin, electionTicksMax } = fullTuning;
    const hardState = { term: NO_TERM, votedFor: undefined, commitIndex: NO_INDEX };
    const snapshot = { index: NO_INDEX, ...appliedAt };
    this.core = new Core({
      self: SELF,
      boot: 1,
      raft: {
        self: SELF,
        random: { below: () => 0 },
        heartbeatTicks,
        electionTicksMin,
        electionTicksMax,
        limits: RAFT_LIMITS_DEFAULT,
        initial: { hardState, snapshot, runs: [], appliedIndex: NO_INDEX },
      },
      state: { tree: new Tree({ historyEventsMax, historyBytesMax }) },
      appliedAt,
      clock: { nowMs: () => this.nowMs, wallMs: () => 1_790_000_000_000 + this.nowMs },
      idleMs: () => this.nowMs - this.#busyMs,
      tuning: fullTuning,
      clientMemory,
      describeSelf: () => ({
        id: SELF,
        name: 'r1',
        pid: 1,
        version: 'test',
        peerAddress: 'r1:1',
        clientAddress: 'r1:2',
        httpAddress: 'r1:3',
        peerAuth: 'required',
      }),
      sessionEnded: (cause) => void this.sessionEndCauses.push(cause),
      accessDenied: (denial) => void this.denials.push(denial),
      pushed: () => {},
      wake: () => {},
    });
  }

  /** Creates a single-member cluster that has elected its leader and accepts writes. */
  static elected(tuning: Partial<Tuning> = {}, memory?: ClientMemory): SingleMemberCluster {
    const solo = new SingleMemberCluster(tuning, undefined, memory);
    solo.advance(2_000);
    return solo;
  }

  connect(options: Partial<AttachOptions> = {}): TestClient {
    const client = new TestClient();
    const defaults = { ordered: true, identities: [] };
    client.attachment = this.core.attach({ ...defaults, ...options }, client.sink);
    return client;
  }

  /** Runs the core and completes its disk writes until no work is left. */
  turn(): Effects {
    let effects = this.settle();
    for (let i = 0; i < 10; i++) {
      this.#unpersisted.push(...effects.persists.map(({ token }) => token));
      const tokens = this.isPersisting ? this.#unpersisted.splice(0) : [];
      for (const token of tokens) this.core.raft.persisted(token);
      effects = this.settle();
    }
    // Work may remain after the last iteration; keep its pending writes for the next call.
    this.#unpersisted.push(...effects.persists.map(({ token }) => token));
    return effects;
  }

  /** Runs one event-loop iteration of the core, as a real member does. */
  settle(): Effects {
    const effects = settleAndApply(this.core);
    if (effects.fence === undefined) this.core.respondToClients();
    return effects;
  }

  advance(ms: number, stepMs = 15): void {
    for (let remainingMs = ms; remainingMs > 0; remainingMs -= stepMs) {
      this.nowMs += Math.min(stepMs, remainingMs);
      if (this.isSaturated) this.#busyMs += Math.min(stepMs, remainingMs);
      this.core.tick(1, this.isSaturated ? SATURATED_LAG_MS : 0);
      this.turn();
    }
  }

  /** Opens a new session and returns the client that is attached to it. */
  connectSession(
    secret: number,
    graceMs = 0,
    options: Partial<AttachOptions> = {},
  ): TestClient & { session: SessionId } {
    const client = this.connect(options);
    client.open(secret, graceMs);
    this.turn();
    const outcome = client.deliveries.find((delivery) => delivery.type === 'outcome');
    if (outcome?.type !== 'outcome' || outcome.outcome.type !== 'attached')
      throw new Error('no session');
    client.takeDeliveries();
    return Object.assign(client, { session: outcome.outcome.session });
  }
}

/**
 * Creates a client connection without a member, and records the calls that it makes to its
 * dependencies.
 */
export function createStandaloneConnection(ordered = true) {
  const client = new TestClient();
  const handled: Request[] = [];
  let dirty = 0;
  const deps = {
    handle: (_: ClientConnection, request: Request) => void handled.push(request),
    markDirty: () => void dirty++,
    closed: () => {},
    hasNoRole: () => false,
  };
  const connection = new ClientConnection(
    { identities: [], ordered, openedAtMs: 0, protocol: 'sdk' },
    client.sink,
    deps,
  );
  client.attachment = connection;
  return { connection, client, handled, dirtyCount: () => dirty };
}
