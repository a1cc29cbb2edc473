/**
 * Writes the changes of a plan through the client API. What the files do not own is read again
 * before each write, because it may have changed since the plan was made.
 */

import { auditInfo } from '../../../client/admin/audit-actor.js';
import type { Client, Instance } from '../../../client/index.js';
import {
  decodeInstance,
  instancePath,
  isServicePath,
  SERVICES_ROOT,
} from '../../../common/codec/instance.js';
import { ignoreErrorCodes, RollcallError } from '../../../common/model/errors.js';
import { hasPrimaryTag } from '../../../common/model/primary.js';
import { LOCAL_ONLY } from '../../../common/model/regions.js';
import { NO_SETTINGS, type ServiceSettings } from '../../../common/model/settings.js';
import { Failure } from '../../errors.js';
import { changeSettings, readSettings } from '../../service-settings.js';
import { isIndependent, shareReads } from './batches.js';
import type { DeregistrationGuard } from './deregistration-guard.js';
import { findCreateConflict, findDeleteConflict, mergeLiveFields } from './ownership.js';
import type { GetClient } from './permissions.js';
import type { Change } from './plan.js';
import { fromRule, hasSplit, isStatic, listSubtree, readServiceState } from './read.js';
import {
  describeResource,
  fromInstance,
  fromSettings,
  type Resource,
  type ResourceOf,
  type ResourcesByKey,
  toInstanceFields,
  toIssuerFields,
  toRule,
  toSettings,
} from './resources.js';

export interface WriteOptions {
  readonly reason: string | undefined;
  /** Undefined with `--force`. */
  readonly guard: DeregistrationGuard | undefined;
  readonly localRegion: string;
  readonly declared: ResourcesByKey;
}

interface BatchOptions extends WriteOptions {
  /** Returns a service's instances by ID. The changes of a batch share one read. */
  readonly readInstances: (service: string) => Promise<ReadonlyMap<string, Instance>>;
}

/** Writes a batch of `splitIntoBatches` at once, and waits for the outcome of every change. */
export async function writeBatch(
  getClient: GetClient,
  batch: readonly Change[],
  options: WriteOptions,
): Promise<PromiseSettledResult<unknown>[]> {
  const client = openNamespace(getClient, batch[0]!);
  const readInstances = shareReads(async (service) => {
    const { instances } = await (await client).instances(service, LOCAL_ONLY);
    return new Map(instances.map((instance) => [instance.id, instance]));
  });
  const batchOptions = { ...options, readInstances };
  return Promise.allSettled(
    batch.map(async (change) => writeChange(await client, change, batchOptions)),
  );
}

/** Returns the client of a change. A namespace that the change deletes is emptied first. */
async function openNamespace(getClient: GetClient, { action, resource }: Change): Promise<Client> {
  if (action === 'delete' && resource.kind === 'Namespace')
    await deleteEmptyServices(await getClient(resource.name));
  return getClient(resource.namespace);
}

async function writeChange(
  client: Client,
  { action, resource }: Change,
  options: BatchOptions,
): Promise<unknown> {
  const { admin } = client;
  const { name } = resource;
  const { reason, guard } = options;
  const audit = { reason };
  const ruleOptions = { reason, allowDeregistrations: guard === undefined };
  const isDeletion = action === 'delete';
  const rule = toRule(resource);
  // Only the removal of an issuer revokes its identities.
  const mayRevoke = rule?.kind === 'issuer' ? isDeletion : !isIndependent({ action, resource });
  if (guard !== undefined && rule !== undefined && mayRevoke) {
    const change = isDeletion ? { kind: rule.kind, name, removed: true } : { ...rule, name };
    for (const loss of await admin.access.preview(change)) guard.add(loss);
  }
  if (isDeletion && rule !== undefined) return admin.access.remove(rule.kind, name, ruleOptions);
  switch (resource.kind) {
    case 'StorageQuota':
      return admin.setStorageQuota(isDeletion ? 0 : resource.bytes, audit);
    case 'Namespace':
      return isDeletion ? admin.removeNamespace(name, audit) : admin.createNamespace(name, audit);
    case 'Issuer':
      return admin.access.setIssuer(
        name,
        await mergeIssuer(client, resource, options),
        ruleOptions,
      );
    case 'Role':
      return admin.access.setRole(name, resource.grants, ruleOptions);
    case 'RoleBinding':
      return admin.access.setRoles(name, resource.roles, ruleOptions);
    case 'Quota':
      return admin.setQuota(
        name,
        isDeletion ? {} : { maxNodes: resource.nodes, maxBytes: resource.bytes },
        audit,
      );
    case 'Service':
      return writeService(
        client,
        isDeletion ? fromSettings(resource, NO_SETTINGS) : resource,
        options,
      );
    case 'Instance':
      if (action === 'create') return createInstance(client, resource, options);
      return (isDeletion ? deleteInstance : updateInstance)(client, resource, options);
  }
}

