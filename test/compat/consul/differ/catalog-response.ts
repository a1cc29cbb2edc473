/**
 * Normalizes the responses of `/v1/agent`, `/v1/catalog` and `/v1/health`. Lists become objects by
 * ID, because Consul promises no order. Values that each server chooses are reduced to their form.
 */
import { EXTERNAL_NODES } from './catalog-workload.js';
import type { Response } from './request.js';

/** The forms of the fields whose values each server chooses. */
const FORMS: Readonly<Record<string, RegExp>> = {
  CreateIndex: /^[1-9]\d*$/,
  ModifyIndex: /^[1-9]\d*$/,
  ContentHash: /^[\da-f]+$/,
  ID: /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/,
};
/** The headers by which a blocking query detects a change. */
const VERSION_HEADERS = ['x-consul-index', 'x-consul-contenthash'];
/** The values to which such a header is reduced. */
export const VALID_VERSION = '(valid)';
export const STALE_VERSION = '(unchanged, although the body changed)';
/** The options that do not select what a response contains. */
const TRANSPORT_OPTIONS = ['stale', 'consistent', 'dc', 'index', 'wait'];

interface Entry {
  readonly Node?: string | { readonly Node: string };
  readonly Service?: { readonly ID: string };
  readonly ServiceID?: string;
  readonly CheckID?: string;
}

/**
 * Returns the key of a list entry: its service ID or check ID, after the name of its node if that is
 * an external one. The servers name the agent's node differently.
 */
function toKey({ Node, Service, ServiceID, CheckID }: Entry): string {
  const node = typeof Node === 'object' ? Node.Node : Node;
  const id = CheckID ?? ServiceID ?? Service?.ID;
  if (id === undefined) return node!;
  return node !== undefined && node in EXTERNAL_NODES ? `${node} ${id}` : id;
}

function normalize(value: unknown, name = ''): unknown {
  if (typeof value !== 'object' || value === null)
    return FORMS[name]?.test(String(value)) ? `(${name})` : value;
  if (!Array.isArray(value))
    return Object.fromEntries(Object.entries(value).map(([key, it]) => [key, normalize(it, key)]));
  if (value.some((item) => typeof item === 'string') || name.endsWith('Tags')) return value;
  // The marker tells a list from an object.
  const entries: Record<string, unknown> = { '(list)': true };
  for (const item of value) {
    const key = name === 'Checks' ? item.CheckID : toKey(item);
    entries[key in entries ? `${key} (duplicate)` : key] = normalize(item);
  }
  return entries;
}

/** Sorts the tags of each service in the response of `/v1/catalog/services`. */
function sortTags(services: Record<string, string[]>) {
  return Object.fromEntries(Object.entries(services).map(([name, tags]) => [name, tags.sort()]));
}

/**
 * Of a critical instance and one in maintenance mode, Consul picks either at random as the status of
 * their service. The status of each instance is still compared.
 */
function mergeFailedStatuses({ status, headers, body }: Response): Response {
  const merge = <Value>(value: Value) => (value === 'maintenance' ? 'critical' : value);
  const reason = merge(headers['x-consul-reason'] ?? '');
  return { status, headers: { ...headers, 'x-consul-reason': reason }, body: merge(body) };
}

/** Normalizes the responses of one server. */
export class CatalogNormalizer {
  /** The last body and version of each query. */
  readonly #previous = new Map<string, { readonly text: string; readonly version: unknown }>();

  /** A version header is reduced to whether a blocking query would have missed a change. */
  normalize(target: string, response: Response): Response {
    const url = new URL(target, 'http://server');
    const isServiceList = url.pathname === '/v1/catalog/services' && response.status === 200;
    const body = isServiceList
      ? sortTags(response.body as Record<string, string[]>)
      : normalize(response.body);
    if (url.pathname.startsWith('/v1/agent/health/service/name/') && response.status === 503)
      return mergeFailedStatuses({ ...response, body });
    const header = VERSION_HEADERS.find((name) => name in response.headers);
    if (header === undefined) return { ...response, body };
    for (const name of TRANSPORT_OPTIONS) url.searchParams.delete(name);
    const current = { text: JSON.stringify(body), version: response.headers[header] };
    const previous = this.#previous.get(url.href);
    this.#previous.set(url.href, current);
    const isStale = previous?.version === current.version && previous?.text !== current.text;
    const version = isStale ? STALE_VERSION : VALID_VERSION;
    return { ...response, headers: { ...response.headers, [header]: version }, body };
  }
}
