/**
 * TTL registrations, which a server keeps alive by renewing them through any member and any
 * protocol. `ttl-holder.ts` decides who owns one.
 *
 * Invariants: an unchanged renewal writes nothing. Every request in a session renews it, so a
 * request joins the session only after it has been accepted.
 */

import { validateBody } from '../codec/command.js';
import { decodeInstance, decodeSpec, encodeInstance, instanceAt } from '../codec/instance.js';
import type * as wire from '../gen/index.js';
import { MEMBER_ITSELF } from '../model/access.js';
import { type ErrorCode, invalid, isRollcallError, RollcallError } from '../model/errors.js';
import { asRevision, type Revision } from '../model/ids.js';
import { type Instance, type InstanceSpec, isHealthy } from '../model/instance.js';
import { SESSION_TIMEOUT_MS_DEFAULT } from '../model/limits.js';
import type { SessionAttached } from '../model/outcome.js';
import { nameProblem } from '../model/path.js';
import type { Query } from '../server/query.js';
import type { CallContext } from './fault-isolation.js';
import { type Conversation, converse } from './local-client.js';
import type { Party, Questioner } from './member-fanout.js';
import { answerOf, type Caller, outcomeOf, refusedBecause } from './operation.js';
import { instanceSpec, placeOf, registerBody } from './registration.js';
import {
  type Holder,
  hasDelegated,
  isFromOtherServer,
  isSessionOf,
  sessionName,
  type Target,
  type TtlRegistration,
} from './ttl-holder.js';

export interface Kept {
  readonly instance: Instance;
  readonly revision: Revision;
  /** How long the client should wait before it renews. */
  readonly renewAfterMs: number;
  /** For a draining instance, the time after which all its callers have been notified. */
  readonly drainWaitMs: number;
}

export interface KeptCaller extends Questioner, Pick<Caller, 'ownTag'> {
  /** The source address of the request. */
  readonly address: string;
  /** The health checks that the caller delegates to the members, in the adapter's encoding. */
  readonly checks?: string | undefined;
}

interface Terms {
  readonly spec: InstanceSpec;
  readonly takeover: boolean;
  readonly secretHash: Uint8Array;
  readonly ttlMs: number;
  readonly label: string;
}

type Told = Pick<Kept, 'instance' | 'revision'>;

interface Saying {
  readonly what: string;
  readonly told: Promise<Told>;
}

/** Register options for an owner that updates its existing registration. */
const KEEPING = { isStatic: false, takeover: false };
/** Renewals per TTL, so that two in a row may fail. */
const CALLS_PER_TTL = 3;
/**
 * Maximum attempts when the session has expired or was changed concurrently through another member.
 */
const TRIES = 4;
const CROSSED: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'SESSION_EXPIRED',
  'MOVED',
  'SEQ_GAP',
  'SEQ_REUSED',
  'RESULT_DROPPED',
]);

interface KeptContext extends CallContext {
  /**
   * The fixed namespace of an adapter whose protocol has no namespaces. It is needed because
   * session names are global to the cluster.
   */
  readonly namespace?: string | undefined;
}

export class KeptRegistrations {
  readonly #context: KeptContext;
  /** In-flight registration requests on this member, by session name. */
  readonly #said = new Map<string, Saying>();

  constructor(context: KeptContext) {
    this.#context = context;
  }

  /** Registers an instance or renews its registration. Rejects with a RollcallError. */
  async keep(message: wire.RegisterTtlRequest, caller: KeptCaller): Promise<Kept> {
    const terms = this.#termsOf(message, caller);
    const told = await this.#once(terms, () => untilUncrossed(() => this.#keep(terms, caller)));
    const isDraining = terms.spec.state === 'DRAINING';
    const { readers } = this.#context.service;
    return {
      ...told,
      renewAfterMs: Math.floor(terms.ttlMs / CALLS_PER_TTL),
      drainWaitMs: isDraining ? readers.waitMs(terms.spec.service) : 0,
    };
  }

