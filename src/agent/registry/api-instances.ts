/** The changes that local clients make, and who may make them. */
import { findAuthenticatedIdentity } from '../../common/admission/fair-share.js';
import { validateText } from '../../common/codec/command-field-codecs.js';
import { SERVICES_ROOT, servicePath } from '../../common/codec/instance.js';
import { validateCheckReport } from '../../common/codec/instance-extension.js';
import { toValidationError } from '../../common/codec/validation-error.js';
import type { Verb } from '../../common/model/access.js';
import { invalidArgument, isRollcallError, RollcallError } from '../../common/model/errors.js';
import {
  applyExtensionSpec,
  findCheck,
  withCheck,
  withMaintenance,
  withoutCheck,
} from '../../common/model/extension-changes.js';
import type { CheckResult, CheckSpec } from '../../common/model/health-check.js';
import type { Instance } from '../../common/model/instance.js';
import type { ManagedFilter } from '../../common/model/instance-extension.js';
import { DEFAULT_NAMESPACE } from '../../common/model/namespace.js';
import { isRejection } from '../../common/model/registration-errors.js';
import type {
  HostCaller,
  InstanceRef,
  ManagedRegistration,
} from '../../protocols/api/managed-instances.js';
import type { RequestContext } from '../../protocols/api/member-fanout.js';
import { getConsulServiceData } from '../../protocols/consul-common/metadata.js';
import type { AgentContext } from '../context.js';
import type { LocalIdentities, LocalInstances } from '../local-instances.js';
import {
  type InstanceRecord,
  isFromServiceFile,
  isTtlCheck,
  matchesFilter,
  toKey,
  toStamp,
  validateRecord,
} from './instance-record.js';
import type { Entry, InstanceTable } from './instance-table.js';
import { IDENTITIES_MAX, INSTANCES_MAX } from './limits.js';

const DEREGISTRATION = { isDeregistration: true };
const OPERATE_ALL = { verb: 'operate', path: SERVICES_ROOT } as const;

export class ApiInstances implements LocalInstances {
  readonly #context: AgentContext;
  readonly #table: InstanceTable;
  readonly #identities: LocalIdentities;

  constructor(context: AgentContext, table: InstanceTable, identities: LocalIdentities) {
    this.#context = context;
    this.#table = table;
    this.#identities = identities;
  }

  /** Every local client sees all instances of this host, whatever host the filter names. */
  async find(filter: ManagedFilter, _caller: RequestContext): Promise<readonly Instance[]> {
    const table = this.#table;
    return table.entries
      .filter(({ record }) => matchesFilter(record, filter))
      .map((entry) => table.toInstance(entry));
  }

  async getHostMaintenance(_caller: HostCaller): Promise<string | undefined> {
    return this.#table.hostMaintenance;
  }

  /**
   * Waits for the cluster's response, and undoes a registration that it refuses. If there is no
   * response, the registration is accepted and retried.
   */
  async register(registration: ManagedRegistration, caller: HostCaller): Promise<void> {
    const table = this.#table;
    const token = this.#authenticate(caller);
    const key = toKey(registration.spec);
    const predecessor = await this.#findPredecessor(table.get(key)?.record, token);
    const { entry, record, previous, attempt } = await table.change(async () => {
      const previous = table.get(key)?.record;
      if (previous === undefined) this.#requireCapacity(token);
      else if (predecessor === undefined || previous.token !== predecessor)
        requireApiOwner(previous, token);
      const record = this.#toRecord(registration, previous, token);
      this.#rejectIdsOfFiles(record, registration.checks);
      const entry = await this.#put(record);
      for (const { id } of registration.checks) entry.checks.restartTtl(id);
      const isClusterDown = this.#context.client.state === 'DEGRADED';
      return { entry, record, previous, attempt: isClusterDown ? undefined : entry.lastWrite };
    });
    if (attempt === undefined) return;
    const error = await attempt;
    if (error === undefined) return table.recordDelegator(entry);
    if (!isRejection(error)) return;
    await table.change(async () => {
      const current = table.get(key);
      if (current?.record.incarnation !== record.incarnation) return;
      if (previous === undefined) return table.discard(current);
      // The rejection may have been the first sign that the token has expired.
      await table.set({ ...previous, ...(current.record.isDelegated && { isDelegated: true }) });
    });
    throw error;
  }

  async deregister(target: InstanceRef, caller: HostCaller): Promise<void> {
    const remove = (entry: Entry) => this.#table.delete(entry);
    return this.#change(target, caller, requireApiOwner, remove, DEREGISTRATION);
  }

  deregisterIncarnation(
    target: InstanceRef & Pick<Instance, 'incarnation'>,
    caller: HostCaller,
  ): Promise<void> {
    const remove = async (entry: Entry) => {
      if (entry.record.incarnation !== target.incarnation)
        throw new RollcallError('REPLACED', `${toKey(target)} has registered again`);
      await this.#table.delete(entry);
    };
    return this.#change(target, caller, requireApiOwner, remove, DEREGISTRATION);
  }

