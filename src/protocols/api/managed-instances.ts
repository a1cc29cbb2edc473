/**
 * Managed instances: registrations without a session, whose checks the cluster times and runs. Any
 * member accepts every request. All reads are linearizable, and a request that changes nothing
 * writes nothing to the log. Every method rejects with a RollcallError.
 */
import { mayLackPort, validateSpec } from '../../common/catalog/registration-spec.js';
import { validateBody } from '../../common/codec/command.js';
import { decodeInstance } from '../../common/codec/instance.js';
import { NO_AUTHOR } from '../../common/model/audit-records.js';
import type { ManagedChange } from '../../common/model/command.js';
import { invalidArgument, isRollcallError, RollcallError } from '../../common/model/errors.js';
import type { CheckResult, CheckSpec, HealthCheck } from '../../common/model/health-check.js';
import type { ReportCheck } from '../../common/model/health-commands.js';
import { asRevision, NO_INDEX } from '../../common/model/id-types.js';
import type { Instance, InstanceSpec } from '../../common/model/instance.js';
import type {
  ExtensionSpec,
  ManagedFilter,
  ProtocolData,
} from '../../common/model/instance-extension.js';
import type { CallContext } from './fault-isolation.js';
import { type LocalClient, waitForBarrier, withLocalClient } from './local-client.js';
import type { RequestContext } from './member-fanout.js';
import { expectQueryResult, toRejectionError } from './operation.js';
import { toRegisterCommand } from './registration.js';

export interface HostCaller extends RequestContext {
  /** The machine on whose behalf the request is made. */
  readonly host: string;
}

export type InstanceRef = Pick<InstanceSpec, 'service' | 'id'>;

export interface ManagedRegistration {
  readonly spec: Omit<InstanceSpec, 'registeredAt'>;
  readonly checks: readonly CheckSpec[];
  readonly protocolData: ProtocolData;
  /** If true, the checks of an earlier registration that `checks` does not name are removed. */
  readonly replaceChecks: boolean;
  /** If true, it also replaces a healthy instance of another identity. */
  readonly takeover?: boolean;
}

/** The number of times that a deregistration is tried while the instance keeps registering again. */
const DEREGISTER_ATTEMPTS_MAX = 4;

export class ManagedInstances {
  readonly #context: CallContext;

  constructor(context: CallContext) {
    this.#context = context;
  }