/** Empties a namespace. A recursive removal would also delete what was written after the plan. */
async function deleteEmptyServices(client: Client): Promise<void> {
  for await (const node of listSubtree(client, SERVICES_ROOT))
    if (isServicePath(node.path) && !hasSplit(node))
      await client
        .delete(node.path, { version: node.stat.version })
        .catch(ignoreErrorCodes('NO_NODE'));
}

async function mergeIssuer(client: Client, resource: ResourceOf<'Issuer'>, options: WriteOptions) {
  const rules = await client.admin.access.rules();
  const rule = rules.find(({ kind, name }) => kind === 'issuer' && name === resource.name);
  const live = rule && fromRule(resource.namespace, rule);
  if (live?.kind !== 'Issuer') return toIssuerFields(resource);
  return toIssuerFields(mergeLiveFields(resource, live, options.localRegion).resource);
}

async function writeService(
  client: Client,
  resource: ResourceOf<'Service'>,
  { reason, localRegion }: WriteOptions,
): Promise<unknown> {
  const change = (live: ServiceSettings) =>
    toSettings(mergeLiveFields(resource, fromSettings(resource, live), localRegion).resource);
  const settings = await readSettings(client, resource.name);
  return changeSettings(client, { service: resource.name, settings }, { change, reason });
}

async function createInstance(
  client: Client,
  resource: ResourceOf<'Instance'>,
  { declared }: WriteOptions,
): Promise<unknown> {
  const { service, id, ...fields } = toInstanceFields(resource);
  if (hasPrimaryTag(fields.tags)) {
    const state = await readServiceState(client, service);
    checkNoConflict(resource, findCreateConflict(resource, state, declared));
  }
  return client.register(service, fields, { id, static: true, ifFree: true });
}

/** A new registration would lose the instance's precedence as the primary, so this updates it. */
async function updateInstance(
  client: Client,
  resource: ResourceOf<'Instance'>,
  options: BatchOptions,
): Promise<void> {
  const { localRegion } = options;
  const { instance, reported } = await readStaticInstance(client, resource, options);
  // The update would discard a failing check.
  if ((instance.checks ?? instance.maintenance) !== undefined)
    throw new Failure(
      `${resource.name} has health checks or is in maintenance`,
      'change it where it was registered, or deregister it first',
    );
  const merged = mergeLiveFields(resource, fromInstance(resource.namespace, instance), localRegion);
  const { state, registeredAt } = reported;
  return client.updateStatic(
    { ...toInstanceFields(merged.resource), state, registeredAt },
    instance,
  );
}

async function deleteInstance(
  client: Client,
  resource: ResourceOf<'Instance'>,
  options: BatchOptions,
): Promise<unknown> {
  const { reason } = options;
  const { instance } = await readStaticInstance(client, resource, options);
  checkNoConflict(resource, findDeleteConflict(resource, [instance]));
  const { service, id, incarnation } = instance;
  return client.deregister(service, id, { ...auditInfo({ reason }), incarnation });
}

/** Returns the instance as callers see it, and as it was `reported`, without drains and checks. */
async function readStaticInstance(
  client: Client,
  resource: ResourceOf<'Instance'>,
  { readInstances }: BatchOptions,
) {
  const { service, id } = toInstanceFields(resource);
  // The list is read first, so that a later change fails the condition of the write.
  const instance = (await readInstances(service)).get(id);
  const node = await client.get(instancePath(service, id));
  const reported = node && (await isStatic(client, node)) ? decodeInstance(node) : undefined;
  if (instance === undefined || reported === undefined)
    throw new RollcallError('REPLACED', `${resource.name} is no longer a static instance`);
  return { instance, reported };
}

function checkNoConflict(resource: Resource, reason: string | undefined): void {
  if (reason !== undefined)
    throw new Failure(`${describeResource(resource)}: ${reason}`, 'run the command again');
}
