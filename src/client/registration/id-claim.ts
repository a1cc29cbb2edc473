/**
 * Claims an instance ID in the catalog: holds the desired instance spec, sends the register
 * request, and rolls it back if necessary. A cancelled registration must be rolled back explicitly,
 * because its session may stay alive for other registrations.
 */

import { nextCandidateId } from '../../catalog/registration-spec.js';
import { type CheckInput, parseChecks, ReportedChecks } from '../../catalog/reported-checks.js';
import { decodeInstance, instancePath } from '../../codec/instance.js';
import { validateInstanceUrl } from '../../codec/instance-address.js';
import type { Time } from '../../lib/environment.js';
import { TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import type { CheckReport } from '../../model/health-check.js';
import type { InstanceSpec } from '../../model/instance.js';
import type { ProtocolData } from '../../model/instance-extension.js';
import { TEXT_BYTES_MAX } from '../../model/limits.js';
import type { Connection } from '../core/connection.js';
import { createSharedDeadline, withDeadline } from '../core/deadline.js';
import { TransactionBuilder } from '../core/node-operations.js';
import { planGet } from '../core/operation.js';
import {
  check,
  checkOptions,
  checkRequest,
  checkState,
  checkText,
} from '../core/validate-arguments.js';
import { LINEARIZABLE, planDeregister, planUpdate } from '../discovery/catalog-operations.js';
import type { CallOptions, InstancePatch } from '../types.js';
import { adoptInstance, type DesiredInstance, registerInstance } from './instance-writes.js';
import type { WatchedRegisterResult } from './node-watch.js';
import type { GetCallOptions, ResumableSession } from './resumable-session.js';

/**
 * Timeout for deregistering. If the cluster is unreachable, the instance is removed when its
 * session expires.
 */
export const DEREGISTER_TIMEOUT_MS = 1_500;
/** Error codes after which a registration is retried instead of abandoned. */
const TRANSIENT_CODES: ReadonlySet<string> = new Set([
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
export const LOST_REGISTRATION_CODES: ReadonlySet<string> = new Set([
  ...TRANSIENT_CODES,
  'REPLACED',
  'NO_NODE',
]);

export function isTransient({ code, retryable }: RollcallError): boolean {
  return retryable || TRANSIENT_CODES.has(code);
}

export interface ClaimOptions {
  readonly takeover: boolean;
  readonly static: boolean;
  readonly protocolData?: ProtocolData | undefined;
  /** The first results of the instance's health checks. */
  readonly checks: readonly CheckReport[];
  /** The reason for maintenance mode, if the instance starts in it. */
  readonly maintenance?: string | undefined;
}

interface ClaimDeps {
  readonly time: Time;
  /** Aborts when the registration ends. */
  readonly closeSignal: AbortSignal;
  /** Generated instance IDs, in the order in which they are tried. */
  readonly ids?: readonly string[] | undefined;
  readonly resumableSession?: ResumableSession | undefined;
}

/** A maintenance setting. Each change creates a new object, so they are compared by identity. */
interface MaintenanceMode {
  readonly reason: string | undefined;
}

export class IdClaim {
  readonly options: ClaimOptions;
  readonly #deps: ClaimDeps;
  readonly #ids: readonly string[];
  /** The desired instance spec. */
  spec: InstanceSpec;
  /** The spec that was last written to the catalog. */
  writtenSpec: InstanceSpec | undefined;
  readonly checks: ReportedChecks;
  maintenance: MaintenanceMode;
  writtenMaintenance: MaintenanceMode | undefined;
  /** True if a register request was sent and its outcome is unknown. */
  mayBeRegistered = false;
  /** True if an ended registration of the same ID and session has left its rollback to this one. */
  hasInheritedRollback = false;

  constructor(deps: ClaimDeps, spec: InstanceSpec, options: ClaimOptions) {
    this.#deps = deps;
    this.#ids = deps.ids ?? [spec.id];
    this.spec = spec;
    this.options = options;
    this.checks = new ReportedChecks(options.checks);
    this.maintenance = { reason: options.maintenance };
  }

  /** Number of alternative generated IDs. It is 0 if the caller specified the ID. */
  get alternativeIdCount(): number {
    return this.#ids.length - 1;
  }

  takeNextId(): void {
    this.spec = { ...this.spec, id: nextCandidateId(this.spec.id, this.#ids) };
  }

  /**
   * Registers the instance. If a generated instance ID is already in use by another server, the
   * next generated ID is tried.
   */
  async register(
    connection: Connection,
    { timeoutMs, signal }: CallOptions,
  ): Promise<WatchedRegisterResult> {
    const { time } = this.#deps;
    const deadline =
      timeoutMs === undefined ? undefined : createSharedDeadline(timeoutMs, () => time.nowMs());
    for (let remainingIds = this.alternativeIdCount; ; remainingIds--) {
      try {
        return await this.#registerOnce(connection, {
          timeoutMs: deadline?.nextTimeoutMs(),
          signal,
        });
      } catch (error) {
        if (!isRollcallError(error, 'ID_IN_USE')) throw error;
        if (remainingIds === 0) throw await withHolderDetails(connection, this.spec, error);
        this.takeNextId();
      }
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
    const rollBackFn = this.options.static ? rollBackStatic : rollBackEphemeral;
    await rollBackFn(connection, this.spec).catch(() => undefined);
  }

  async #registerOnce(
    connection: Connection,
    { timeoutMs, signal }: CallOptions,
  ): Promise<WatchedRegisterResult> {
    const { time, closeSignal } = this.#deps;
    const { spec, maintenance, options } = this;
    const checks = this.checks.all;
    const desired = { spec, checks, maintenance: maintenance.reason, options };
    const shared =
      timeoutMs === undefined ? undefined : createSharedDeadline(timeoutMs, () => time.nowMs());
    const deadlineOptions = { time, timeoutMs: undefined, signal, closeSignal };
    const registerResult = await withDeadline(deadlineOptions, (deadline) =>
      this.#write(connection, desired, () => ({
        timeoutMs: shared?.nextTimeoutMs(),
        signal: deadline,
      })),
    );
    this.mayBeRegistered = false;
    // An adopted instance keeps its registration time.
    const { registeredAt } = registerResult.instance;
    const isSpecUnchanged = this.spec === spec;
    if (registeredAt !== spec.registeredAt) this.spec = { ...this.spec, registeredAt };
    this.writtenSpec = isSpecUnchanged ? this.spec : spec;
    this.writtenMaintenance = maintenance;
    this.checks.markWritten(checks);
    return registerResult;
  }

  /** Adopts the instance if the session has inherited it, and registers it otherwise. */
  async #write(
    connection: Connection,
    desired: DesiredInstance,
    getOptions: GetCallOptions,
  ): Promise<WatchedRegisterResult> {
    const { resumableSession } = this.#deps;
    const path = instancePath(desired.spec.service, desired.spec.id);
    const inherited = resumableSession && (await resumableSession.prepare(connection, getOptions));
    const writer = { connection, getOptions };
    const adopted = inherited?.has(path) ? await adoptInstance(writer, desired) : undefined;
    const result = adopted ?? (await registerInstance(writer, desired, this));
    inherited?.delete(path);
    return result;
  }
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
async function rollBackEphemeral(
  connection: Connection,
  { service, id }: InstanceSpec,
): Promise<void> {
  const path = instancePath(service, id);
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

const IMMUTABLE_FIELDS = ['service', 'id', 'registeredAt'] as const;

/** Returns the spec with a validated patch applied. The identifying fields cannot be changed. */
export function applyPatch(spec: InstanceSpec, patch: InstancePatch): InstanceSpec {
  check(
    'patch',
    typeof patch === 'object' && patch !== null,
    'an object with the fields to change',
  );
  for (const field of IMMUTABLE_FIELDS)
    check(`patch.${field}`, !(field in patch), 'omitted, because it cannot be changed');
  checkState(patch.state);
  const definedEntries = Object.entries(patch).filter(([, value]) => value !== undefined);
  const patchedSpec: InstanceSpec = { ...spec, ...Object.fromEntries(definedEntries) };
  checkSpec(patchedSpec);
  // Reject a spec that cannot be sent now, because it would make the next re-registration fail.
  planUpdate(patchedSpec, 0);
  return patchedSpec;
}

/**
 * Validates the address fields of a spec. Non-string values are left to the general request
 * validation.
 */
export function checkSpec(spec: InstanceSpec): void {
  const { address, protocol, basePath } = spec;
  const areAllStrings = [address, protocol, basePath].every((field) => typeof field === 'string');
  if (areAllStrings) checkRequest(validateInstanceUrl(spec));
}

/** Validates the results in the `checks` option of a registration. */
export function parseChecksOption(inputs: readonly CheckInput[]): readonly CheckReport[] {
  for (const input of inputs) checkCheckFields(input);
  const checks = parseChecks(inputs);
  if (checks instanceof RollcallError) throw checks;
  return checks;
}

/** Throws unless a check result is an object without unknown fields. */
export function checkCheckFields(input: CheckInput): void {
  check('check', typeof input === 'object' && input !== null, 'an object with an id and a status');
  checkOptions('health check', input);
}

/** Rejects a reason that cannot be sent, because it would make the next re-registration fail. */
export function checkMaintenanceReason(reason: string | undefined): void {
  if (reason === undefined) return;
  checkText('maintenance reason', reason);
  const fitsLimit = Buffer.byteLength(reason) <= TEXT_BYTES_MAX;
  check('maintenance reason', fitsLimit, `a string of at most ${TEXT_BYTES_MAX} bytes`);
}

/** Reverts a rejected patch, except for fields that later patches have changed again. */
export function revertPatch(
  spec: InstanceSpec,
  patch: InstancePatch,
  previousSpec: InstanceSpec,
): InstanceSpec {
  const fields = Object.keys(patch) as (keyof InstancePatch)[];
  const fieldsToRevert = fields.filter((field) => spec[field] === patch[field]);
  return {
    ...spec,
    ...Object.fromEntries(fieldsToRevert.map((field) => [field, previousSpec[field]])),
  };
}
