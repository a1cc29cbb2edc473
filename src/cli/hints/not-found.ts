/**
 * "Not found" errors for services, instances, paths and namespaces, with "did you mean"
 * suggestions. Looking up suggestions never throws, so it cannot hide the original error.
 */

import type { Client } from '../../client/index.js';
import { describeNear, nearNames } from '../../lib/did-you-mean.js';
import { isRollcallError } from '../../model/errors.js';
import { PAGE_NODES_MAX } from '../../model/limits.js';
import { DEFAULT_NAMESPACE } from '../../model/namespace.js';
import { childPath, nameOf, parentPath, ROOT } from '../../model/path.js';
import { type Exit, Failure } from '../errors.js';
import { note, printable } from '../output.js';
import type { InstanceName } from '../parse.js';
import { nodesBelow } from '../walk.js';

/**
 * Maximum number of child names to search for suggestions. More would not be worth the extra
 * requests.
 */
const NAMES_MAX = 20 * PAGE_NODES_MAX;
const CLIMB_MAX = 64;

export async function noSuchService(client: Client, service: string): Promise<Exit> {
  return unknownService(service, await serviceNames(client));
}

/**
 * Returns a "not found" error if the service does not exist, or undefined if it exists or the
 * lookup fails.
 */
export async function missingService(client: Client, service: string): Promise<Exit | undefined> {
  const names = await serviceNames(client);
  return names === undefined || names.includes(service)
    ? undefined
    : unknownService(service, names);
}

function unknownService(service: string, names: readonly string[] | undefined): Exit {
  const near = describeNear(nearNames(service, names ?? []));
  const isNone = names?.length === 0;
  const empty = isNone ? ': no service is registered' : '';
  const hint = isNone
    ? `register one with \`rollcall register ${service} -- COMMAND\``
    : 'list services with `rollcall services`; a service appears once its first server has registered';
  return new Failure(`service '${service}' not found${empty}${near}`, hint);
}

/**
 * Returns a "not found" error for an instance. `departedIds` are IDs from the service's departure
 * record, which are also used as suggestions.
 */
export async function noSuchInstance(
  client: Client,
  { service, id }: InstanceName,
  known: readonly string[],
): Promise<Exit> {
  const services = await serviceNames(client);
  if (known.length === 0 && services?.includes(service) === false)
    return noSuchService(client, service);
  const list = await client.instances(service).catch(() => undefined);
  const ids = new Set([...(list?.instances ?? []).map((instance) => instance.id), ...known]);
  const near = nearNames(id, ids).map((name) => `${service}/${name}`);
  const message = `instance ${service}/${id} not found${describeNear(near)}`;
  const left = known.length === 0 ? '' : `, and departed ones with \`rollcall why ${service}\``;
  const hint = `list instances with \`rollcall instances ${service}\`${left}`;
  return new Failure(message, hint);
}

/**
 * Prints a warning with similar names to stderr if the service does not exist. Call it after an
 * empty result, which may be due to a typo.
 */
export async function hintService(client: Client, service: string): Promise<void> {
  const names = await serviceNames(client);
  if (names === undefined || names.includes(service)) return;
  note(printable(`service '${service}' not found${describeNear(nearNames(service, names))}`));
}

/**
 * Runs `action` and replaces a NO_NODE error with one that names the missing path segment and
 * suggests similar paths.
 */
export async function onPath<T>(client: Client, path: string, use: () => Promise<T>): Promise<T> {
  try {
    return await use();
  } catch (error) {
    throw isRollcallError(error, 'NO_NODE') ? await noSuchPath(client, path) : error;
  }
}

export async function noSuchPath(client: Client, path: string): Promise<Exit> {
  const { folder, missing } = await lowestThere(client, path);
  const near = nearNames(missing, await childNames(client, folder));
  const where = childPath(folder, missing) === path ? '' : `: ${folder} has no child '${missing}'`;
  const paths = near.map((name) => childPath(folder, name));
  const message = `node ${path} not found${where}${describeNear(paths)}`;
  return new Failure(message, `list the existing nodes with \`rollcall tree ls ${folder}\``);
}

async function lowestThere(client: Client, path: string) {
  let at = path;
  for (let i = 0; i < CLIMB_MAX; i++) {
    const folder = parentPath(at) ?? ROOT;
    if (folder === ROOT || (await client.get(folder).catch(() => undefined)) !== undefined) {
      return { folder, missing: nameOf(at) };
    }
    at = folder;
  }
  return { folder: ROOT, missing: nameOf(at) };
}

async function childNames(client: Client, folder: string): Promise<string[]> {
  const names: string[] = [];
  try {
    for await (const { path } of nodesBelow(client, folder))
      if (names.push(nameOf(path)) === NAMES_MAX) break;
  } catch {
    // The names found so far are good enough for suggestions.
  }
  return names;
}

/** Returns the names of all services, or undefined if the request fails. */
async function serviceNames(client: Client): Promise<string[] | undefined> {
  const services = await client.services().catch(() => undefined);
  return services?.map(({ service }) => service);
}

const ANSWER_MS_MAX = 1_000;

/**
 * Returns a "not found" error if the namespace does not exist, or undefined if it exists or this
 * client may not list namespaces. Members return the same error for a missing namespace as for a
 * forbidden one.
 */
export async function noSuchNamespace(
  endpoints: readonly string[],
  wanted: string,
): Promise<Exit | undefined> {
  const { connect } = await import('../../client/index.js');
  const terms = { namespace: DEFAULT_NAMESPACE, failFast: true, timeoutMs: ANSWER_MS_MAX };
  await using client = connect(endpoints, terms);
  const found = await client.admin.namespaces().catch(() => undefined);
  const names = found?.map(({ name }) => name);
  if (names === undefined || names.includes(wanted)) return undefined;
  const message = `namespace "${wanted}" not found${describeNear(nearNames(wanted, names))}`;
  const hint = 'see `rollcall namespace list`, or create it with `rollcall namespace create`';
  return new Failure(message, hint);
}
