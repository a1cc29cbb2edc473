/**
 * Claims an instance ID in the catalog: holds the desired instance spec, sends the register
 * request, and rolls it back if necessary. An abandoned claim must be rolled back, because its
 * session may stay alive for other registrations.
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

/**
 * Timeout for deregistering. If the cluster is unreachable, the instance is removed when its
 * session expires.
 */
export const LEAVE_MS_MAX = 1_500;
const LINEARIZABLE = { consistency: 0, minRevision: 0 };
/** Error codes after which a registration is retried instead of abandoned. */
const PASSING: ReadonlySet<string> = new Set([
  'TIMEOUT',
  'SESSION_EXPIRED',
  'CLOSED',
  'MOVED',
  // The cluster was or is being replaced, and the instance must register with the new one too.
  'WRONG_CLUSTER',
  // Tokens and certificates expire and are renewed while the server is running.
  'UNAUTHENTICATED',
]);
/** Error codes that an update can get when its registration was lost along with its session. */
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
  /** Aborts when the registration ends. */
  readonly over: AbortSignal;
  /** Generated instance IDs, in the order in which they are tried. */
  readonly ids?: readonly string[] | undefined;
}

export class Claim {
  readonly terms: ClaimTerms;
  readonly #host: ClaimHost;
  readonly #ids: readonly string[];
  /** The desired instance spec. */
  spec: InstanceSpec;
  /** The spec that was last written to the catalog. */
  told: InstanceSpec | undefined;
  /** True if a register request was sent and its outcome is unknown. */
  mayStand = false;

  constructor(host: ClaimHost, spec: InstanceSpec, terms: ClaimTerms) {
    this.#host = host;
    this.#ids = host.ids ?? [spec.id];
    this.spec = spec;
    this.terms = terms;
  }

  /** Number of alternative generated IDs. It is 0 if the caller specified the ID. */
  get otherIds(): number {
    return this.#ids.length - 1;
  }

  takeNextId(): void {
    this.spec = { ...this.spec, id: idAfter(this.spec.id, this.#ids) };
  }

  /**
   * Registers the instance. If a generated ID is in use, its holder keeps it and the next candidate
   * is tried.
   */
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

  /**
   * Removes the instance if a register request with an unknown outcome created it. The removal is
   * ordered after all earlier requests.
   */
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

/**
 * Adds the current holder and its registration time to an ID_IN_USE error, which helps the user
 * decide what to do.
 */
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
  const text = `${service}/${id} is ${holder.url}, registered since ${since}${stays}`;
  return new RollcallError('ID_IN_USE', `the instance ID is in use: ${text}`, { cause: refusal });
}

/** Deletes the instance's node if this connection's session owns it. */
async function takeBackOwned(connection: Connection, { service, id }: InstanceSpec): Promise<void> {
  const owner = connection.keeper.id;
  if (owner === undefined) return;
  const path = instancePath(service, id);
  const plan = new TransactionBuilder().check(path, { owner }).delete(path).plan();
  // Wait as long as other registrations keep the session alive, because the register request may
  // still be applied when the session resumes.
  await connection.call(plan, { timeoutMs: TIMER_MS_MAX });
}

/**
 * Deregisters a static instance if this claim created it. There is no owning session, so it is
 * identified by address, port and registration time.
 */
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

/** Returns the spec with a validated patch applied. The identifying fields cannot be changed. */
export function patched(spec: InstanceSpec, patch: InstancePatch): InstanceSpec {
  check('patch', typeof patch === 'object' && patch !== null, 'an object with the fields to change');
  for (const field of FIXED) check(`patch.${field}`, !(field in patch), 'omitted, because it cannot be changed');
  checkState(patch.state);
  const stated = Object.entries(patch).filter(([, value]) => value !== undefined);
  const wanted: InstanceSpec = { ...spec, ...Object.fromEntries(stated) };
  checkSpec(wanted);
  // Reject a spec that cannot be sent now, because it would make the next re-registration fail.
  planUpdate(wanted, 0);
  return wanted;
}

/**
 * Validates the address fields of a spec. Non-string values are left to the general request
 * validation.
 */
export function checkSpec(spec: InstanceSpec): void {
  const { address, protocol, basePath } = spec;
  const isText = [address, protocol, basePath].every((field) => typeof field === 'string');
  if (isText) checkRequest(placeProblem(spec));
}

/** Reverts a rejected patch, except for fields that later patches have changed again. */
export function takenBack(
  spec: InstanceSpec,
  patch: InstancePatch,
  former: InstanceSpec,
): InstanceSpec {
  const fields = Object.keys(patch) as (keyof InstancePatch)[];
  const refused = fields.filter((field) => spec[field] === patch[field]);
  return { ...spec, ...Object.fromEntries(refused.map((field) => [field, former[field]])) };
}
