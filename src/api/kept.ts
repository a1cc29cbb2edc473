/**
 * Registered for as long as a client says so again, in whatever protocol, through whichever member. Each such registration has a
 * session of its own, whose name follows from who asks, and for what: so any member finds it, and none has to remember it.
 * Invariant: saying the same again writes nothing.
 */

import { createHash } from 'node:crypto';
import { validateBody } from '../codec/command.js';
import {
  decodeInstance,
  decodeSpec,
  encodeInstance,
  instanceAt,
  instancePath,
} from '../codec/instance.js';
import type * as wire from '../gen/index.js';
import { MEMBER_ITSELF } from '../types/access.js';
import { type ErrorCode, invalid, isRollcallError, RollcallError } from '../types/errors.js';
import { asRevision, type Revision, type SessionId } from '../types/ids.js';
import { type Instance, type InstanceSpec, isHealthy } from '../types/instance.js';
import { SESSION_TIMEOUT_MS_DEFAULT } from '../types/limits.js';
import type { TreeNode } from '../types/node.js';
import type { SessionAttached } from '../types/outcome.js';
import { nameProblem } from '../types/path.js';
import { shownBy } from '../types/shares.js';
import type { CallContext } from './attach.js';
import { type Conversation, converse } from './conversation.js';
import { answerOf, type Caller, outcomeOf } from './operation.js';
import type { Party, Questioner } from './others.js';
import { instanceSpec, placeOf, registerBody } from './registration.js';

export interface Kept {
  readonly instance: Instance;
  readonly revision: Revision;
  /** When to say it again. */
  readonly againMs: number;
  /** When it drains: after so long all of its callers have heard of it. */
  readonly drainWaitMs: number;
}

export interface KeptCaller extends Questioner, Pick<Caller, 'ownTag'> {
  /** That he calls from. */
  readonly address: string;
}

