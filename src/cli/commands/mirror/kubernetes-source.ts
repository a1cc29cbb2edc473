/**
 * Mirror source that reads Kubernetes Services through a watch on their EndpointSlices. It relists
 * every minute, so it depends neither on how long the API server retains changes nor on detecting a
 * dead connection.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pass } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { wholeSpec } from '../../../catalog/spec.js';
import {
  KUBERNETES_LIST_CHARACTERS_MAX,
  KUBERNETES_PAGES_MAX,
} from '../../../model/client-limits.js';
import type { InstanceSpec, InstanceState } from '../../../model/instance.js';
import { LINE_BYTES_MAX } from '../../../model/limits.js';
import { type DirectRequest, fetchDirectly } from '../../direct-fetch.js';
import { beginningOf, type ReadList, type Source, type SourceList, textsOf } from './source.js';

/**
 * The directory in which each pod finds its service account token (which is rotated) and the API
 * server's CA certificate.
 */
export const ACCOUNT_FOLDER = '/var/run/secrets/kubernetes.io/serviceaccount';
const ANSWER_MS = 20_000;
const WATCH_S = 60;
/** Number of EndpointSlices per list page. Each slice has up to 1000 endpoints. */
const PAGE_SIZE = 500;
/** Maximum number of characters to read from an error response. */
const PROBLEM_CHARACTERS_MAX = 4096;
/**
 * Minimum time between two list requests, in case the API server closes every watch immediately.
 */
const LIST_PAUSE_MS = 1_000;

interface SliceList {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string };
  readonly items?: readonly Slice[] | null;
}

export class KubernetesSource implements Source {
  readonly name: string;
  /** When Kubernetes redistributes pods among slices, some pods are in no slice for up to 13 ms. */
  readonly graceMs = 1_000;
  readonly #endpoint: string;
  readonly #namespace: string;
  readonly #account: string | undefined;

  /**
   * `namespace` is empty for all namespaces. `serviceAccountDir` contains the credentials; it is
   * undefined when connecting through `kubectl proxy`, which authenticates by itself.
   */
  constructor(endpoint: string, namespace: string, account: string | undefined) {
    this.name = `kubernetes://${endpoint}/${namespace}`;
    this.#endpoint = endpoint;
    this.#namespace = namespace;
    this.#account = account;
  }

  async *follow(signal: AbortSignal): AsyncGenerator<ReadList> {
    const slices = new Slices(this.#namespace === '');
    const read = () => slices.list();
    while (!signal.aborted) {
      const pause = pass(LIST_PAUSE_MS, undefined, { signal });
      pause.catch(() => {});
      const { items, version } = await this.#list(signal);
      slices.replace(items);
      yield read;
      for await (const event of this.#watch(version, signal)) {
        // The API server no longer has the changes since this resource version, so relist.
        if (event.type === 'ERROR') break;
        slices.take(event);
        yield read;
      }
      await pause;
    }
  }

  async #list(signal: AbortSignal): Promise<{ items: readonly Slice[]; version: string }> {
    let items: readonly Slice[] = [];
    let next = '';
    let free = KUBERNETES_LIST_CHARACTERS_MAX;
    for (let pages = 0; pages < KUBERNETES_PAGES_MAX && free > 0; pages++) {
      const question = `limit=${PAGE_SIZE}&continue=${encodeURIComponent(next)}`;
      const text = await beginningOf(await this.#ask(question, signal, ANSWER_MS), free);
      free -= text.length;
      if (free <= 0) break;
      const page = JSON.parse(text) as SliceList;
      items = items.concat(page.items ?? []);
      next = page.metadata.continue ?? '';
      if (next === '') return { items, version: page.metadata.resourceVersion };
    }
    throw new Error('its list of endpointslices exceeds the size limit');
  }

  async *#watch(version: string, signal: AbortSignal): AsyncGenerator<SliceEvent> {
    const question = `watch=1&timeoutSeconds=${WATCH_S}&resourceVersion=${version}`;
    const response = await this.#ask(question, signal, WATCH_S * 1000 + ANSWER_MS);
    let rest = '';
    let free = KUBERNETES_LIST_CHARACTERS_MAX;
    for await (const text of untilBroken(response)) {
      const lines = (rest + text).split('\n');
      rest = lines.pop()!;
      for (const line of lines) yield JSON.parse(line) as SliceEvent;
      if (rest.length > LINE_BYTES_MAX) throw new Error('its watch sent a line that exceeds the size limit');
      free -= text.length;
      // Bound memory use by ending the watch. The next list replaces the whole cache and drops
      // deleted slices.
      if (free <= 0) return;
    }
  }