  /**
   * Renews a registration, for protocols whose heartbeat does not repeat it in full. If `update` is
   * given, it also changes the instance. Rejects like `deregister`.
   */
  renew(
    target: Target,
    caller: KeptCaller,
    alter?: (held: Instance) => InstanceSpec,
  ): Promise<Instance> {
    return this.#asHolder(target, caller, async ({ instance, node, session }, talk) => {
      const spec = alter?.(instance);
      if (spec === undefined || isSaidBy(spec, { instance, data: node.data })) await talk.touch();
      else await talk.change(registerBody(spec, KEEPING), session.lastSeq + 1);
      return instance;
    });
  }

  /**
   * Renews the registration and reports that a probe of the instance timed out, which turns a
   * healthy instance into a suspect. `timeoutMs` is the longest time from a failure to this report.
   */
  reportTimeout(target: Target, caller: KeptCaller, timeoutMs: number): Promise<void> {
    const { service, id } = target;
    return this.#asHolder(target, caller, async ({ node, session }, talk) => {
      // Check the instance's self-reported state, ignoring an operator's drain.
      if (!isHealthy(decodeSpec(service, id, node.data)!)) await talk.touch();
      else
        await talk.change({ kind: 'reportTimeout', service, id, timeoutMs }, session.lastSeq + 1);
    });
  }

  /**
   * Deregisters the instance immediately. Rejects with NO_NODE if the caller's identity has no such
   * registration, and with ID_IN_USE if another server with that identity owns it.
   */
  leave(target: Target, caller: KeptCaller): Promise<Revision> {
    return this.#asHolder(target, caller, async ({ session }, talk) => {
      return (await talk.change({ kind: 'closeSession' }, session.lastSeq + 1)).revision;
    });
  }

  /**
   * Returns the caller on whose behalf a member reports the results of `checks`: the registration's
   * owner, with the identities and permissions recorded in its session. Rejects with NO_NODE unless
   * the owner has delegated exactly these checks.
   */
  async delegatorOf(target: Target, checks: string): Promise<KeptCaller> {
    const member = { party: { identities: [MEMBER_ITSELF] }, timeoutMs: 0 };
    const { held } = await converse(this.#context, member, (talk) =>
      readRegistration(talk, target),
    );
    if (held === undefined || !hasDelegated(held.session.name, checks)) throw keepsNone(target);
    const { identities } = held.session;
    return { party: { identities }, address: held.instance.address, timeoutMs: 0 };
  }

  /**
   * Runs `action` in the registration's session if the caller owns the registration, and rejects
   * otherwise.
   */
  async #asHolder<Result>(
    target: Target,
    caller: KeptCaller,
    act: (held: TtlRegistration, talk: Conversation) => Promise<Result>,
  ): Promise<Result> {
    for (const name of ['service', 'id'] as const) {
      const problem = nameProblem(target[name]);
      if (problem !== undefined) throw invalid(`${name}: ${problem}`);
    }
    return untilUncrossed(() =>
      converse(this.#context, caller, async (talk) => {
        const { held } = await readRegistration(talk, target);
        const isOwn =
          held && isSessionOf(held.session.name, this.#holder(caller.party, held.instance));
        if (!isOwn) throw keepsNone(target);
        if (isFromOtherServer(target, caller.address, held)) throw heldByOther(held.instance);
        await join(talk, held);
        return act(held, talk);
      }),
    );
  }

  #holder(party: Party, { service, id, address, port }: InstanceSpec): Holder {
    const namespace = party.namespace || this.#context.namespace || '';
    return { identities: party.identities, namespace, service, id, address, port };
  }

  /**
   * Deduplicates concurrent requests for one session (single flight): an identical request shares
   * the result, and a different one waits its turn.
   */
  async #once(terms: Terms, say: () => Promise<Told>): Promise<Told> {
    const name = Buffer.from(terms.secretHash).toString('base64');
    const { registeredAt: _, ...spec } = terms.spec;
    const what = JSON.stringify([spec, terms.takeover, terms.ttlMs]);
    for (let other = this.#said.get(name); other !== undefined; other = this.#said.get(name)) {
      if (other.what === what) return other.told;
      await other.told.catch(() => undefined);
    }
    const told = say();
    this.#said.set(name, { what, told });
    try {
      return await told;
    } finally {
      this.#said.delete(name);
    }
  }

  #termsOf(message: wire.RegisterTtlRequest, caller: KeptCaller): Terms {
    const { ports, service } = this.#context;
    const address = placeOf(caller.address, service);
    const { ownTag } = caller;
    const spec = instanceSpec(message, { address, registeredAt: ports.wallMs(), ownTag });
    if (spec instanceof RollcallError) throw spec;
    const { takeover } = message;
    const secretHash = sessionName(this.#holder(caller.party, spec), caller.checks);
    const ttlMs = message.ttlMs || SESSION_TIMEOUT_MS_DEFAULT;
    const label = message.label || caller.address;
    const problem =
      validateBody(registerBody(spec, { isStatic: false, takeover })) ??
      validateBody({ kind: 'openSession', secretHash, timeoutMs: ttlMs, graceMs: 0, label });
    if (problem !== undefined) throw problem;
    return { spec, takeover, secretHash, ttlMs, label };
  }

  async #keep(terms: Terms, caller: KeptCaller): Promise<Told> {
    const found = await converse(this.#context, caller, async (talk) => {
      const { held, revision } = await readRegistration(talk, terms.spec);
      if (isUnchanged(held, terms)) {
        await join(talk, held);
        await talk.touch();
        return { instance: held.instance, revision };
      }
      await assertAcceptable(talk, terms, this.#context.ports.wallMs());
      const session = await share(talk, terms.secretHash);
      return session?.timeoutMs === terms.ttlMs ? keepIn(session, terms, talk) : undefined;
    });
    return (
      found ??
      converse(this.#context, caller, async (talk) => {
        const { secretHash, ttlMs: timeoutMsWanted, label } = terms;
        const wanted = { secretHash, timeoutMsWanted, graceMs: 0, label };
        // If the session already exists, this reuses it with the new TTL.
        const opened = await talk.ask({ type: 'openSession', ...wanted });
        return keepIn(outcomeOf(opened, 'attached'), terms, talk);
      })
    );
  }
}