/** What a registration is known by, besides who asks. */
type Named = Pick<InstanceSpec, 'service' | 'id'>;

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
  ...(['SESSION_EXPIRED', 'MOVED', 'SEQ_GAP', 'SEQ_REUSED', 'RESULT_DROPPED'] as const),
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
  async keep(message: wire.KeepRequest, caller: KeptCaller): Promise<Kept> {
    const terms = this.#termsOf(message, caller);
    const told = await this.#once(terms, () => untilUncrossed(() => this.#keep(terms, caller)));
    const isDraining = terms.spec.state === 'DRAINING';
    const { readers } = this.#context.service;
    return {
      ...told,
      againMs: Math.floor(terms.ttlMs / CALLS_PER_TTL),
      drainWaitMs: isDraining ? readers.waitMs(terms.spec.service) : 0,
    };
  }

  /**
   * Says that the server lives, and perhaps something else of it, for a protocol that does not repeat the whole. Rejects with NO_NODE
   * when the same caller keeps none by that name. Undefined: he may not read what he keeps. A member that renews for somebody else is
   * `MEMBER_ITSELF` with him behind it.
   */
  renew(
    named: Named,
    caller: KeptCaller,
    alter?: (held: Instance) => InstanceSpec,
  ): Promise<Instance | undefined> {
    return untilUncrossed(() =>
      converse(this.#context, caller, async (talk) => {
        const { session, lastSeq } = await this.#sessionOf(named, caller, talk);
        const { node } = await readPlace(talk, named);
        const held = ownOf(session, node);
        const isHidden = node === undefined && !caller.party.identities.includes(MEMBER_ITSELF);
        if (held === undefined && !isHidden) throw keepsNone(named);
        const spec = held && alter?.(held.instance);
        if (spec === undefined || isSaidBy(spec, held!)) await talk.touch();
        else await talk.change(registerBody(spec, KEEPING), lastSeq + 1);
        return held?.instance;
      }),
    );
  }

  /**
   * Renews the registration, and reports that a probe of the instance got no response. A healthy
   * instance becomes a suspect. `timeoutMs` is the longest time from a failure to this report.
   */
  reportTimeout(named: Named, caller: KeptCaller, timeoutMs: number): Promise<void> {
    const { service, id } = named;
    return untilUncrossed(() =>
      converse(this.#context, caller, async (talk) => {
        const { session, lastSeq } = await this.#sessionOf(named, caller, talk);
        const held = ownOf(session, (await readPlace(talk, named)).node);
        if (held === undefined) throw keepsNone(named);
        // The instance's own state, without an operator's drain.
        if (!isHealthy(decodeSpec(service, id, held.data)!)) await talk.touch();
        else await talk.change({ kind: 'reportTimeout', service, id, timeoutMs }, lastSeq + 1);
      }),
    );
  }

  /** Ends it at once. Rejects with NO_NODE when the same caller keeps none by that name. */
  async leave(named: Named, caller: KeptCaller): Promise<Revision> {
    return untilUncrossed(() =>
      converse(this.#context, caller, async (talk) => {
        const session = await this.#sessionOf(named, caller, talk);
        return (await talk.change({ kind: 'closeSession' }, session.lastSeq + 1)).revision;
      }),
    );
  }

  async #sessionOf(
    named: Named,
    { party }: KeptCaller,
    talk: Conversation,
  ): Promise<SessionAttached> {
    for (const name of ['service', 'id'] as const) {
      const problem = nameProblem(named[name]);
      if (problem !== undefined) throw invalid(`${name}: ${problem}`);
    }
    // This member may be behind the one that took the registration.
    await readPlace(talk, named);
    const session = await share(talk, this.#sessionName(party, named));
    if (session === undefined) throw keepsNone(named);
    return session;
  }

  /** The same wherever the caller calls from: its address may change between two calls. */
  #sessionName({ identities, namespace }: Party, { service, id }: Named): Uint8Array {
    const place = namespace || this.#context.namespace || '';
    const what = JSON.stringify([shownBy(identities) ?? '', place, service, id]);
    const digest = createHash('sha256').update(what).digest();
    const name = new Uint8Array(HASH_BYTES).fill(0xff);
    name.set(digest.subarray(MARK_BYTES), MARK_BYTES);
    return name;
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

  #termsOf(message: wire.KeepRequest, caller: KeptCaller): Terms {
    const { ports, service } = this.#context;
    const address = placeOf(caller.address, service);
    const { ownTag } = caller;
    const spec = instanceSpec(message, { address, registeredAt: ports.wallMs(), ownTag });
    if (spec instanceof RollcallError) throw spec;
    const { takeover } = message;
    const secretHash = this.#sessionName(caller.party, spec);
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

function keepsNone({ service, id }: Named): RollcallError {
  return new RollcallError('NO_NODE', `this caller keeps no ${service}/${id}`);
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

async function keepIn(
  { session, lastSeq }: SessionAttached,
  { spec, takeover }: Terms,
  talk: Conversation,
): Promise<Told> {
  const { node, revision } = await readPlace(talk, spec);
  const held = ownOf(session, node);
  if (held !== undefined && isSaidBy(spec, held)) {
    await talk.touch();
    return { instance: held.instance, revision };
  }
  const isElsewhere =
    held !== undefined &&
    (held.instance.address !== spec.address || held.instance.port !== spec.port);
  if (isElsewhere && !takeover) {
    const text = `${spec.service}/${spec.id} is kept by a server at ${held.instance.url}: choose another id, wait until that is gone, or take its place with takeover`;
    throw new RollcallError('ID_IN_USE', text);
  }
  const told = await talk.change(registerBody(spec, { isStatic: false, takeover }), lastSeq + 1);
  return { instance: instanceAt(spec, outcomeOf(told, 'registered')), revision: told.revision };
}

/** Whoever may only register sees what is his own; of all else nothing is said. */
async function readPlace(talk: Conversation, { service, id }: Named) {
  const query = { type: 'get', path: instancePath(service, id) } as const;
  const read = { type: 'read', query, consistency: 'linearizable', floor: asRevision(0) } as const;
  try {
    const answer = await talk.ask(read);
    return { node: answerOf(answer, 'node').node, revision: answer.revision };
  } catch (error) {
    if (isRollcallError(error, 'DENIED')) return { node: undefined, revision: asRevision(0) };
    throw error;
  }
}

interface Held {
  readonly instance: Instance;
  readonly data: Uint8Array;
}

function ownOf(session: SessionId, node: TreeNode | undefined): Held | undefined {
  if (node?.stat.owner !== session) return undefined;
  const instance = decodeInstance(node);
  return instance && { instance, data: node.data };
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

const HASH_BYTES = 32;
/** No hash of a client's secret begins so, but for one in 2^64: nobody attaches to such a session by a secret. */
const MARK_BYTES = 8;
