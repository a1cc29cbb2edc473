/**
 * Claims an instance ID in the catalog: chooses the ID, sends the register request, and releases
 * the ID by a deregistration or a rollback. A cancelled registration must be rolled back explicitly,
 * because its session may stay alive for other registrations.
 */

import { nextCandidateId } from '../../common/catalog/registration-spec.js';
import { decodeInstance, instancePath } from '../../common/codec/instance.js';
import type { Time } from '../../common/lib/environment.js';
import { TIMER_MS_MAX } from '../../common/lib/time/system-clock.js';
import { ignoreErrorCodes, isRollcallError, RollcallError } from '../../common/model/errors.js';
import type { Instance, InstanceSpec } from '../../common/model/instance.js';
import type { Connection } from '../core/connection.js';
import { TransactionBuilder } from '../core/node-operations.js';
import { planGet } from '../core/requests.js';
import { LINEARIZABLE, planDeregister, planRegister } from '../discovery/catalog-operations.js';
import type { CallOptions } from '../types.js';
import type { DesiredState } from './desired-state.js';
import { adoptInstance, type InstanceWrite } from './instance-writes.js';
import { type WatchedRegisterResult, withNodeWatch } from './node-watch.js';
import type { GetCallOptions, ResumableSession } from './resumable-session.js';

/**
 * Timeout for deregistering. If the cluster is unreachable, the instance is removed when its
 * session expires.
 */
export const DEREGISTER_TIMEOUT_MS = 1_500;

export interface ClaimOptions {
  readonly service: string;
  readonly id: string;
  /** Registration time, in Unix milliseconds. */
  readonly registeredAt: number;
  readonly takeover: boolean;
  readonly ifFree?: boolean | undefined;
  readonly unlessLive?: boolean | undefined;
  readonly static: boolean;
  /** Returns the IDs to try in order, starting with `id`. Unset if the caller specified the ID. */
  readonly generateIds?: ((spec: InstanceSpec) => readonly string[]) | undefined;
  /** Reserves the ID within the client. Returns false if it must try its next generated ID. */
  readonly reserveId?: ((spec: InstanceSpec) => boolean) | undefined;
  /** Set if the session may have inherited the instance from an earlier process. */
  readonly resumableSession?: ResumableSession | undefined;
}

export class IdClaim {
  readonly options: ClaimOptions;
  id: string;
  #registeredAt: number;
  #awaitsFreeId: boolean;
  /** The IDs to try. They depend on the address, so the first attempt generates them. */
  #ids: readonly string[] | undefined;
  /** The spec of the last register request. */
  #sentSpec: InstanceSpec | undefined;
  /** True if a register request was sent and its outcome is unknown. */
  mayBeRegistered = false;
  /** True if an ended registration of the same ID and session has left its rollback to this one. */
  hasInheritedRollback = false;
  /** Set while another registration has taken over the ID, which this claim must not displace. */
  replacement: RollcallError | undefined;
  /** True once the registration was lost. Any other live holder of the ID is then its successor. */
  wasLost = false;

  constructor(options: ClaimOptions) {
    this.options = options;
    this.id = options.id;
    this.#awaitsFreeId = options.ifFree === true;
    this.#registeredAt = options.registeredAt;
  }

