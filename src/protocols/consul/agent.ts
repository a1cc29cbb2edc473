/**
 * Consul's agent for the duration of one request: the managed instances of one machine, addressed
 * by Consul's service IDs and check IDs.
 */
import { findAuthenticatedIdentity } from '../../common/admission/fair-share.js';
import type { CheckAllowlist } from '../../common/health/allowlist.js';
import type { Time } from '../../common/lib/environment.js';
import type { IpRange } from '../../common/lib/net/address.js';
import { ignoreErrorCodes, invalidArgument, RollcallError } from '../../common/model/errors.js';
import { applyExtensionSpec, toExtensionSpec } from '../../common/model/extension-changes.js';
import type { CheckResult, CheckSpec } from '../../common/model/health-check.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import type { Instance } from '../../common/model/instance.js';
import { toCatalogId } from '../../common/model/instance-extension.js';
import {
  DEFAULT_NAMESPACE,
  resolveNamespaceRoot,
  toNamespaceName,
} from '../../common/model/namespace.js';
import type { HostCaller, InstanceRef, ManagedInstances } from '../api/managed-instances.js';
import { resolveClientAddress } from '../api/registration.js';
import type { ConsulServiceData } from '../consul-common/metadata.js';
import { type PoolMember, toPoolServer } from '../consul-common/pool.js';
import type {
  CompatDeps,
  CompatRequest,
  CompatResponse,
  CompatRoute,
} from '../http-common/compat-api.js';
import type { ProbeContext } from './check-parser.js';
import { toConsulServiceId } from './json-entries.js';
import {
  type Candidate,
  findDisplacedHolders,
  findForwardedClient,
  findPrevious,
  findSuperseded,
  hasExpired,
  isForwardedFromElsewhere,
  isSameService,
  type Machine,
  rejectUntrustedProxy,
  requireOneMachine,
  selectOnly,
  toCandidate,
} from './machines.js';
import { toPrincipal } from './query-options.js';
import { type ParsedService, toHostEntry, toNodeCheck } from './registration-parser.js';

export interface AgentSettings {
  /** The addresses that members may probe. */
  readonly allowlist: CheckAllowlist;
  /** The proxies whose X-Forwarded-For header names the client's machine. */
  readonly trustedProxies: readonly IpRange[];
}

/** `waitForBarrier` is optional, because an agent's local registry does not use the Raft log. */
type Instances = Omit<ManagedInstances, MemberMethod> &
  Partial<Pick<ManagedInstances, MemberMethod>>;

/** The methods that an agent's registry lacks. */
type MemberMethod = 'waitForBarrier' | 'hasExpiredOwner';

/** An endpoint of Consul's agent API that both the members and `rollcall agent` serve. */
export interface AgentEndpoint extends Pick<CompatRoute, 'verb' | 'path'> {
  readonly handle: (
    request: CompatRequest,
    agent: Agent,
    deps: AgentEndpointDeps,
  ) => Promise<CompatResponse>;
}

export interface AgentEndpointDeps {
  readonly time: Time;
  readonly probeContext: ProbeContext;
  readonly localRegion: string;
  /** Returns the address in /v1/agent/self. On a member, it need not be the client's machine. */
  readonly getSelfAddress: () => string;
}

/** Returns the route on which a member serves the endpoint for the client's machine. */
export function toMemberRoute(endpoint: AgentEndpoint, settings: AgentSettings): CompatRoute {
  return {
    ...endpoint,
    handle: (request, deps) => {
      const agent = getLocalAgent(request, deps, settings);
      const probeContext = { allowlist: settings.allowlist, machineAddress: agent.machine.address };
      let self: PoolMember | undefined;
      return endpoint.handle(request, agent, {
        time: deps.time,
        probeContext,
        localRegion: deps.service.regions.localName,
        // A member's status is too expensive for every heartbeat.
        getSelfAddress: () => {
          self ??= toPoolServer(deps.service.status().self, true);
          return self.address;
        },
      });
    },
  };
}