  putCheck(target: InstanceRef, check: CheckSpec, caller: HostCaller): Promise<void> {
    return this.#change(target, caller, requireApiOwner, async ({ record, checks }) => {
      this.#rejectIdsOfFiles(record, [check]);
      await this.#put({ ...record, extension: withCheck(record.extension, check, this.#stamp) });
      checks.restartTtl(check.id);
    });
  }

  removeCheck(target: InstanceRef, checkId: string, caller: HostCaller): Promise<void> {
    return this.#change(target, caller, requireApiOwner, async ({ record }) => {
      requireCheck(record, checkId);
      const extension = withoutCheck(record.extension, checkId, this.#stamp);
      await this.#put({ ...record, extension });
    });
  }

  async report(
    target: InstanceRef & { readonly checkId: string },
    result: CheckResult,
    caller: RequestContext,
  ): Promise<void> {
    const { checkId } = target;
    let stored: Promise<void> | undefined;
    await this.#change(target, caller, requireOwner, async (entry) => {
      checkReport(entry.record, checkId, result);
      entry.checks.restartTtl(checkId);
      stored = this.#table.recordResult(entry, checkId, result);
    });
    await stored;
  }

  async setMaintenance(
    target: InstanceRef | undefined,
    reason: string | undefined,
    caller: HostCaller,
  ): Promise<void> {
    const validationError = validateText('reason', reason ?? '');
    if (validationError !== undefined) throw toValidationError(validationError);
    if (target === undefined) {
      await this.#authorizeHostMaintenance(caller);
      return this.#table.change(() => this.#table.setHostMaintenance(reason));
    }
    await this.#change(target, caller, requireOwner, async ({ record }) => {
      const mode = { scope: 'instance', reason } as const;
      const extension = withMaintenance(record.extension, mode, this.#stamp);
      if (extension !== record.extension) await this.#put({ ...record, extension });
    });
  }

  get #stamp() {
    return toStamp(this.#context.time.wallMs());
  }

  /** Returns the caller's token, or undefined if it acts with the agent's credentials. */
  #authenticate({ principal: { identities, namespace } }: RequestContext): string | undefined {
    if (namespace !== '' && namespace !== DEFAULT_NAMESPACE)
      throw invalidArgument(
        `the agent registers services only in its own namespace: omit the namespace "${namespace}"`,
      );
    const identity = findAuthenticatedIdentity(identities);
    if (identity === undefined) {
      if (this.#context.settings.allowsLocalRegistration) return undefined;
      const text =
        'a client without a token cannot change registrations: send a token, or start the agent with --allow-local-registration';
      throw new RollcallError('DENIED', text);
    }
    const token = this.#identities.getToken(identity);
    if (token !== undefined) return token;
    throw new RollcallError('UNAVAILABLE', 'too many tokens are in use at once; retry the request');
  }

  /**
   * Returns the token of a local client's instance if `token` may replace it, as after a rotation.
   * Only the cluster can verify that, so it rejects while the cluster is down.
   */
  async #findPredecessor(
    record: InstanceRecord | undefined,
    token: string | undefined,
  ): Promise<string | undefined> {
    if (record?.token === undefined || record.file !== undefined) return undefined;
    // A refused JWT is valid again if its key returns.
    if (token === undefined || (token === record.token && !record.isDelegated)) return undefined;
    const query = { verb: 'register', path: servicePath(record.spec.service) } as const;
    const { identities, isAllowed, mode } = await this.#explain(token, query);
    const identity = findAuthenticatedIdentity(identities);
    const mayReplace = await this.#explain(record.token).then(
      ({ identities }) =>
        identity !== undefined && findAuthenticatedIdentity(identities) === identity,
      // Any token that may register the service can replace one that is no longer valid.
      (error) =>
        isRollcallError(error, 'UNAUTHENTICATED')
          ? isAllowed || mode !== 'enforce'
          : Promise.reject(error),
    );
    return mayReplace ? record.token : undefined;
  }

  /** Asks the cluster for the identities of a token, and whether it has a permission. */
  #explain(token: string | undefined, query: { verb: Verb; path: string } = OPERATE_ALL) {
    const client = this.#context.connect({ token });
    return client.admin.access.explain(query).finally(() => client.close());
  }

  /** Maintenance of the host affects every identity, so a token must be that of an operator. */
  async #authorizeHostMaintenance(caller: HostCaller): Promise<void> {
    const token = this.#authenticate(caller);
    if (this.#context.settings.allowsLocalRegistration) return;
    const { isAllowed, mode, reason } = await this.#explain(token);
    if (isAllowed || mode !== 'enforce') return;
    const text = `maintenance of the host needs a token that may operate all services: ${reason}`;
    throw new RollcallError('DENIED', text);
  }

  /** Once an instance's token has expired, a token that could replace the instance may change it. */
  async #change(
    target: InstanceRef,
    caller: RequestContext,
    authorize: typeof requireOwner,
    run: (entry: Entry) => Promise<void>,
    options?: typeof DEREGISTRATION,
  ): Promise<void> {
    const token = this.#authenticate(caller);
    const record = this.#table.get(toKey(target))?.record;
    const hasExpiredOwner = record?.isDelegated && record.token !== token;
    const predecessor = hasExpiredOwner ? await this.#findPredecessor(record, token) : undefined;
    await this.#table.change(() => {
      const entry = this.#table.get(toKey(target));
      if (entry === undefined)
        throw new RollcallError('NO_NODE', `this agent has no instance ${toKey(target)}`);
      if (predecessor === undefined || entry.record.token !== predecessor)
        authorize(entry.record, token);
      return run(entry);
    }, options);
  }

  #toRecord(
    { spec, checks, protocolData, replaceChecks }: ManagedRegistration,
    previous: InstanceRecord | undefined,
    token: string | undefined,
  ): InstanceRecord {
    const stamp = this.#stamp;
    const delegator = previous?.token === token ? previous?.delegator : undefined;
    const keeps = replaceChecks ? {} : ({ keepsOtherChecks: true } as const);
    return {
      spec: { ...spec, registeredAt: previous?.spec.registeredAt ?? stamp.time },
      file: undefined,
      token,
      ...(delegator && { delegator }),
      incarnation: this.#table.nextIncarnation(),
      ...(previous?.isReplaced && { isReplaced: true }),
      extension: applyExtensionSpec(previous?.extension, { checks, protocolData, ...keeps }, stamp),
      commands: new Map(),
    };
  }

  #put(record: InstanceRecord): Promise<Entry> {
    const validationError = validateRecord(record, this.#context.settings.host);
    if (validationError !== undefined) throw toValidationError(validationError);
    return this.#table.put(record);
  }

  /** Consul's API takes a service ID or check ID from its holder, which a file's service refuses. */
  #rejectIdsOfFiles(record: InstanceRecord, checks: readonly CheckSpec[]): void {
    const serviceId = getConsulServiceData(record)?.id;
    if (serviceId === undefined) return;
    for (const { record: other } of this.#table.entries) {
      if (other.file === undefined) continue;
      const check = checks.find(({ id }) => findCheck(other.extension, id) !== undefined);
      const hasServiceId = (getConsulServiceData(other)?.id ?? other.spec.id) === serviceId;
      if (!hasServiceId && check === undefined) continue;
      const subject = hasServiceId ? `service ID "${serviceId}"` : `check ID "${check!.id}"`;
      throw new RollcallError('DENIED', `${subject} is defined in ${other.file}: choose another`);
    }
  }

  #requireCapacity(token: string | undefined): void {
    const records = this.#table.entries.filter(({ record }) => record.file === undefined);
    if (records.length >= INSTANCES_MAX) {
      const text = `local clients have registered ${INSTANCES_MAX} instances, which is the limit: deregister some`;
      throw new RollcallError('QUOTA_EXCEEDED', text);
    }
    if (new Set(records.map(({ record }) => record.token)).add(token).size > IDENTITIES_MAX) {
      const text = `local clients have registered with ${IDENTITIES_MAX} tokens, which is the limit: let services share a token`;
      throw new RollcallError('QUOTA_EXCEEDED', text);
    }
  }
}

