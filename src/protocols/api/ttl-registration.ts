/**
 * TTL registrations, which a server keeps alive by renewing them through any member and any
 * protocol. `ttl-ownership.ts` decides who owns one.
 *
 * Invariants: an unchanged renewal writes nothing to the log. A request uses the registration's
 * session only after it has been validated, because any request in the session would renew it.
 */

import { findAuthenticatedIdentity } from '../../common/admission/fair-share.js';
import { parseChecks } from '../../common/catalog/reported-checks.js';
import { validateBody } from '../../common/codec/command.js';
import {
  buildInstance,
  decodeInstance,
  decodeSpec,
  encodeInstance,
} from '../../common/codec/instance.js';
import { isSameExtensionSpec } from '../../common/codec/instance-extension.js';
import type * as wire from '../../common/gen/index.js';
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import type { Register } from '../../common/model/command.js';
import type { SessionAttached } from '../../common/model/command-outcome.js';
import {
  type ErrorCode,
  invalidArgument,
  isRollcallError,
  RollcallError,
} from '../../common/model/errors.js';
import { applyExtensionSpec, toExtensionSpec } from '../../common/model/extension-changes.js';
import type { CheckReport } from '../../common/model/health-check.js';
import type { Revision } from '../../common/model/id-types.js';
import type { Instance, InstanceSpec } from '../../common/model/instance.js';
import type { ExtensionSpec, ProtocolData } from '../../common/model/instance-extension.js';
import {
  REQUEST_TIMEOUT_MS_DEFAULT,
  SESSION_TIMEOUT_MS_DEFAULT,
} from '../../common/model/limits.js';
import { resolveNamespaceRoot } from '../../common/model/namespace.js';
import { validateName } from '../../common/model/path.js';
import type { CallContext } from './fault-isolation.js';
import { type LocalClient, withLocalClient } from './local-client.js';
import type { Principal, RequestContext } from './member-fanout.js';
import { expectOutcome, expectQueryResult, toRejectionError } from './operation.js';
import {
  resolveClientAddress,
  toInstanceSpec,
  toRegisterCommand,
  toRegisteredInstance,
} from './registration.js';
import { RequestQueue } from './request-queue.js';
import { createFence } from './session-operations.js';
import {
  deriveSessionName,
  hasDelegatedChecks,
  isFromOtherServer,
  isSessionOf,
  type RegistrationTarget,
  type TtlOwner,
  type TtlRegistration,
} from './ttl-ownership.js';

export interface TtlRegistrationResult {
  readonly instance: Instance;
  readonly revision: Revision;
  /** How long the client should wait before it renews. */
  readonly renewAfterMs: number;
  /**
   * How long a draining instance should wait, in milliseconds, until all its clients have noticed
   * the drain.
   */
  readonly drainWaitMs: number;
}

export interface TtlCaller extends RequestContext {
  /** The source address of the request. */
  readonly address: string;
  /**
   * The health checks that the client asks the members to run for it, encoded by the protocol
   * adapter.
   */
  readonly checks?: string | undefined;
}

/** What the owner of a TTL registration reports: the instance, its checks and its protocol data. */
export interface TtlSpec extends InstanceSpec {
  readonly checks?: readonly CheckReport[];
  readonly protocolData?: ProtocolData;
}

/**
 * Returns the instance to register, given the requested one and the TTL registration that it
 * replaces. It must not change the service, ID, address or port.
 */
type MergeSpec = (requested: TtlSpec, existing: TtlSpec | undefined) => TtlSpec;

interface TtlOptions {
  readonly extension?: Pick<TtlSpec, 'checks' | 'protocolData'>;
  /** For protocols in which some data outlasts a new registration. */
  readonly merge?: MergeSpec;
}

interface TtlConfig {
  readonly spec: TtlSpec;
  readonly merge: MergeSpec;
  readonly takeover: boolean;
  readonly secretHash: Uint8Array;
  readonly ttlMs: number;
  readonly label: string;
}

/** Runs `action` with a new local client, within the time that remains for the request. */
type WithClient = <Result>(action: (client: LocalClient) => Promise<Result>) => Promise<Result>;

type RegisteredInstance = Pick<TtlRegistrationResult, 'instance' | 'revision'>;

/**
 * Number of renewals that a client should send per TTL period, so that two consecutive ones may
 * fail without the registration expiring.
 */
