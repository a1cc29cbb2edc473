/**
 * An id on the roll: what is to be said of its instance, asking for it, and taking back what was asked for. A claim whose answer
 * nobody waits for must not stand in a session that lives on for others.
 */

import { idAfter } from '../../catalog/spec.js';
import { decodeInstance, instancePath } from '../../codec/instance.js';
import { placeProblem } from '../../codec/instance-address.js';
import type { Time } from '../../lib/environment.js';
import { TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import type { InstanceSpec } from '../../model/instance.js';
import type { Connection } from '../core/connection.js';
import { sharedLimit, underLimit } from '../core/deadline.js';
import { planGet } from '../core/operation.js';
import { TransactionBuilder } from '../core/tree-calls.js';
import { check, checkRequest, checkState } from '../core/validate.js';
import { planDeregister, planRegister, planUpdate, type Registered } from '../discovery/catalog.js';
import type { CallOptions, InstancePatch } from '../types.js';

/** How long leaving the roll may take; out of reach, an instance leaves by the end of its session. */
export const LEAVE_MS_MAX = 1_500;
const LINEARIZABLE = { consistency: 0, minRevision: 0 };
/** Reasons to try again later rather than to give up. */
const PASSING: ReadonlySet<string> = new Set([
  'TIMEOUT',
  'SESSION_EXPIRED',
  'CLOSED',
  'MOVED',
  // Another one has taken its place, or is about to: this is registered there, too.
  'WRONG_CLUSTER',
  // Tokens and certificates end, and are renewed while their servers run.
  'UNAUTHENTICATED',
]);
/** What a claim is answered that went with its session. */
export const MOOT: ReadonlySet<string> = new Set([...PASSING, 'REPLACED', 'NO_NODE']);

export function isPassing({ code, retryable }: RollcallError): boolean {
  return retryable || PASSING.has(code);
}

export interface ClaimTerms {
  readonly takeover: boolean;
  readonly static: boolean;
}

interface ClaimHost {
  readonly time: Time;
  /** Aborts when nobody wants it any more. */
  readonly over: AbortSignal;
  /** Of our choice, in the order in which they are asked for. */
  readonly ids?: readonly string[] | undefined;
}

export class Claim {
  readonly terms: ClaimTerms;
  readonly #host: ClaimHost;
  readonly #ids: readonly string[];
  /** As it is to be. */
  spec: InstanceSpec;
  /** As the roll was told last. */
  told: InstanceSpec | undefined;
  /** An id was asked for, and whether it was given is not known. */
  mayStand = false;

  constructor(host: ClaimHost, spec: InstanceSpec, terms: ClaimTerms) {
    this.#host = host;
    this.#ids = host.ids ?? [spec.id];
    this.spec = spec;
    this.terms = terms;
  }

  /** How many ids it can have instead of its own; none when its owner has named it. */
  get otherIds(): number {
    return this.#ids.length - 1;
  }

  takeNextId(): void {
    this.spec = { ...this.spec, id: idAfter(this.spec.id, this.#ids) };
  }

  /** Whoever has an id of our choice keeps it: the next is asked for. */
  async ask(connection: Connection, { timeoutMs, signal }: CallOptions): Promise<Registered> {
    const { time } = this.#host;
    const limit = timeoutMs === undefined ? undefined : sharedLimit(timeoutMs, () => time.nowMs());
    for (let others = this.otherIds; ; others--) {
      try {
        return await this.#askOnce(connection, { timeoutMs: limit?.takeMs(), signal });
      } catch (error) {
        if (!isRollcallError(error, 'ID_IN_USE')) throw error;
        if (others === 0) throw await withHolder(connection, this.spec, error);
        this.takeNextId();
      }
    }
  }

  /** Removes what was asked for if it stands; goes after whatever was sent before. */
  async takeBack(connection: Connection): Promise<void> {
    if (!this.mayStand || connection.end !== undefined) return;
    const taken = this.terms.static ? takeBackStatic : takeBackOwned;
    await taken(connection, this.spec).catch(() => undefined);
  }

  async #askOnce(connection: Connection, { timeoutMs, signal }: CallOptions): Promise<Registered> {
    const { spec } = this;
    const { time, over } = this.#host;
    this.mayStand = true;
    try {
      const plan = planRegister(spec, this.terms);
      const limits = { time, timeoutMs: undefined, signal, over };
      const registered = await underLimit(limits, (limit) =>
        connection.call(plan, { timeoutMs, signal: limit }),
      );
      this.mayStand = false;
      this.told = spec;
      return registered;
    } catch (error) {
      if (isRollcallError(error) && error.outcome === 'not-applied') this.mayStand = false;
      throw error;
    }
  }
}

/** The refusal of an id, with who has it since when: what to do depends on that. */
async function withHolder(
  connection: Connection,
  { service, id }: InstanceSpec,
  refusal: RollcallError,
): Promise<RollcallError> {
  const plan = planGet(instancePath(service, id), LINEARIZABLE);
  const node = await connection.call(plan, { timeoutMs: LEAVE_MS_MAX }).catch(() => undefined);
  const holder = node && decodeInstance(node);
  if (node === undefined || holder === undefined) return refusal;
  const since = new Date(node.stat.createTime).toISOString();
  const stays = node.stat.kind === 'ephemeral' ? '' : ' until it is deregistered';
  const text = `${service}/${id} is ${holder.url}, on the roll since ${since}${stays}`;
  return new RollcallError('ID_IN_USE', `the id is in use: ${text}`, { cause: refusal });
}

/** If this session has the id. */
async function takeBackOwned(connection: Connection, { service, id }: InstanceSpec): Promise<void> {
  const owner = connection.keeper.id;
  if (owner === undefined) return;
  const path = instancePath(service, id);
  const plan = new TransactionBuilder().check(path, { owner }).delete(path).plan();
  // For as long as others keep the session: what was asked for may yet be applied when it is resumed.
  await connection.call(plan, { timeoutMs: TIMER_MS_MAX });
}

/** If it is the one that was asked for: no session tells whose it is, but what it says of itself does. */
async function takeBackStatic(connection: Connection, spec: InstanceSpec): Promise<void> {
  const { service, id } = spec;
  const terms = { timeoutMs: LEAVE_MS_MAX };
  const node = await connection.call(planGet(instancePath(service, id), LINEARIZABLE), terms);
  const found = node === undefined ? undefined : decodeInstance(node);
  if (found === undefined || node?.stat.kind === 'ephemeral' || !isSame(found, spec)) return;
  const { incarnation } = found;
  await connection.call(planDeregister({ service, id, incarnation, inSession: false }), terms);
}

function isSame(found: InstanceSpec, { address, port, registeredAt }: InstanceSpec): boolean {
  return found.address === address && found.port === port && found.registeredAt === registeredAt;
}

const FIXED = ['service', 'id', 'registeredAt'] as const;

/** What a registration may be told to change of itself: pure. The fields by which it is known stay. */
export function patched(spec: InstanceSpec, patch: InstancePatch): InstanceSpec {
  check('patch', typeof patch === 'object' && patch !== null, 'the fields to change');
  for (const field of FIXED) check(`patch.${field}`, !(field in patch), 'left as it is');
  checkState(patch.state);
  const stated = Object.entries(patch).filter(([, value]) => value !== undefined);
  const wanted: InstanceSpec = { ...spec, ...Object.fromEntries(stated) };
  checkSpec(wanted);
  // What can never be sent is refused now: the next registration would fail for it.
  planUpdate(wanted, 0);
  return wanted;
}

/** Whether others can find it there; what is no text is refused with the rest of the request. */
export function checkSpec(spec: InstanceSpec): void {
  const { address, protocol, basePath } = spec;
  const isText = [address, protocol, basePath].every((field) => typeof field === 'string');
  if (isText) checkRequest(placeProblem(spec));
}

/** Without a change that was refused; what later ones have said of the same fields stays. */
export function takenBack(
  spec: InstanceSpec,
  patch: InstancePatch,
  former: InstanceSpec,
): InstanceSpec {
  const fields = Object.keys(patch) as (keyof InstancePatch)[];
  const refused = fields.filter((field) => spec[field] === patch[field]);
  return { ...spec, ...Object.fromEntries(refused.map((field) => [field, former[field]])) };
}
