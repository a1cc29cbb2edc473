/**
 * TTL registrations, for every protocol and through any member. `ttl-holder.ts` decides who holds
 * one.
 *
 * Invariants: an unchanged renewal writes nothing. Every request of a session renews it, so a
 * request joins a session only after it has been accepted.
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
  /** When to say it again. */
  readonly renewAfterMs: number;
  /** When it drains: after so long all of its callers have heard of it. */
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

/** Of somebody who has the place already. */
const KEEPING = { isStatic: false, takeover: false };
/** Calls within a ttl, so that two in a row may fail. */
const CALLS_PER_TTL = 3;
/** Its session has ended, or was changed through another member meanwhile: it is looked for again, so often at most. */
const TRIES = 4;
const CROSSED: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'SESSION_EXPIRED',
  'MOVED',
  'SEQ_GAP',
  'SEQ_REUSED',
  'RESULT_DROPPED',
]);

interface KeptContext extends CallContext {
  /** Of a door whose callers are all in one: their protocol has no word for it, and sessions are those of the whole cluster. */
  readonly namespace?: string | undefined;
}

export class KeptRegistrations {
  readonly #context: KeptContext;
  /** Under way at this member, by their session's name. */
  readonly #said = new Map<string, Saying>();

  constructor(context: KeptContext) {
    this.#context = context;
  }

  /** Registers, or says that the server lives. Rejects with a RollcallError. */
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
   * Renews a registration, and changes it if `alter` is given, for a protocol that does not repeat
   * it in full. Rejects like `leave`.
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
   * Renews the registration, and reports that a probe of the instance got no response. A healthy
   * instance becomes a suspect. `timeoutMs` is the longest time from a failure to this report.
   */
  reportTimeout(target: Target, caller: KeptCaller, timeoutMs: number): Promise<void> {
    const { service, id } = target;
    return this.#asHolder(target, caller, async ({ node, session }, talk) => {
      // The instance's own state, without an operator's drain.
      if (!isHealthy(decodeSpec(service, id, node.data)!)) await talk.touch();
      else
        await talk.change({ kind: 'reportTimeout', service, id, timeoutMs }, session.lastSeq + 1);
    });
  }

  /**
   * Deregisters at once. Rejects with NO_NODE if the caller's identity has no such registration,
   * and with ID_IN_USE if another server with that identity holds it.
   */
  leave(target: Target, caller: KeptCaller): Promise<Revision> {
    return this.#asHolder(target, caller, async ({ session }, talk) => {
      return (await talk.change({ kind: 'closeSession' }, session.lastSeq + 1)).revision;
    });
  }

  /**
   * The caller as which a member reports the results of `checks`: the holder, with the identities
   * and permissions that its session has on record. Rejects with NO_NODE unless the holder has
   * delegated exactly these checks.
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

  /** Runs `act` in the registration's session, if the caller is its holder. */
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

  /** Who says the same meanwhile gets the same answer; who says something else waits for his turn. */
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
        // Or the one that there is, with the ttl that is wanted now.
        const opened = await talk.ask({ type: 'openSession', ...wanted });
        return keepIn(outcomeOf(opened, 'attached'), terms, talk);
      })
    );
  }
}

function keepsNone({ service, id }: Target): RollcallError {
  return new RollcallError('NO_NODE', `this caller keeps no ${service}/${id}`);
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
        const text = 'it is being changed through another member as well: say it again';
        throw new RollcallError('UNAVAILABLE', text, { outcome: 'unknown', cause: error });
      }
    }
  }
}

/** Undefined: as far as this member knows there is none. */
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

/** Joins the session that was read. If it has ended since, the request is tried again. */
async function join(talk: Conversation, { session }: TtlRegistration): Promise<void> {
  if ((await share(talk, session.name))?.session !== session.id)
    throw new RollcallError('SESSION_EXPIRED', 'the registration has just ended');
}

/**
 * Rejects as the registration would, but without a session and without a write. A denial is left to
 * the registration itself, so that it is logged and counted. A caller without `register` never gets
 * here: it may not read the registration.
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
  // Only the TTL was new, or the same request has succeeded through another member.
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

/** When it was registered is its own business. */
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