const RENEWALS_PER_TTL = 3;
/**
 * Maximum number of attempts for a TTL registration request whose session has expired or was
 * changed concurrently through another member.
 */
const ATTEMPTS_MAX = 4;
const SESSION_CONFLICT_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'SESSION_EXPIRED',
  'MOVED',
  'SEQ_GAP',
  'SEQ_REUSED',
  'RESULT_DROPPED',
]);

export class TtlRegistrations {
  readonly #context: CallContext;
  readonly #queue: RequestQueue;

  constructor(context: CallContext) {
    this.#context = context;
    this.#queue = new RequestQueue(context.deps);
  }

  /** Registers an instance or renews its registration. Rejects with a RollcallError. */
  async register(
    message: wire.RegisterTtlRequest,
    caller: TtlCaller,
    { extension, merge = (requested) => requested }: TtlOptions = {},
  ): Promise<TtlRegistrationResult> {
    const config = { ...this.#parseConfig(message, caller, extension), merge };
    const result = await this.#enqueue(
      config.spec,
      caller,
      (withClient) => this.#registerOrRenew(config, withClient),
      toFingerprint(config, caller),
    );
    const isDraining = config.spec.state === 'DRAINING';
    const { drainWaits } = this.#context.service;
    return {
      ...result,
      renewAfterMs: Math.floor(config.ttlMs / RENEWALS_PER_TTL),
      drainWaitMs: isDraining
        ? drainWaits.get(resolveNamespaceRoot(caller.principal), config.spec.service).waitMs
        : 0,
    };
  }