function requireOwner(record: InstanceRecord, token: string | undefined): void {
  if (record.container !== undefined) {
    const text = `${toKey(record.spec)} is defined by the labels of a container: stop the container, or use \`rollcall drain\``;
    throw new RollcallError('DENIED', text);
  }
  if (record.token === token && record.isDelegated) {
    const text = `the token of ${toKey(record.spec)} has expired: register it again with a valid token`;
    throw new RollcallError('UNAUTHENTICATED', text, { reason: 'TOKEN_EXPIRED' });
  }
  if (record.token === token) return;
  const text =
    record.file === undefined
      ? `${toKey(record.spec)} was registered with another token: use that token, register it again if the token was rotated, or use \`rollcall drain\` or \`rollcall deregister\``
      : `${toKey(record.spec)} is defined in ${record.file} ${record.token === undefined ? 'without a token' : 'with another token'}: set its \`token\` to this client's, and reload the agent`;
  throw new RollcallError('DENIED', text);
}

function requireApiOwner(record: InstanceRecord, token: string | undefined): void {
  if (!isFromServiceFile(record)) return requireOwner(record, token);
  const text = `${toKey(record.spec)} is defined in ${record.file}: change that file and reload the agent`;
  throw new RollcallError('DENIED', text);
}

/** Throws unless the instance has this TTL check, and the result is valid. */
function checkReport(record: InstanceRecord, checkId: string, result: CheckResult): void {
  const { kind } = requireCheck(record, checkId);
  if (!isTtlCheck(record, checkId))
    throw invalidArgument(`check "${checkId}" has no TTL: the agent runs it`);
  const validationError = validateCheckReport({ ...result, id: checkId, kind });
  if (validationError !== undefined) throw toValidationError(validationError);
}

function requireCheck({ spec, extension }: InstanceRecord, checkId: string) {
  const check = findCheck(extension, checkId);
  if (check !== undefined) return check;
  throw new RollcallError('NO_NODE', `${toKey(spec)} has no check "${checkId}"`);
}
