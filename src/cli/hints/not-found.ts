/**
 * "Not found" errors for services, instances, hosts, paths and namespaces, with "did you mean"
 * suggestions. Looking up suggestions never throws, so it cannot hide the original error.
 */

import type { Client } from '../../client/index.js';
import { findSimilarNames, formatDidYouMean } from '../../common/lib/did-you-mean.js';
import { inlineCommand } from '../../common/lib/shell-quote.js';
import { isRollcallError } from '../../common/model/errors.js';
import { PAGE_NODES_MAX } from '../../common/model/limits.js';
import { DEFAULT_NAMESPACE } from '../../common/model/namespace.js';
import { childPath, lastPathSegment, parentPath, ROOT } from '../../common/model/path.js';
import { type Exit, Failure } from '../errors.js';
import type { InstanceName } from '../option-parsers.js';
import { note, printable } from '../output.js';
import { listNodes } from '../paginated-listing.js';

/**
 * Maximum number of child names to search for suggestions. More would not be worth the extra
 * requests.
 */
const NAMES_MAX = 20 * PAGE_NODES_MAX;
const ANCESTORS_MAX = 64;

export async function serviceNotFoundError(client: Client, service: string): Promise<Exit> {
  return createServiceError(service, await listServiceNames(client));
}

/**
 * Returns a "not found" error if the service does not exist, or undefined if it exists or the
 * lookup fails.
 */
export async function checkServiceExists(
  client: Client,
  service: string,
): Promise<Exit | undefined> {
  const names = await listServiceNames(client);
  return names === undefined || names.includes(service)
    ? undefined
    : createServiceError(service, names);
}

function createServiceError(service: string, names: readonly string[] | undefined): Exit {
  const suggestions = formatDidYouMean(findSimilarNames(service, names ?? []));
  const isCatalogEmpty = names?.length === 0;
  const emptySuffix = isCatalogEmpty ? ': no service is registered' : '';
  const hint = isCatalogEmpty
    ? `register one with ${inlineCommand`rollcall register ${service} -- COMMAND`}`
    : 'list services with `rollcall services`; a service appears once its first server has registered';
  return new Failure(`service '${service}' not found${emptySuffix}${suggestions}`, hint);
}

/**
 * Returns a "not found" error for an instance, with similar IDs as suggestions. `departedIds`, the
 * IDs of recently deregistered instances, are suggested too.
 */
export async function instanceNotFoundError(
  client: Client,
  { service, id }: InstanceName,
  departedIds: readonly string[],
): Promise<Exit> {
  const services = await listServiceNames(client);
  if (departedIds.length === 0 && services?.includes(service) === false)
    return serviceNotFoundError(client, service);
  const list = await client.instances(service).catch(() => undefined);
  const ids = new Set([...(list?.instances ?? []).map((instance) => instance.id), ...departedIds]);
  const suggestions = findSimilarNames(id, ids).map((name) => `${service}/${name}`);
  const message = `instance ${service}/${id} not found${formatDidYouMean(suggestions)}`;
  const departedHint =
    departedIds.length === 0
      ? ''
      : `, and departed ones with ${inlineCommand`rollcall why ${service}`}`;
  const hint = `list instances with ${inlineCommand`rollcall instances ${service}`}${departedHint}`;
  return new Failure(message, hint);
}

export async function hostNotFoundError(
  client: Client,
  host: string,
  otherHint?: string,
): Promise<Exit> {
  const names = (await client.admin.hosts().catch(() => [])).map(({ name }) => name);
  const message = `host '${host}' not found${formatDidYouMean(findSimilarNames(host, names))}`;
  return new Failure(
    message,
    `list hosts with \`rollcall hosts\`${otherHint ? `; ${otherHint}` : ''}`,
  );
}

/**
 * Prints a warning with similar names to stderr if the service does not exist. Call it after an
 * empty result, which may be due to a typo.
 */
export async function warnIfUnknownService(client: Client, service: string): Promise<void> {
  const names = await listServiceNames(client);
  if (names === undefined || names.includes(service)) return;
  note(
    printable(
      `service '${service}' not found${formatDidYouMean(findSimilarNames(service, names))}`,
    ),
  );
}

/**
 * Runs `action` and replaces a NO_NODE error with one that names the missing path segment and
 * suggests similar paths.
 */
export async function withPathHint<T>(
  client: Client,
  path: string,
  action: () => Promise<T>,
): Promise<T> {
  try {
    return await action();
  } catch (error) {
    throw isRollcallError(error, 'NO_NODE') ? await nodeNotFoundError(client, path) : error;
  }
}

export async function nodeNotFoundError(client: Client, path: string): Promise<Exit> {
  const { parent, missingName } = await findExistingAncestor(client, path);
  const suggestions = findSimilarNames(missingName, await listChildNames(client, parent));
  const detail =
    childPath(parent, missingName) === path ? '' : `: ${parent} has no child '${missingName}'`;
  const paths = suggestions.map((name) => childPath(parent, name));
  const message = `node ${path} not found${detail}${formatDidYouMean(paths)}`;
  return new Failure(
    message,
    `list the existing nodes with ${inlineCommand`rollcall tree list ${parent}`}`,
  );
}

async function findExistingAncestor(client: Client, path: string) {
  let currentPath = path;
  for (let i = 0; i < ANCESTORS_MAX; i++) {
    const parent = parentPath(currentPath) ?? ROOT;
    if (parent === ROOT || (await client.get(parent).catch(() => undefined)) !== undefined) {
      return { parent, missingName: lastPathSegment(currentPath) };
    }
    currentPath = parent;
  }
  return { parent: ROOT, missingName: lastPathSegment(currentPath) };
}

async function listChildNames(client: Client, parent: string): Promise<string[]> {
  const names: string[] = [];
  try {
    for await (const { path } of listNodes(client, parent))
      if (names.push(lastPathSegment(path)) === NAMES_MAX) break;
  } catch {
    // The names found so far are good enough for suggestions.
  }
  return names;
}

/** Returns the names of all services, or undefined if the request fails. */
async function listServiceNames(client: Client): Promise<string[] | undefined> {
  const services = await client.services().catch(() => undefined);
  return services?.map(({ service }) => service);
}

const REQUEST_TIMEOUT_MS = 1_000;

/**
 * Returns a "not found" error if the namespace does not exist, or undefined if it exists or this
 * client may not list namespaces. Members return the same error for a missing namespace as for a
 * forbidden one.
 */
export async function checkNamespaceExists(
  endpoints: readonly string[],
  requestedName: string,
): Promise<Exit | undefined> {
  const { connect } = await import('../../client/index.js');
  const options = { namespace: DEFAULT_NAMESPACE, failFast: true, timeoutMs: REQUEST_TIMEOUT_MS };
  await using client = connect(endpoints, options);
  const namespaces = await client.admin.namespaces().catch(() => undefined);
  const names = namespaces?.map(({ name }) => name);
  if (names === undefined || names.includes(requestedName)) return undefined;
  const message = `namespace "${requestedName}" not found${formatDidYouMean(findSimilarNames(requestedName, names))}`;
  const hint = 'see `rollcall namespaces list`, or create it with `rollcall namespaces create`';
  return new Failure(message, hint);
}