  /**
   * Returns the matching managed instances, with their `extension`, of the services that the caller
   * may register, read or operate. Filters by host, id and check id are indexed.
   */
  find(filter: ManagedFilter, caller: RequestContext): Promise<readonly Instance[]> {
    return withLocalClient(this.#context, caller, (client) => findInstances(client, filter));
  }

  /** Returns whether the token that registered an instance from `find` has expired. */
  hasExpiredOwner({ extension }: Instance): boolean {
    const { service, deps } = this.#context;
    return service.access.hasExpiredToken(extension!.owner!.identities, deps.wallMs());
  }

  /** Call it before the lookup of a removal that succeeds even if it finds nothing. */
  waitForBarrier({ signal }: RequestContext): Promise<void> {
    return waitForBarrier((principal, action) =>
      withLocalClient(this.#context, { principal, timeoutMs: 0, signal }, action),
    );
  }

  /** Returns the reason if the caller's host is in maintenance mode. */
  getHostMaintenance(caller: HostCaller): Promise<string | undefined> {
    return withLocalClient(this.#context, caller, async (client) => {
      const response = await client.read({ type: 'hostMaintenance', host: caller.host });
      return expectQueryResult(response, 'hostMaintenance').reason;
    });
  }

  /**
   * Registers or replaces an instance. A check that it already has keeps its status, and so does
   * maintenance mode. The TTLs of the given checks start again.
   */
  async register(registration: ManagedRegistration, caller: HostCaller): Promise<void> {
    const { checks, protocolData, replaceChecks, takeover = false } = registration;
    const spec = { ...registration.spec, registeredAt: this.#context.deps.wallMs() };
    const validationError = validateSpec(spec, mayLackPort(protocolData));
    if (validationError !== undefined) throw invalidArgument(validationError);
    const extension: ExtensionSpec = {
      checks,
      protocolData,
      host: caller.host,
      ...(!replaceChecks && { keepsOtherChecks: true }),
    };
    const body = { ...toRegisterCommand(spec, { isStatic: true, takeover }), extension };
    await this.#submit(body, caller);
  }

  /** Rejects with NO_NODE if there is no such managed instance. */
  deregister({ service, id }: InstanceRef, caller: HostCaller): Promise<void> {
    return withLocalClient(this.#context, caller, async (client) => {
      for (let attempt = 1; ; attempt++) {
        const instances = await findInstances(client, { id });
        const incarnation = instances.find((other) => other.service === service)?.incarnation;
        if (incarnation === undefined)
          throw new RollcallError('NO_NODE', `there is no managed instance ${service}/${id}`);
        try {
          await client.write({ kind: 'deregister', service, id, incarnation, ...NO_AUTHOR }, 0);
          return;
        } catch (error) {
          if (!isRollcallError(error, 'REPLACED') || attempt === DEREGISTER_ATTEMPTS_MAX)
            throw error;
        }
      }
    });
  }

  /** Deregisters one registration. Rejects with REPLACED if the instance has registered again. */
  async deregisterIncarnation(
    { service, id, incarnation }: InstanceRef & Pick<Instance, 'incarnation'>,
    caller: HostCaller,
  ): Promise<void> {
    await withLocalClient(this.#context, caller, (client) =>
      client.write({ kind: 'deregister', service, id, incarnation, ...NO_AUTHOR }, 0),
    );
  }

  /** Adds a check, or replaces the definition of the check with this id. */
  putCheck({ service, id }: InstanceRef, check: CheckSpec, caller: HostCaller): Promise<void> {
    return this.#submit({ kind: 'putCheck', service, id, incarnation: NO_INDEX, check }, caller);
  }

  removeCheck({ service, id }: InstanceRef, checkId: string, caller: HostCaller): Promise<void> {
    const body = { kind: 'removeCheck', service, id, incarnation: NO_INDEX, checkId } as const;
    return this.#submit(body, caller);
  }

  /**
   * Records a heartbeat or a probe result, and restarts the check's TTL at the leader. Rejects with
   * NO_NODE if there is no such check. A member reports its probes as LOCAL_MEMBER_IDENTITY, and
   * passes the `incarnation` that it probed and itself as the `source`.
   */
  report(
    target: InstanceRef &
      Pick<ReportCheck, 'checkId' | 'source'> & { readonly incarnation?: number },
    result: CheckResult,
    caller: RequestContext,
  ): Promise<void> {
    const { service, id, checkId, source } = target;
    const incarnation = asRevision(target.incarnation ?? NO_INDEX);
    const body = { kind: 'reportCheck', service, id, incarnation, checkId, result } as const;
    return this.#submit({ ...body, ...(source && { source }) }, caller);
  }

  /**
   * Starts maintenance mode, or ends it if `reason` is undefined. Without a target it covers the
   * caller's host, including later instances of the services that it has.
   */
  setMaintenance(
    target: InstanceRef | undefined,
    reason: string | undefined,
    caller: HostCaller,
  ): Promise<void> {
    const mode = { isEnabled: reason !== undefined, reason: reason ?? '' };
    if (target === undefined)
      return this.#submit({ kind: 'setHostMaintenance', host: caller.host, ...mode }, caller);
    const { service, id } = target;
    const body = { kind: 'setMaintenance', service, id, incarnation: NO_INDEX, ...mode } as const;
    return this.#submit(body, caller);
  }

  /** Writes the command, unless a dry run shows that it would be rejected or change nothing. */
  async #submit(body: ManagedChange, caller: RequestContext): Promise<void> {
    const validationError = validateBody(body);
    if (validationError !== undefined) throw validationError;
    await withLocalClient(this.#context, caller, async (client) => {
      const preview = async (consistency?: 'barrier') => {
        const query = { type: 'previewManaged', body, time: this.#context.deps.wallMs() } as const;
        return expectQueryResult(await client.read(query, consistency), 'managedPreview').preview;
      };
      const first = await preview();
      // A denial is left to the write, so that it is logged and counted.
      if (first.type === 'refused' && first.code !== 'DENIED') throw toRejectionError(first);
      // Renew the TTLs before the barrier read, so that they do not expire while a disk is slow.
      if (first.type === 'unchanged' && (await restartTtls(client, body, first.checks))) {
        // The leader refuses the heartbeat of a check that has an uncommitted change.
        if (body.kind === 'reportCheck' || (await preview('barrier')).type === 'unchanged') return;
      }
      await client.write(body, 0);
    });
  }
}

async function findInstances(client: LocalClient, filter: ManagedFilter): Promise<Instance[]> {
  const instances: Instance[] = [];
  for (let after = ''; ;) {
    const response = await client.read({ type: 'managed', filter, after });
    const { nodes = [], more } = expectQueryResult(response, 'nodes');
    instances.push(...nodes.flatMap((node) => decodeInstance(node) ?? []));
    if (!more) return instances;
    after = nodes.at(-1)!.path;
  }
}

/** Sends a heartbeat for each check to the leader. Returns false if it refused any of them. */
async function restartTtls(
  client: LocalClient,
  body: ManagedChange,
  checks: readonly HealthCheck[],
): Promise<boolean> {
  if (body.kind === 'setHostMaintenance') return true;
  const { service, id } = body;
  const results = await Promise.all(
    checks.map(({ id: checkId, status, timedOut }) =>
      client.heartbeatCheck({ service, id, checkId, status, ...(timedOut && { timedOut }) }),
    ),
  );
  return results.every((isAccepted) => isAccepted);
}