/** Returns the agent of the machine that sent the request. */
export function getLocalAgent(
  request: CompatRequest,
  deps: CompatDeps,
  { trustedProxies }: AgentSettings,
): Agent {
  const forwardedFor = String(request.headers['x-forwarded-for'] ?? '');
  const client = findForwardedClient(request.address, forwardedFor, trustedProxies);
  const host = client ?? request.address;
  const address = resolveClientAddress(host, deps.service);
  const isIdentified = client !== undefined;
  const isUntrustedProxy = !isIdentified && isForwardedFromElsewhere(host, forwardedFor);
  return new Agent({ host, address, isIdentified, isUntrustedProxy }, request, deps);
}

function isSameInstance(first: InstanceRef, second: InstanceRef): boolean {
  return first.service === second.service && first.id === second.id;
}

function exclude(instances: readonly Instance[], excluded: readonly InstanceRef[]): Instance[] {
  return instances.filter((item) => !excluded.some((other) => isSameInstance(item, other)));
}

/** Returns the checks for an instance that continues `previous` under another catalog path. */
function inheritChecks(
  { extension, revision }: Instance,
  checks: readonly CheckSpec[],
  replaceChecks: boolean,
): readonly CheckSpec[] {
  const spec = replaceChecks ? { checks } : ({ checks, keepsOtherChecks: true } as const);
  return toExtensionSpec(applyExtensionSpec(extension, spec, { revision, time: 0 })).checks;
}

export class Agent {
  readonly machine: Machine;
  readonly #instances: Instances;
  readonly #caller: HostCaller;

