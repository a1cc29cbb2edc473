/** Finds out what the author of `rollcall apply` may read and change. The members decide. */

import type { Client } from '../../../client/index.js';
import { instancePath, servicePath } from '../../../common/codec/instance.js';
import type { Verb } from '../../../common/model/access.js';
import { isRollcallError } from '../../../common/model/errors.js';
import { ROOT } from '../../../common/model/path.js';
import { readInBatches, shareReads } from './batches.js';
import { type Declaration, invalidFile } from './files.js';
import type { ClusterState } from './plan.js';
import {
  describeResource,
  getResourceKey,
  indexResources,
  type Resource,
  toInstanceFields,
} from './resources.js';

export type GetClient = (namespace: string) => Promise<Client>;

/** Returns why the author lacks a permission, if so. */
export function findDenial(client: Client, verb: Verb, path: string): Promise<string | undefined> {
  return client.admin.access
    .explain({ verb, path })
    .then(({ isAllowed, mode, reason }) => (isAllowed || mode !== 'enforce' ? undefined : reason))
    .catch(toDenial);
}

/** Returns why the author may not both operate and read a path, if so. */
export async function findOperateDenial(client: Client, path: string): Promise<string | undefined> {
  return (await findDenial(client, 'operate', path)) ?? findReadDenial(client, path);
}

/** Reads the node, because its ACL applies even if roles are not enforced. */
function findReadDenial(client: Client, path: string): Promise<string | undefined> {
  return client.get(path).then(() => undefined, toDenial);
}

function toDenial(error: unknown): string {
  if (isRollcallError(error, 'DENIED')) return error.message;
  throw error;
}

/** Throws unless each declared resource that `state` lacks is really absent, and may be created. */
export async function checkPermissions(
  getClient: GetClient,
  declarations: readonly Declaration[],
  { resources, unmanaged, scope, isLimited }: ClusterState,
): Promise<void> {
  const current = indexResources(resources);
  const absent = declarations.filter(
    ({ resource }) =>
      // The plan rejects a namespace that is outside the command's scope.
      !current.has(getResourceKey(resource)) && (!isLimited || unmanaged.has(resource.namespace)),
  );
  const denials = new Map<Declaration, string | undefined>();
  for (const [namespace, items] of Map.groupBy(absent, ({ resource }) => resource.namespace)) {
    const exists = unmanaged.has(namespace);
    const checker = new PermissionChecker(await getClient(exists ? namespace : scope));
    await readInBatches(items, async (item) => {
      // Only an admin of the cluster has permissions in a new namespace.
      const denial = exists ? checker.findDenial(item.resource) : checker.findRootDenial('admin');
      denials.set(item, await denial);
    });
  }
  for (const declaration of absent) {
    const { resource, position } = declaration;
    const denial = denials.get(declaration);
    if (denial !== undefined)
      throw invalidFile(position, `cannot apply ${describeResource(resource)}: ${denial}`);
  }
}

/** Checks the resources of one namespace, and sends each distinct request once. */
class PermissionChecker {
  readonly #client: Client;
  readonly findRootDenial = shareReads((verb) => findDenial(this.#client, verb as Verb, ROOT));
  /** A grant on the root covers every path, so that only the node's ACL remains to be checked. */
  readonly #findOperateDenial = shareReads(async (path) =>
    (await this.findRootDenial('operate')) === undefined
      ? findReadDenial(this.#client, path)
      : findOperateDenial(this.#client, path),
  );

  constructor(client: Client) {
    this.#client = client;
  }

  async findDenial(resource: Resource): Promise<string | undefined> {
    switch (resource.kind) {
      case 'StorageQuota':
      case 'Namespace':
        return this.findRootDenial('operate');
      case 'Issuer':
      case 'Role':
      case 'RoleBinding':
        return this.findRootDenial('admin');
      case 'Quota':
        return this.#findOperateDenial(resource.name);
      case 'Service':
        return this.#findOperateDenial(servicePath(resource.name));
      case 'Instance': {
        const { service, id } = toInstanceFields(resource);
        const [serviceDenial, instanceDenial] = await Promise.all([
          this.#findOperateDenial(servicePath(service)),
          findReadDenial(this.#client, instancePath(service, id)),
        ]);
        return serviceDenial ?? instanceDenial;
      }
    }
  }
}