  /**
   * Renews a TTL registration, for protocols whose heartbeat does not repeat the full registration.
   * If `update` is given, it also changes the instance; it receives the self-reported data, without
   * an operator's drain. Rejects with NO_NODE if the caller has no such registration, and with
   * ID_IN_USE if another server owns it.
   */
  renew(
    target: RegistrationTarget,
    caller: TtlCaller,
    update?: (current: TtlSpec) => TtlSpec | undefined,
  ): Promise<Instance> {
    return this.#runAsOwner(target, caller, async ({ instance, node, session }, client) => {
      const spec = update?.(toStoredSpec({ instance, node }));
      if (spec === undefined) await client.touch();
      else if (isStored(spec, { instance, node }))
        await renewUnchanged(client, { instance, session });
      else await client.write(toCommand(spec, false), session.lastSeq + 1);
      return instance;
    });
  }

  /**
   * Deregisters the instance immediately. Rejects with NO_NODE if the caller's identity has no such
   * registration, and with ID_IN_USE if another server with that identity owns it.
   */
  deregister(target: RegistrationTarget, caller: TtlCaller): Promise<Revision> {
    return this.#runAsOwner(target, caller, async ({ session }, client) => {
      return (await client.write({ kind: 'closeSession' }, session.lastSeq + 1)).revision;
    });
  }

  /**
   * Returns the owner of a TTL registration, with the identities recorded in its session, so that a
   * member can renew it on the owner's behalf. Rejects with NO_NODE unless the owner
   * registered exactly these `checks`.
   */
  async resolveCheckOwner(
    target: RegistrationTarget,
    checks: string,
    namespace: string | undefined,
  ): Promise<TtlCaller> {
    const memberContext = {
      principal: { identities: [LOCAL_MEMBER_IDENTITY], namespace },
      timeoutMs: 0,
    };
    const { existing } = await withLocalClient(this.#context, memberContext, (client) =>
      readRegistration(client, target),
    );
    if (existing === undefined || !hasDelegatedChecks(existing.session.name, checks))
      throw createNotRegisteredError(target);
    const { identities } = existing.session;
    return {
      principal: { identities, namespace },
      address: existing.instance.address,
      timeoutMs: 0,
    };
  }

  /**
   * Runs `action` in the registration's session if the caller owns the registration, and rejects
   * otherwise.
   */
  async #runAsOwner<Result>(
    target: RegistrationTarget,
    caller: TtlCaller,
    action: (existing: TtlRegistration, client: LocalClient) => Promise<Result>,
  ): Promise<Result> {
    for (const name of ['service', 'id'] as const) {
      const validationError = validateName(target[name]);
      if (validationError !== undefined) throw invalidArgument(`${name}: ${validationError}`);
    }
    return this.#enqueue(target, caller, (withClient) =>
      withClient(async (client) => {
        const existing =
          (await readRegistration(client, target)).existing ??
          (await readRegistration(client, target, 'barrier')).existing;
        const isOwner =
          existing &&
          isSessionOf(existing.session.name, this.#toOwner(caller.principal, existing.instance));
        if (!isOwner) throw createNotRegisteredError(target);
        if (isFromOtherServer(target, caller.address, existing))
          throw createHeldByOtherError(existing.instance);
        await joinSession(client, existing);
        return action(existing, client);
      }),
    );
  }

  /**
   * Runs `attempt` after the caller's earlier requests for the instance, and retries it after a
   * conflict. A member attaches a session to one request at a time, so concurrent requests would
   * detach each other.
   */
  #enqueue<Result>(
    { service, id }: RegistrationTarget,
    caller: TtlCaller,
    attempt: (withClient: WithClient) => Promise<Result>,
    fingerprint?: string,
  ): Promise<Result> {
    const { identities, namespace = '' } = caller.principal;
    const key = JSON.stringify([findAuthenticatedIdentity(identities), namespace, service, id]);
    const { deps } = this.#context;
    const run = (remainingMs: number): Promise<Result> => {
      const deadlineMs = deps.nowMs() + remainingMs;
      const withClient: WithClient = (action) => {
        const timeoutMs = Math.max(1, Math.floor(deadlineMs - deps.nowMs()));
        return withLocalClient(this.#context, { ...caller, timeoutMs }, action);
      };
      return retryOnSessionConflict(() => attempt(withClient));
    };
    return this.#queue.run(key, caller.timeoutMs || REQUEST_TIMEOUT_MS_DEFAULT, run, fingerprint);
  }

  #toOwner(principal: Principal, { service, id, address, port }: InstanceSpec): TtlOwner {
    const namespace = principal.namespace ?? '';
    return { identities: principal.identities, namespace, service, id, address, port };
  }

  #parseConfig(
    message: wire.RegisterTtlRequest,
    caller: TtlCaller,
    extension: TtlOptions['extension'],
  ): Omit<TtlConfig, 'merge'> {
    const { deps, service } = this.#context;
    const address = resolveClientAddress(caller.address, service);
    const instanceSpec = toInstanceSpec(message, {
      address,
      registeredAt: deps.wallMs(),
    });
    if (instanceSpec instanceof RollcallError) throw instanceSpec;
    const checks = parseChecks(message.checks);
    if (checks instanceof RollcallError) throw checks;
    const spec = { ...instanceSpec, checks, ...extension };
    const { takeover } = message;
    const secretHash = deriveSessionName(this.#toOwner(caller.principal, spec), caller.checks);
    const ttlMs = message.ttlMs || SESSION_TIMEOUT_MS_DEFAULT;
    const label = message.label || caller.address;
    const validationError =
      validateBody(toCommand(spec, takeover)) ??
      validateBody({ kind: 'openSession', secretHash, timeoutMs: ttlMs, graceMs: 0, label });
    if (validationError !== undefined) throw validationError;
    return { spec, takeover, secretHash, ttlMs, label };
  }

  async #registerOrRenew(config: TtlConfig, withClient: WithClient): Promise<RegisteredInstance> {
    const registeredInstance = await withClient(async (client) => {
      const { existing, revision } = await readRegistration(client, config.spec);
      if (isUnchanged(existing, config)) {
        await joinSession(client, existing);
        await renewUnchanged(client, existing);
        return { instance: existing.instance, revision };
      }
      await assertAcceptable(client, config, this.#context.deps.wallMs());
      const session = await shareSession(client, config.secretHash);
      return session?.timeoutMs === config.ttlMs
        ? registerInSession(session, config, client)
        : undefined;
    });
    return registeredInstance ?? withClient((client) => this.#openAndRegister(config, client));
  }

  /**
   * Opens the session, or reuses it with the new TTL. An instance whose ID is free is registered by
   * the same log entry.
   */
  async #openAndRegister(config: TtlConfig, client: LocalClient): Promise<RegisteredInstance> {
    const { secretHash, ttlMs: requestedTimeoutMs, label } = config;
    const spec = config.merge(config.spec, undefined);
    const body = toCommand(spec, config.takeover);
    const isValid = validateBody(body) === undefined;
    const response = await client.send({
      type: 'openSession',
      secretHash,
      requestedTimeoutMs,
      graceMs: 0,
      label,
      registration: isValid ? { fence: createFence(this.#context), body } : undefined,
    });
    const registered = response.type === 'outcome' ? response.registered : undefined;
    if (registered === undefined)
      return registerInSession(expectOutcome(response, 'attached'), config, client);
    return { instance: toRegisteredInstance(spec, body, registered), revision: response.revision };
  }
}

/** Returns a string that is equal for registration requests that have the same effect. */
function toFingerprint(config: TtlConfig, { principal }: TtlCaller): string {
  const sessionName = Buffer.from(config.secretHash).toString('base64');
  const { registeredAt: _, ...spec } = config.spec;
  return JSON.stringify([sessionName, principal.identities, spec, config.takeover, config.ttlMs]);
}

function createNotRegisteredError({ service, id }: RegistrationTarget): RollcallError {
  return new RollcallError('NO_NODE', `this client has no TTL registration of ${service}/${id}`);
}

function createHeldByOtherError({ service, id, url }: Instance): RollcallError {
  const text = `${service}/${id} is now held by the server at ${url}: only that server or an operator can change it`;
  return new RollcallError('ID_IN_USE', text);
}

async function retryOnSessionConflict<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (let attemptNumber = 1; ; attemptNumber++) {
    try {
      return await attempt();
    } catch (error) {
      if (!isRollcallError(error) || !SESSION_CONFLICT_CODES.has(error.code)) throw error;
      if (attemptNumber === ATTEMPTS_MAX) {
        const text =
          'the registration is being changed concurrently through another member: retry the request';
        throw new RollcallError('UNAVAILABLE', text, { outcome: 'unknown', cause: error });
      }
    }
  }
}

/**
 * Attaches the client to the named session without disconnecting its other connections. Returns
 * undefined if this member does not know the session.
 */
async function shareSession(
  client: LocalClient,
  secretHash: Uint8Array,
): Promise<SessionAttached | undefined> {
  try {
    return expectOutcome(await client.send({ type: 'shareSession', secretHash }), 'attached');
  } catch (error) {
    if (isRollcallError(error, 'SESSION_EXPIRED')) return undefined;
    throw error;
  }
}

/**
 * Joins the session of a registration that was just read. If it has expired since, throws an error
 * that causes a retry.
 */
async function joinSession(client: LocalClient, { session }: TtlRegistration): Promise<void> {
  if ((await shareSession(client, session.name))?.session !== session.id)
    throw new RollcallError('SESSION_EXPIRED', 'the registration has just expired');
}

/**
 * Renews a registration that is already as requested. Throws an error that causes a retry if an
 * earlier write changes it after all. The heartbeat comes first, so that the registration does not
 * expire while the barrier waits for a disk.
 */
async function renewUnchanged(
  client: LocalClient,
  { instance, session }: Pick<TtlRegistration, 'instance' | 'session'>,
): Promise<void> {
  await client.touch();
  const { existing } = await readRegistration(client, instance, 'barrier');
  const isUnchanged =
    existing?.session.id === session.id &&
    existing.session.lastSeq === session.lastSeq &&
    existing.session.timeoutMs === session.timeoutMs;
  if (!isUnchanged) throw new RollcallError('MOVED', 'the registration has just been changed');
}

/**
 * Performs a dry run of the registration and throws the error that it would fail with, so that no
 * session is opened in vain. Permission errors are not thrown here; the real registration reports
 * them, so that they are logged and counted. It follows a linearizable read of the same request, so
 * this member's state is recent enough without another round trip to the leader.
 */
async function assertAcceptable(
  client: LocalClient,
  { spec, takeover }: TtlConfig,
  time: number,
): Promise<void> {
  const body = toCommand(spec, takeover);
  const response = await client.read({ type: 'previewRegister', body, time }, 'session');
  const { preview } = expectQueryResult(response, 'registration');
  if (preview.type === 'refused' && preview.code !== 'DENIED') throw toRejectionError(preview);
}

async function registerInSession(
  { session, lastSeq }: SessionAttached,
  config: TtlConfig,
  client: LocalClient,
): Promise<RegisteredInstance> {
  const { takeover } = config;
  const { existing, revision } = await readRegistration(client, config.spec);
  const own = existing?.session.id === session ? existing : undefined;
  // No write is needed if the registration is already stored: only the TTL changed, or the same
  // request has succeeded through another member.
  if (isUnchanged(existing, config)) {
    await renewUnchanged(client, existing);
    return { instance: existing.instance, revision };
  }
  const spec = config.merge(config.spec, existing && toStoredSpec(existing));
  // A new registration has no earlier health, so a check that timed out would not make it a suspect.
  if (own && isStored({ ...spec, checks: toStoredSpec(own).checks ?? [] }, own)) {
    const { service, id, incarnation, registeredAt } = own.instance;
    const update = { service, id, incarnation, extension: { checks: spec.checks ?? [] } };
    const data = encodeInstance({ ...spec, registeredAt });
    await client.write({ kind: 'updateInstance', ...update, data }, lastSeq + 1);
    const updated = await readRegistration(client, spec);
    return { instance: (updated.existing ?? own).instance, revision: updated.revision };
  }
  const body = toCommand(spec, takeover);
  const result = await client.write(body, lastSeq + 1);
  const outcome = expectOutcome(result, 'registered');
  const stamp = { revision: result.revision, time: outcome.stat.modifyTime };
  const extension =
    body.extension && applyExtensionSpec(own?.node.extension, body.extension, stamp);
  return {
    instance: buildInstance(spec, { ...outcome, ...(extension && { extension }) }),
    revision: result.revision,
  };
}

function toCommand(spec: TtlSpec, takeover: boolean): Register {
  const { checks = [], protocolData } = spec;
  return toRegisterCommand(spec, { isStatic: false, takeover, checks, protocolData });
}

/** Returns whether `spec` is what is stored. A check whose output alone differs is unchanged. */
function isStored(spec: TtlSpec, stored: Pick<TtlRegistration, 'instance' | 'node'>): boolean {
  const withoutOutput = ({ checks = [], protocolData }: TtlSpec): ExtensionSpec => ({
    checks: checks.map((check) => ({ ...check, output: '' })),
    ...(protocolData && { protocolData }),
  });
  // The node of a served suspect has a marker that the owner did not write.
  const data = stored.instance.suspect ? encodeInstance(toStoredSpec(stored)) : stored.node.data;
  return (
    matchesStoredSpec(spec, { instance: stored.instance, data }) &&
    isSameExtensionSpec(withoutOutput(spec), withoutOutput(toStoredSpec(stored)))
  );
}

function isUnchanged(
  existingRegistration: TtlRegistration | undefined,
  { spec, merge, secretHash, ttlMs }: TtlConfig,
): existingRegistration is TtlRegistration {
  if (
    existingRegistration === undefined ||
    Buffer.compare(existingRegistration.session.name, secretHash) !== 0
  )
    return false;
  const { session } = existingRegistration;
  const merged = merge(spec, toStoredSpec(existingRegistration));
  return session.timeoutMs === ttlMs && isStored(merged, existingRegistration);
}

/** Returns the instance as its owner reported it, without an operator's drain. */
function toStoredSpec({ instance, node }: Pick<TtlRegistration, 'instance' | 'node'>): TtlSpec {
  const spec = decodeSpec(instance.service, instance.id, node.data)!;
  return node.extension === undefined ? spec : { ...spec, ...toExtensionSpec(node.extension) };
}

async function readRegistration(
  client: LocalClient,
  { service, id }: RegistrationTarget,
  consistency?: 'barrier',
) {
  const response = await client.read({ type: 'ttlClaim', service, id }, consistency);
  const { claim } = expectQueryResult(response, 'ttlClaim');
  const instance = claim && decodeInstance(claim.node);
  const existingRegistration: TtlRegistration | undefined = instance && { ...claim, instance };
  return { existing: existingRegistration, revision: response.revision };
}

/** Returns whether `spec` equals the stored instance data, ignoring the registration time. */
function matchesStoredSpec(
  spec: InstanceSpec,
  {
    instance,
    data,
  }: { readonly instance: Pick<Instance, 'registeredAt'>; readonly data: Uint8Array },
): boolean {
  const { registeredAt } = instance;
  return Buffer.compare(encodeInstance({ ...spec, registeredAt }), data) === 0;
}