  constructor(
    machine: Machine,
    request: CompatRequest,
    { managedInstances }: { readonly managedInstances: Instances },
  ) {
    this.machine = machine;
    this.#instances = managedInstances;
    this.#caller = {
      host: machine.host,
      principal: toPrincipal(request),
      timeoutMs: 0,
      signal: request.signal,
    };
  }

  /** Throws if the `Namespace` field of a body names another namespace than the request does. */
  requireNamespace({ Namespace }: { readonly Namespace: string }): void {
    const name = toNamespaceName(resolveNamespaceRoot(this.#caller.principal)) || DEFAULT_NAMESPACE;
    if (Namespace !== '' && Namespace !== name)
      throw invalidArgument(`Namespace must be "${name}", not "${Namespace}": select it with ?ns=`);
  }

  /** Returns the machine's instances of the services on which the client has a permission. */
  async list(): Promise<readonly Instance[]> {
    const { host, address } = this.machine;
    const instances = await this.#instances.find({ host }, this.#caller);
    // An instance of an agent has no detected address until the cluster has registered it.
    return instances.map((item) => (item.address === '' ? { ...item, address } : item));
  }

  /** Like `list`, but only those registered with the client's token or certificate. */
  async listOwn(): Promise<readonly Instance[]> {
    return this.#filterOwn(await this.list());
  }

  async #listByServiceId(serviceId: string): Promise<readonly Instance[]> {
    // An agent also has services from its own file format, whose catalog IDs have no such prefix.
    if (this.machine.isLocal)
      return (await this.list()).filter((instance) => toConsulServiceId(instance) === serviceId);
    const idPrefix = toCatalogId(serviceId, '');
    return this.#instances.find({ host: this.machine.host, idPrefix }, this.#caller);
  }

  #listByCheckId(checkId: string): Promise<readonly Instance[]> {
    return this.#instances.find({ host: this.machine.host, checkId }, this.#caller);
  }

  /** Returns the instances that were registered with the client's token or certificate. */
  #filterOwn(instances: readonly Instance[]): readonly Instance[] {
    const identity = findAuthenticatedIdentity(this.#caller.principal.identities);
    return instances.filter(
      ({ extension }) => findAuthenticatedIdentity(extension!.owner!.identities) === identity,
    );
  }

  #requireOwn(instance: Instance): void {
    if (this.#filterOwn([instance]).length > 0) return;
    const text = `service ID "${toConsulServiceId(instance)}" was registered with another token: use that token, or \`rollcall drain\` or \`rollcall deregister\``;
    throw new RollcallError('DENIED', text);
  }

  /** Throws if another certificate or unexpired token has registered the service ID. */
  async requireOwnServiceId(serviceId: string): Promise<void> {
    for (const instance of await this.#listByServiceId(serviceId))
      if (!this.#instances.hasExpiredOwner?.(instance)) this.#requireOwn(instance);
  }

  /**
   * Returns the instance as the target of a change. One with checks needs its own token even where
   * access control would allow others, because a program that it has replaced may still be running.
   * An agent's registry applies this rule to every instance itself.
   */
  #toTarget(instance: Instance): InstanceRef {
    if (!this.machine.isLocal && (instance.checks?.length ?? 0) > 0) this.#requireOwn(instance);
    return { service: instance.service, id: instance.id };
  }

  /** Prefers the client's own instances, so that another token cannot make their IDs ambiguous. */
  #select(matches: readonly Instance[], subject: string): Instance | undefined {
    const own = this.#filterOwn(matches);
    const current = exclude(own, findSuperseded(own, this.machine));
    return selectOnly(current, subject) ?? selectOnly(matches, subject);
  }

  /** Deregisters the client's superseded instances with the service ID, and returns all others. */
  async #removeSuperseded(serviceId: string): Promise<readonly Instance[]> {
    const instances = await this.#listByServiceId(serviceId);
    const superseded = findSuperseded(this.#filterOwn(instances), this.machine);
    for (const instance of superseded)
      await this.#instances
        .deregisterIncarnation(instance, this.#caller)
        .catch(ignoreErrorCodes('REPLACED', 'NO_NODE'));
    return exclude(instances, superseded);
  }

  async findService(serviceId: string): Promise<Instance | undefined> {
    return this.#select(await this.#listByServiceId(serviceId), `service ID "${serviceId}"`);
  }

  /** Returns the instance that has the check. */
  async findCheck(checkId: string): Promise<Instance | undefined> {
    return this.#select(await this.#listByCheckId(checkId), `check ID "${checkId}"`);
  }

  /** Registers a service. What it replaces is removed afterwards, so a refusal changes nothing. */
  async register(
    { serviceId, spec, protocolData }: ParsedService,
    checks: readonly CheckSpec[],
    replaceChecks: boolean,
  ): Promise<void> {
    const { address } = spec;
    const [sameId, hostReason] = await Promise.all([
      this.#removeSuperseded(serviceId),
      this.getMaintenance(),
    ]);
    const candidate = { serviceId, address };
    const previous = findPrevious(candidate, this.#filterOwn(sameId), this.machine);
    const replaced = previous ? [previous] : [];
    if (hostReason !== undefined)
      requireOneMachine([...exclude(await this.list(), replaced), spec], this.machine);
    const removals = await Promise.all(
      checks.map((check) => this.#planCheckMove(candidate, check)),
    );
    const moved = previous && !isSameInstance(previous, spec) ? previous : undefined;
    const allChecks = moved ? inheritChecks(moved, checks, replaceChecks) : checks;
    await this.#instances.register(
      // As in Consul, the last registration of a machine wins, even with another token.
      { spec, protocolData, checks: allChecks, replaceChecks, takeover: true },
      this.#caller,
    );
    const maintenance = previous?.maintenance?.find(({ scope }) => scope === 'instance');
    // In Consul, maintenance mode is one of the service's checks, so replacing them ends it.
    const reason = replaceChecks ? undefined : maintenance?.reason;
    if (maintenance && (moved || replaceChecks))
      await this.#instances.setMaintenance(spec, reason, this.#caller);
    await this.#removeSuperseded(serviceId);
    for (const remove of removals) await remove();
  }

  /**
   * Returns a function that takes a check ID away from the other services that have it. One whose
   * TTL has expired is deregistered, because it would otherwise pass.
   */
  async #planCheckMove(candidate: Candidate, check: CheckSpec) {
    const { address } = candidate;
    const holders = this.#filterOwn(await this.#listByCheckId(check.id)).filter(
      (holder) => !isSameService(candidate, holder, this.machine),
    );
    const expired = holders.filter((holder) => hasExpired(holder, check.id));
    const live = exclude(holders, expired);
    const displaced = findDisplacedHolders({ address, check }, live, this.machine);
    return async () => {
      for (const holder of displaced) await this.removeCheck(holder, check.id);
      for (const holder of expired) await this.deregister(holder);
    };
  }

  /** Waits for uncommitted writes, so that a deregistration sees a pending registration. */
  async waitForBarrier(): Promise<void> {
    await this.#instances.waitForBarrier?.(this.#caller);
  }

  /**
   * Call it when a removal finds nothing on this machine. Throws NO_NODE if another machine has the
   * ID, because the client would otherwise take a service that is still listed for removed.
   */
  async requireAbsentElsewhere(kind: 'service' | 'check', id: string): Promise<void> {
    if (this.machine.isLocal) return;
    const filter = kind === 'service' ? { idPrefix: toCatalogId(id, '') } : { checkId: id };
    const [other] = await this.#instances.find({ ...filter, firstOnly: true }, this.#caller);
    const host = other?.extension?.owner?.host;
    if (host === undefined || host === this.machine.host) return;
    throw new RollcallError(
      'NO_NODE',
      `Unknown ${kind} ID "${id}" on the machine ${this.machine.host}, but ${host} has it: send the request from there, or use \`rollcall deregister\``,
    );
  }

  /** Deregisters the service with this ID, if there is one. */
  async deregisterService(serviceId: string): Promise<void> {
    await this.waitForBarrier();
    const matches = await this.#removeSuperseded(serviceId);
    const instance = this.#select(matches, `service ID "${serviceId}"`);
    if (instance === undefined) await this.requireAbsentElsewhere('service', serviceId);
    else await this.deregister(instance);
  }

  async deregister(instance: Instance): Promise<void> {
    await this.#instances
      .deregister(this.#toTarget(instance), this.#caller)
      .catch(ignoreErrorCodes('NO_NODE'));
  }

  async putCheck(instance: Instance, check: CheckSpec): Promise<void> {
    const removeOthers = await this.#planCheckMove(toCandidate(instance), check);
    await this.#instances.putCheck(this.#toTarget(instance), check, this.#caller);
    await removeOthers();
  }

  /** Adds or replaces a check of the whole machine, or of the catalog's `node`. */
  async putNodeCheck(check: CheckSpec, node?: ConsulServiceData['node']): Promise<void> {
    const subject = `check "${check.id}" without a ServiceID`;
    rejectUntrustedProxy(subject, this.machine);
    const machine = { ...this.machine, address: node?.address ?? this.machine.address };
    const entry = toHostEntry(check.id, machine, node);
    if (node !== undefined) await this.requireOwnServiceId(entry.serviceId);
    await this.register(entry, [toNodeCheck(check)], true);
  }

  async removeCheck(instance: Instance, checkId: string): Promise<void> {
    if (isHostEntry(instance)) return this.deregister(instance);
    await this.#instances
      .removeCheck(this.#toTarget(instance), checkId, this.#caller)
      .catch(ignoreErrorCodes('NO_NODE'));
  }

  async report(instance: Instance, checkId: string, result: CheckResult): Promise<void> {
    await this.#instances.report({ ...this.#toTarget(instance), checkId }, result, this.#caller);
  }

  /** Returns the reason if the machine is in maintenance mode. */
  getMaintenance(): Promise<string | undefined> {
    return this.#instances.getHostMaintenance(this.#caller);
  }

  /** Starts maintenance mode of the machine, or ends it if `reason` is undefined. */
  async setMaintenance(reason: string | undefined): Promise<void> {
    if (reason === undefined)
      return this.#instances.setMaintenance(undefined, reason, this.#caller);
    rejectUntrustedProxy('node maintenance', this.machine);
    const [instances, earlierReason] = await Promise.all([this.list(), this.getMaintenance()]);
    requireOneMachine(instances, this.machine);
    // As in Consul, the first reason stays.
    await this.#instances.setMaintenance(undefined, earlierReason ?? reason, this.#caller);
  }

  /** Like `setMaintenance`, for one instance. */
  async setServiceMaintenance(instance: Instance, reason: string | undefined): Promise<void> {
    const earlier = instance.maintenance?.find(({ scope }) => scope === 'instance');
    const effectiveReason = reason === undefined ? undefined : (earlier?.reason ?? reason);
    await this.#instances.setMaintenance(this.#toTarget(instance), effectiveReason, this.#caller);
  }
}