function keepsNone({ service, id }: Target): RollcallError {
  return new RollcallError('NO_NODE', `this client has no TTL registration of ${service}/${id}`);
}

function heldByOther({ service, id, url }: Instance): RollcallError {
  const text = `${service}/${id} is now held by the server at ${url}: only that server or an operator can change it`;
  return new RollcallError('ID_IN_USE', text);
}

async function untilUncrossed<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (let tries = 1; ; tries++) {
    try {
      return await attempt();
    } catch (error) {
      if (!isRollcallError(error) || !CROSSED.has(error.code)) throw error;
      if (tries === TRIES) {
        const text = 'the registration is being changed concurrently through another member: retry the request';
        throw new RollcallError('UNAVAILABLE', text, { outcome: 'unknown', cause: error });
      }
    }
  }
}

/** Shares the session with this name. Returns undefined if this member knows no such session. */
async function share(
  talk: Conversation,
  secretHash: Uint8Array,
): Promise<SessionAttached | undefined> {
  try {
    return outcomeOf(await talk.ask({ type: 'shareSession', secretHash }), 'attached');
  } catch (error) {
    if (isRollcallError(error, 'SESSION_EXPIRED')) return undefined;
    throw error;
  }
}

/**
 * Joins the session of a registration that was just read. If it has expired since, throws an error
 * that causes a retry.
 */
async function join(talk: Conversation, { session }: TtlRegistration): Promise<void> {
  if ((await share(talk, session.name))?.session !== session.id)
    throw new RollcallError('SESSION_EXPIRED', 'the registration has just expired');
}

/**
 * Throws the error that the registration would fail with, without opening a session or writing. A
 * permission denial is left to the real registration, so that it is logged and counted. A caller
 * without the `register` permission never gets here, because it cannot read the registration.
 */
async function assertAcceptable(
  talk: Conversation,
  { spec, takeover }: Terms,
  time: number,
): Promise<void> {
  const body = registerBody(spec, { isStatic: false, takeover });
  const response = await read(talk, { type: 'previewRegister', body, time });
  const { preview } = answerOf(response, 'registration');
  if (preview.type === 'refused' && preview.code !== 'DENIED') throw refusedBecause(preview);
}

async function keepIn(
  { lastSeq }: SessionAttached,
  terms: Terms,
  talk: Conversation,
): Promise<Told> {
  const { spec, takeover } = terms;
  const { held, revision } = await readRegistration(talk, spec);
  // Only the TTL changed, or the same request has already succeeded through another member.
  if (isUnchanged(held, terms)) {
    await talk.touch();
    return { instance: held.instance, revision };
  }
  const told = await talk.change(registerBody(spec, { isStatic: false, takeover }), lastSeq + 1);
  return { instance: instanceAt(spec, outcomeOf(told, 'registered')), revision: told.revision };
}

function isUnchanged(
  held: TtlRegistration | undefined,
  { spec, secretHash, ttlMs }: Terms,
): held is TtlRegistration {
  if (held === undefined || Buffer.compare(held.session.name, secretHash) !== 0) return false;
  const { instance, node, session } = held;
  return session.timeoutMs === ttlMs && isSaidBy(spec, { instance, data: node.data });
}

async function readRegistration(talk: Conversation, { service, id }: Target) {
  const response = await read(talk, { type: 'ttlClaim', service, id });
  const { claim } = answerOf(response, 'ttlClaim');
  const instance = claim && decodeInstance(claim.node);
  const held: TtlRegistration | undefined = instance && { ...claim, instance };
  return { held, revision: response.revision };
}

function read(talk: Conversation, query: Query) {
  return talk.ask({ type: 'read', query, consistency: 'linearizable', minRevision: asRevision(0) });
}

/** Returns whether `spec` equals the stored instance data, ignoring the registration time. */
export function isSaidBy(
  spec: InstanceSpec,
  {
    instance,
    data,
  }: { readonly instance: Pick<Instance, 'registeredAt'>; readonly data: Uint8Array },
): boolean {
  const { registeredAt } = instance;
  return Buffer.compare(encodeInstance({ ...spec, registeredAt }), data) === 0;
}