  async #ask(question: string, signal: AbortSignal, withinMs: number): Promise<Response> {
    const limit = AbortSignal.any([signal, AbortSignal.timeout(withinMs)]);
    const place = this.#namespace === '' ? '' : `namespaces/${this.#namespace}/`;
    const path = `/apis/discovery.k8s.io/v1/${place}endpointslices?${question}`;
    const response = await this.#fetch(path, limit);
    if (response.ok) return response;
    const why = messageIn(await beginningOf(response, PROBLEM_CHARACTERS_MAX));
    if (response.status === 403)
      throw new Error(`permission denied; get, list and watch on endpointslices are required: ${why}`);
    throw new Error(`it responded with status ${response.status}: ${why}`);
  }

  async #fetch(path: string, signal: AbortSignal): Promise<Response> {
    const place = `${this.#endpoint}${path}`;
    if (this.#account === undefined) return fetchDirectly(`http://${place}`, { signal });
    return fetchDirectly(`https://${place}`, { signal, ...(await proofIn(this.#account)) });
  }
}

async function proofIn(account: string): Promise<Pick<DirectRequest, 'headers' | 'secureContext'>> {
  const read = (name: string) => readFile(join(account, name), 'utf8');
  try {
    const [token, ca] = [await read('token'), await read('ca.crt')];
    const headers = { authorization: `Bearer ${token.trim()}` };
    return { headers, secureContext: createSecureContext({ ca }) };
  } catch (error) {
    const why = (error as Error).message;
    throw new Error(
      `run this in a pod that has a service account, or use the address of a local kubectl proxy: ${why}`,
    );
  }
}

/**
 * Yields the response body and ends quietly on a stream error. If the API server has a problem, the
 * next request reports it.
 */
async function* untilBroken(response: Response): AsyncGenerator<string> {
  try {
    yield* textsOf(response);
  } catch {}
}

/**
 * Returns the message of a Kubernetes JSON error, or the raw body if a proxy responded with plain
 * text.
 */
function messageIn(body: string): string {
  try {
    return (JSON.parse(body) as { message: string }).message;
  } catch {
    return body.trim();
  }
}

/** An EndpointSlice as defined by `discovery.k8s.io/v1`. Optional fields may also be `null`. */
export interface Slice {
  readonly metadata: {
    readonly name: string;
    readonly namespace: string;
    readonly resourceVersion: string;
    readonly labels?: Readonly<Record<string, string>> | null;
  };
  readonly addressType: string;
  readonly endpoints?: readonly Endpoint[] | null;
  readonly ports?: readonly Port[] | null;
}

interface Endpoint {
  readonly addresses: readonly string[];
  readonly conditions?: Conditions | null;
  readonly zone?: string | null;
  readonly targetRef?: { readonly name?: string; readonly uid?: string } | null;
}

interface Conditions {
  readonly ready?: boolean | null;
  readonly serving?: boolean | null;
  readonly terminating?: boolean | null;
}

interface Port {
  readonly name?: string | null;
  readonly port?: number | null;
  readonly protocol?: string | null;
  readonly appProtocol?: string | null;
}

type NumberedPort = Port & { readonly port: number };

interface SliceEvent {
  readonly type: string;
  readonly object: Slice;
}

/** An EndpointSlice converted to catalog instances. */
interface ReadSlice {
  readonly version: string;
  readonly service: string;
  readonly addressType: string;
  readonly instances: readonly InstanceSpec[];
  readonly problem: string | undefined;
}

const SERVICE_LABEL = 'kubernetes.io/service-name';
/** The Service of the Kubernetes API servers. It is not mirrored. */
const ITSELF = 'default/kubernetes';
/**
 * Port name prefixes in order of preference, used to choose the primary port of a Service that has
 * several.
 */
const PROTOCOLS = ['http', 'https', 'grpc', 'grpcs'];

/**
 * Cache of the EndpointSlices, from which the instance list is derived. A pod may move between
 * slices, be in two at once, or be in none for a few milliseconds.
 */
export class Slices {
  readonly #isWhole: boolean;
  /** Parsed slices by namespace and name. An unchanged slice keeps its instance objects. */
  #all = new Map<string, ReadSlice>();

  /** If `allNamespaces` is true, service names are qualified with their namespace. */
  constructor(isWhole: boolean) {
    this.#isWhole = isWhole;
  }

  replace(slices: readonly Slice[]): void {
    const known = this.#all;
    this.#all = new Map();
    for (const slice of slices) {
      const before = known.get(keyOf(slice));
      if (before?.version === slice.metadata.resourceVersion) this.#all.set(keyOf(slice), before);
      else this.#set(slice);
    }
  }

  take({ type, object }: SliceEvent): void {
    if (type === 'DELETED') this.#all.delete(keyOf(object));
    else this.#set(object);
  }

  list(): SourceList {
    const slices = [...this.#all.values()];
    const withIpv4 = new Set(
      slices.filter(({ addressType }) => addressType === 'IPv4').map(({ service }) => service),
    );
    // A dual-stack pod is in one slice per address family. Use only the IPv4 slices of such a
    // service.
    const counted = slices.filter(
      ({ service, addressType }) => addressType !== 'IPv6' || !withIpv4.has(service),
    );
    const places = new Map<string, InstanceSpec>();
    for (const instance of counted.flatMap(({ instances }) => instances)) {
      const place = `${instance.service} ${instance.address} ${instance.port}`;
      // Slices from different controllers can disagree about an endpoint. Prefer the one that
      // reports it as UP.
      if (places.get(place)?.state !== 'UP') places.set(place, instance);
    }
    const problems = new Set(counted.flatMap(({ problem }) => problem ?? []));
    return { instances: [...places.values()], unusable: [...problems] };
  }

  #set(slice: Slice): void {
    const { namespace, labels } = slice.metadata;
    const name = labels?.[SERVICE_LABEL];
    if (name === undefined || `${namespace}/${name}` === ITSELF) this.#all.delete(keyOf(slice));
    else
      this.#all.set(keyOf(slice), readSlice(slice, this.#isWhole ? `${name}.${namespace}` : name));
  }
}

function keyOf({ metadata }: Slice): string {
  return `${metadata.namespace}/${metadata.name}`;
}

function readSlice(slice: Slice, service: string): ReadSlice {
  const { addressType, metadata } = slice;
  const endpoints = slice.endpoints ?? [];
  const ports = (slice.ports ?? []).filter(isTcp).sort(byUse);
  const [main] = ports;
  const of = { version: metadata.resourceVersion, service, addressType };
  if (main === undefined) {
    const problem = endpoints.length > 0 ? `${service}: its Service defines no TCP port` : undefined;
    return { ...of, instances: [], problem };
  }
  const named = ports.flatMap(({ name, port }) => (name ? [[name, port] as const] : []));
  const shared = {
    service,
    port: main.port,
    protocol: protocolOf(main),
    ports: Object.fromEntries(named),
    tags: tagsFrom(metadata.labels ?? {}),
  };
  const instances = endpoints.flatMap((endpoint) => {
    const [address] = endpoint.addresses;
    if (address === undefined) return [];
    const { conditions, zone } = endpoint;
    const own = { id: idOf(endpoint, address), address, zone: zone ?? undefined };
    return [wholeSpec({ ...shared, ...own, state: stateFrom(conditions ?? {}) })];
  });
  return { ...of, instances, problem: undefined };
}

function isTcp(port: Port): port is NumberedPort {
  return (port.protocol ?? 'TCP') === 'TCP' && typeof port.port === 'number';
}

/**
 * Orders ports by protocol preference, then by name, because their order differs between slices of
 * the same Service.
 */
function byUse(a: Port, b: Port): number {
  const [first, second] = [a.name ?? '', b.name ?? ''];
  return rankOf(first) - rankOf(second) || (first < second ? -1 : 1);
}

function rankOf(name: string): number {
  const rank = PROTOCOLS.indexOf(firstWordOf(name));
  return rank < 0 ? PROTOCOLS.length : rank;
}

/**
 * Returns the part of a port name before the first dash. Names such as "http-api" and "grpc-orders"
 * are common.
 */
function firstWordOf(name: string): string {
  return name.split('-')[0]!;
}

function protocolOf({ name, appProtocol }: Port): string | undefined {
  const said = appProtocol?.replace('kubernetes.io/', '').toLowerCase();
  // h2c is HTTP/2 without TLS.
  if (said === 'h2c') return 'http';
  const beginning = firstWordOf(name ?? '');
  return said || (PROTOCOLS.includes(beginning) ? beginning : undefined);
}

/** Converts labels to tags, omitting labels with a prefix (a slash), which belong to tools. */
function tagsFrom(labels: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(labels).filter(([name]) => !name.includes('/')));
}

/**
 * Builds the instance ID from the pod name and UID, because a recreated StatefulSet pod keeps its
 * name but is a new instance.
 */
function idOf({ targetRef }: Endpoint, address: string): string {
  const { name, uid } = targetRef ?? {};
  return name && uid ? `${name}-${uid.slice(0, 8)}` : address;
}

/**
 * Derives the instance state, preferring `serving` over `ready`: with publishNotReadyAddresses,
 * `ready` is true even for unready pods. Only hand-written slices lack `serving`.
 */
function stateFrom({ ready, serving, terminating }: Conditions): InstanceState {
  if (terminating) return 'DRAINING';
  return (serving ?? ready ?? true) ? 'UP' : 'STARTING';
}