  /** Number of alternative generated IDs. It is 0 if the caller specified the ID. */
  get alternativeIdCount(): number {
    return (this.#ids?.length ?? 1) - 1;
  }

  get isWaitingForId(): boolean {
    return this.replacement !== undefined || this.#awaitsFreeId;
  }

  takeNextId(): void {
    this.id = nextCandidateId(this.id, this.#ids!);
  }

  toWrite({ fields, ...health }: DesiredState, address: string): InstanceWrite {
    const identity = {
      service: this.options.service,
      id: this.id,
      registeredAt: health.registeredAt ?? this.#registeredAt,
    };
    return { ...health, spec: { ...fields, ...identity, address } };
  }

  /**
   * Registers the instance. If a generated instance ID is already in use by another server, the
   * next generated ID is tried.
   */
  async register(
    connection: Connection,
    write: InstanceWrite,
    getOptions: GetCallOptions,
  ): Promise<WatchedRegisterResult> {
    this.#ids ??= this.options.generateIds?.(write.spec);
    for (let remainingIds = this.alternativeIdCount; ; remainingIds--) {
      const spec = { ...write.spec, id: this.id };
      try {
        if (this.options.reserveId?.(spec) === false)
          throw new RollcallError('ID_IN_USE', `this client already uses the ID ${spec.id}`);
        const result = await this.#adoptOrRegister(connection, { ...write, spec }, getOptions);
        this.mayBeRegistered = false;
        this.replacement = undefined;
        this.#awaitsFreeId = false;
        // An adopted instance keeps its registration time.
        this.#registeredAt = result.instance.registeredAt;
        return result;
      } catch (error) {
        if (!isRollcallError(error, 'ID_IN_USE')) throw error;
        if (this.replacement !== undefined) throw error;
        if (remainingIds === 0) throw await withHolderDetails(connection, spec, error);
        this.takeNextId();
      }
    }
  }

  /** Removes this incarnation, unless a later register request has left that to `rollBack`. */
  async deregister(
    connection: Connection,
    incarnation: Instance['incarnation'],
    failure: string,
  ): Promise<void> {
    if (this.mayBeRegistered || connection.endError !== undefined) return;
    const { service, static: isStatic } = this.options;
    const target = { service, id: this.id, incarnation, inSession: true, reason: failure };
    try {
      // Ignore errors that mean that the instance is already gone or replaced.
      await connection
        .call(planDeregister(target), isStatic ? {} : { timeoutMs: DEREGISTER_TIMEOUT_MS })
        .catch(ignoreErrorCodes('NO_NODE', 'REPLACED'));
    } catch (error) {
      // The session may outlive this registration, so keep trying for as long as it lives.
      if (!isStatic)
        connection
          .call({ ...planDeregister(target), isCleanup: true }, { timeoutMs: TIMER_MS_MAX })
          .catch(() => undefined);
      throw error;
    }
  }

  /**
   * Removes the instance if a register request with an unknown outcome created it. The removal is
   * ordered after all earlier requests. It cannot distinguish the instances of one session, so it
   * is left to the session's other claim to this ID if `findOtherClaim` returns one.
   */
  async rollBack(connection: Connection, findOtherClaim: () => IdClaim | undefined): Promise<void> {
    const isNeeded = this.mayBeRegistered || this.hasInheritedRollback;
    if (!isNeeded || connection.endError !== undefined) return;
    const otherClaim = this.options.static ? undefined : findOtherClaim();
    if (otherClaim !== undefined) {
      otherClaim.hasInheritedRollback = true;
      return;
    }
    const rollback = this.options.static
      ? rollBackStatic(connection, this.#sentSpec!)
      : rollBackEphemeral(connection, instancePath(this.options.service, this.id));
    await rollback.catch(() => undefined);
  }

  /** Adopts the instance if the session has inherited it, and registers it otherwise. */
  async #adoptOrRegister(
    connection: Connection,
    write: InstanceWrite,
    getOptions: GetCallOptions,
  ): Promise<WatchedRegisterResult> {
    const { resumableSession } = this.options;
    const path = instancePath(write.spec.service, write.spec.id);
    const inherited = resumableSession && (await resumableSession.prepare(connection, getOptions));
    const adopted = inherited?.has(path)
      ? await adoptInstance(connection, write, getOptions)
      : undefined;
    const result = adopted ?? (await this.#sendRegister(connection, write, getOptions()));
    inherited?.delete(path);
    return result;
  }

  /** Sends the register request, and records whether a failure needs a rollback. */
  async #sendRegister(
    connection: Connection,
    { spec, checks, maintenance, isHostMaintenance, protocolData }: InstanceWrite,
    options: CallOptions,
  ): Promise<WatchedRegisterResult> {
    const { takeover, static: isStatic } = this.options;
    const ifFree = this.isWaitingForId;
    // A static instance has no session to lose, and nothing marks its predecessor in a backup.
    const unlessLive = !ifFree && !isStatic && (this.wasLost || this.options.unlessLive === true);
    const plan = planRegister(spec, {
      checks,
      maintenance,
      isHostMaintenance,
      protocolData,
      takeover: takeover && !ifFree && !this.wasLost,
      ifFree,
      unlessLive,
      static: isStatic,
    });
    const previous = { mayBeRegistered: this.mayBeRegistered, spec: this.#sentSpec };
    this.mayBeRegistered = true;
    this.#sentSpec = spec;
    try {
      return await connection.call(withNodeWatch(plan, connection.watches), options);
    } catch (error) {
      if (isRollcallError(error) && error.outcome === 'not-applied') {
        this.mayBeRegistered = previous.mayBeRegistered;
        this.#sentSpec = previous.spec;
      }
      throw error;
    }
  }
}

/** Waits for a rollback, but at most `DEREGISTER_TIMEOUT_MS`. */
export function waitForRollback(time: Time, rollback: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    const cancelTimer = time.after(DEREGISTER_TIMEOUT_MS, resolve);
    void rollback.then(cancelTimer).then(() => resolve());
  });
}

/**
 * Adds the URL and registration time of the server that is using the ID to an ID_IN_USE error,
 * which helps the user decide what to do.
 */
async function withHolderDetails(
  connection: Connection,
  { service, id }: InstanceSpec,
  rejection: RollcallError,
): Promise<RollcallError> {
  const plan = planGet(instancePath(service, id), LINEARIZABLE);
  const node = await connection
    .call(plan, { timeoutMs: DEREGISTER_TIMEOUT_MS })
    .catch(() => undefined);
  const existingInstance = node && decodeInstance(node);
  if (node === undefined || existingInstance === undefined) return rejection;
  const registeredSince = new Date(node.stat.createTime).toISOString();
  const staticSuffix = node.stat.kind === 'ephemeral' ? '' : ' until it is deregistered';
  const text = `${service}/${id} is ${existingInstance.url}, registered since ${registeredSince}${staticSuffix}`;
  return new RollcallError('ID_IN_USE', `the instance ID is in use: ${text}`, { cause: rejection });
}

/** Deletes the instance's node if this connection's session owns it. */
async function rollBackEphemeral(connection: Connection, path: string): Promise<void> {
  // The session may still be opening. Its ID is known by the time that this write is sent.
  const guard = {
    path,
    get owner() {
      return connection.sessionManager.id;
    },
  };
  const deletion = new TransactionBuilder().delete(path).toPlan();
  const transact = { ...deletion.message.transact, guards: [guard] };
  const plan = { ...deletion, message: { ...deletion.message, transact } };
  // Use the maximum timeout. Other registrations may keep the session alive through an outage, and
  // the register request may have been applied before it.
  await connection.call({ ...plan, isCleanup: true }, { timeoutMs: TIMER_MS_MAX });
}

/**
 * Deregisters a static instance if this claim created it. There is no owning session, so it is
 * identified by address, port and registration time.
 */
async function rollBackStatic(connection: Connection, spec: InstanceSpec): Promise<void> {
  const { service, id } = spec;
  const callOptions = { timeoutMs: DEREGISTER_TIMEOUT_MS };
  const node = await connection.call(planGet(instancePath(service, id), LINEARIZABLE), callOptions);
  const instance = node === undefined ? undefined : decodeInstance(node);
  if (
    instance === undefined ||
    node?.stat.kind === 'ephemeral' ||
    !isSameRegistration(instance, spec)
  )
    return;
  const { incarnation } = instance;
  await connection.call(
    planDeregister({ service, id, incarnation, inSession: false }),
    callOptions,
  );
}

function isSameRegistration(
  instance: InstanceSpec,
  { address, port, registeredAt }: InstanceSpec,
): boolean {
  return (
    instance.address === address && instance.port === port && instance.registeredAt === registeredAt
  );
}
