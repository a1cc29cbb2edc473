/**
 * Mirror source that reads Kubernetes Services through a watch on their EndpointSlices. It relists
 * after each watch, so it depends neither on how long the API server retains changes nor on
 * detecting a dead connection. That also covers a restored API server, which accepts a watch from a
 * resource version in its future and then sends no events.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { applySpecDefaults } from '../../../common/catalog/registration-spec.js';
import { asString, parseObject } from '../../../common/codec/untrusted-json.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import {
  KUBERNETES_LIST_CHARACTERS_MAX,
  KUBERNETES_PAGES_MAX,
} from '../../../common/model/client-limits.js';
import {
  type InstanceSpec,
  type InstanceState,
  isHealthy,
} from '../../../common/model/instance.js';
import { fetchDirectly } from '../../../common/security/direct-fetch.js';
import { loadServiceAccountCredentials } from '../../../common/security/kubernetes-service-account.js';
import { EXPORT_LINE_BYTES_MAX } from '../../limits.js';
import {
  comparePortNames,
  inferProtocol,
  isOperationsPort,
  listTcpPorts,
  PORT_LABEL,
  type Port,
  PortHistory,
  type TcpPort,
} from './kubernetes-ports.js';
import { toDigest } from './source-identity.js';
import {
  decodeBodyStream,
  type MirrorSource,
  readBodyUpTo,
  type SourceList,
  type SourceListReader,
} from './source-interface.js';

const NO_SERVICE_ACCOUNT_HINT =
  'run this in a pod that has a service account, or use the address of a local kubectl proxy';
const REQUEST_TIMEOUT_MS = 20_000;
/** A dead connection is detected after at most this timeout plus `WATCH_MARGIN_MS`. */
const WATCH_TIMEOUT_S = 25;
const WATCH_MARGIN_MS = 5_000;
/** Number of EndpointSlices per list page. Each slice has up to 1000 endpoints. */
const PAGE_SIZE = 500;
/** Maximum number of characters to read from an error response. */
const ERROR_BODY_CHARACTERS_MAX = 4096;
/**
 * Minimum time between two list requests, in case the API server closes every watch immediately.
 */
const LIST_PAUSE_MS = 1_000;

interface SliceList {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string };
  readonly items?: readonly EndpointSlice[] | null;
}

export class KubernetesSource implements MirrorSource {
  readonly name: string;
  /**
   * How long a pod may be missing before it is deregistered. When Kubernetes moves pods between
   * EndpointSlices, some are in none for up to 13 ms.
   */
  readonly graceMs = 1_000;
  readonly #endpoint: string;
  readonly #namespace: string;
  readonly #serviceAccountDir: string | undefined;
  /** It outlasts a failed watch, because it remembers what the slices no longer show. */
  readonly #slices: EndpointSliceCache;

  /**
   * `namespace` is empty for all namespaces. `serviceAccountDir` contains the credentials; it is
   * undefined when connecting through `kubectl proxy`, which authenticates by itself.
   */
  constructor(endpoint: string, namespace: string, serviceAccountDir: string | undefined) {
    this.name = `kubernetes://${endpoint}/${namespace}`;
    this.#endpoint = endpoint;
    this.#namespace = namespace;
    this.#serviceAccountDir = serviceAccountDir;
    this.#slices = new EndpointSliceCache(namespace === '');
  }

  async *watch(signal: AbortSignal): AsyncGenerator<SourceListReader> {
    const slices = this.#slices;
    while (!signal.aborted) {
      const pause = sleep(LIST_PAUSE_MS, undefined, { signal });
      pause.catch(() => {});
      const identity = await this.#readIdentity();
      const { items, version } = await this.#list(signal);
      slices.replace(items);
      const readList: SourceListReader = (...catalog) => ({ ...slices.list(...catalog), identity });
      yield readList;
      for await (const event of this.#watch(version, signal)) {
        // The API server no longer has the changes since this resource version, so relist.
        if (event.type === 'ERROR') break;
        slices.applyEvent(event);
        yield readList;
      }
      await pause;
    }
  }

  /** Returns the subject of the token, which stays the same when Kubernetes rotates the token. */
  async #readIdentity(): Promise<string> {
    if (this.#serviceAccountDir === undefined) return 'the user of kubectl proxy';
    const { headers } = await loadServiceAccountCredentials(
      this.#serviceAccountDir,
      NO_SERVICE_ACCOUNT_HINT,
    );
    const bearer = headers!.authorization!;
    const claims = parseObject(Buffer.from(bearer.split('.')[1] ?? '', 'base64url'));
    return asString(claims?.sub) ?? `token ${toDigest(bearer)}`;
  }

  async #list(signal: AbortSignal): Promise<{ items: readonly EndpointSlice[]; version: string }> {
    let items: readonly EndpointSlice[] = [];
    let continueToken = '';
    let charactersLeft = KUBERNETES_LIST_CHARACTERS_MAX;
    for (let pages = 0; pages < KUBERNETES_PAGES_MAX && charactersLeft > 0; pages++) {
      const query = `limit=${PAGE_SIZE}&continue=${encodeURIComponent(continueToken)}`;
      const text = await readBodyUpTo(
        await this.#request(query, signal, REQUEST_TIMEOUT_MS),
        charactersLeft,
      );
      charactersLeft -= text.length;
      if (charactersLeft <= 0) break;
      const page = JSON.parse(text) as SliceList;
      items = items.concat(page.items ?? []);
      continueToken = page.metadata.continue ?? '';
      if (continueToken === '') return { items, version: page.metadata.resourceVersion };
    }
    throw new Error('its list of endpointslices exceeds the size limit');
  }

  async *#watch(version: string, signal: AbortSignal): AsyncGenerator<SliceEvent> {
    const query = `watch=1&timeoutSeconds=${WATCH_TIMEOUT_S}&resourceVersion=${version}`;
    const response = await this.#request(query, signal, WATCH_TIMEOUT_S * 1000 + WATCH_MARGIN_MS);
    let partialLine = '';
    let charactersLeft = KUBERNETES_LIST_CHARACTERS_MAX;
    for await (const text of readUntilError(response)) {
      const lines = (partialLine + text).split('\n');
      partialLine = lines.pop()!;
      for (const line of lines) yield JSON.parse(line) as SliceEvent;
      if (partialLine.length > EXPORT_LINE_BYTES_MAX)
        throw new Error('its watch sent a line that exceeds the size limit');
      charactersLeft -= text.length;
      // Bound memory use by ending the watch. The next list replaces the whole cache and drops
      // deleted slices.
      if (charactersLeft <= 0) return;
    }
  }

  async #request(query: string, signal: AbortSignal, timeoutMs: number): Promise<Response> {
    const requestSignal = AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]);
    const namespacePath = this.#namespace === '' ? '' : `namespaces/${this.#namespace}/`;
    const path = `/apis/discovery.k8s.io/v1/${namespacePath}endpointslices?${query}`;
    const response = await this.#fetch(path, requestSignal);
    if (response.ok) return response;
    const reason = extractErrorMessage(await readBodyUpTo(response, ERROR_BODY_CHARACTERS_MAX));
    if (response.status === 403)
      throw new Error(
        `permission denied; get, list and watch on endpointslices are required: ${reason}`,
      );
    throw new Error(`it responded with status ${response.status}: ${reason}`);
  }

  async #fetch(path: string, signal: AbortSignal): Promise<Response> {
    const hostAndPath = `${this.#endpoint}${path}`;
    if (this.#serviceAccountDir === undefined)
      return fetchDirectly(`http://${hostAndPath}`, { signal });
    return fetchDirectly(`https://${hostAndPath}`, {
      signal,
      ...(await loadServiceAccountCredentials(this.#serviceAccountDir, NO_SERVICE_ACCOUNT_HINT)),
    });
  }
}

/**
 * Yields the response body and ends quietly on a stream error. If the API server has a problem, the
 * next request reports it.
 */
async function* readUntilError(response: Response): AsyncGenerator<string> {
  try {
    yield* decodeBodyStream(response);
  } catch {}
}

/**
 * Returns the message of a Kubernetes JSON error, or the raw body if a proxy responded with plain
 * text.
 */
function extractErrorMessage(body: string): string {
  try {
    return (JSON.parse(body) as { message: string }).message;
  } catch {
    return body.trim();
  }
}

/** An EndpointSlice as defined by `discovery.k8s.io/v1`. Optional fields may also be `null`. */
export interface EndpointSlice {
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

interface SliceEvent {
  readonly type: string;
  readonly object: EndpointSlice;
}

interface ParsedSlice {
  readonly version: string;
  readonly service: string;
  readonly addressType: string;
  readonly hasEndpoints: boolean;
  /** The TCP ports, in order of preference. */
  readonly ports: readonly TcpPort[];
  /** The name of the callers' port, if a label of the Service gives it. */
  readonly labeledPort: string | undefined;
  /** Returns the same objects for the same port. */
  toInstances(port: TcpPort): readonly InstanceSpec[];
}

/** An EndpointSlice converted to catalog instances. */
interface SliceInstances extends ParsedSlice {
  /** The port that its instances have. Undefined if it has no suitable one. */
  readonly port: TcpPort | undefined;
  readonly instances: readonly InstanceSpec[];
}

const SERVICE_LABEL = 'kubernetes.io/service-name';
/** The Service of the Kubernetes API servers. It is not mirrored. */
const API_SERVER_SERVICE = 'default/kubernetes';

/**
 * Cache of the EndpointSlices, from which the instance list is derived. A pod may move between
 * slices, be in two at once, or be in none for a few milliseconds.
 */
export class EndpointSliceCache {
  readonly #allNamespaces: boolean;
  /** Parsed slices by namespace and name. An unchanged slice keeps its instance objects. */
  #slices = new Map<string, ParsedSlice>();
  /** The listed pods that have been ready, as SERVICE/ID. */
  #startedPods = new Set<string>();
  /** By service. Kubernetes keeps an empty slice for a Service without pods, and so its history. */
  #portHistories = new Map<string, PortHistory>();

  /** If `allNamespaces` is true, service names are qualified with their namespace. */
  constructor(allNamespaces: boolean) {
    this.#allNamespaces = allNamespaces;
  }

  replace(slices: readonly EndpointSlice[]): void {
    const previousSlices = this.#slices;
    this.#slices = new Map();
    for (const slice of slices) {
      const cachedSlice = previousSlices.get(sliceKey(slice));
      if (cachedSlice?.version === slice.metadata.resourceVersion)
        this.#slices.set(sliceKey(slice), cachedSlice);
      else this.#set(slice);
    }
  }

  applyEvent({ type, object }: SliceEvent): void {
    if (type === 'DELETED') this.#slices.delete(sliceKey(object));
    else this.#set(object);
  }

  /** The parameters are those of a `SourceListReader`. */
  list(
    otherServices: ReadonlySet<string> = new Set(),
    copies: readonly InstanceSpec[] = [],
  ): SourceList {
    const copied: SliceInstances[] = [];
    const unusable: string[] = [];
    const previousHistories = this.#portHistories;
    this.#portHistories = new Map();
    const copyByService = new Map(copies.map((copy) => [copy.service, copy]));
    for (const [service, slices] of Map.groupBy(this.#slices.values(), (it) => it.service)) {
      const history = previousHistories.get(service) ?? new PortHistory();
      const copy = copyByService.get(service);
      if (copy !== undefined && history.firstName === undefined) history.addCopy(copy);
      const { port, selected, error } = selectByPort(slices, history);
      if (port !== undefined) history.add(port);
      this.#portHistories.set(service, history);
      copied.push(...selected);
      if (error !== undefined) unusable.push(`${service}: ${error}`);
    }
    const instancesByAddress = new Map<string, InstanceSpec>();
    for (const instance of selectAddressFamily(copied)) {
      const addressKey = `${instance.service} ${instance.address} ${instance.port}`;
      // Slices from different controllers can disagree about an endpoint. Prefer the one that
      // reports it as UP.
      if (instancesByAddress.get(addressKey)?.state !== 'UP')
        instancesByAddress.set(addressKey, instance);
    }
    const instances = this.#markFailed([...instancesByAddress.values()]);
    return { instances: withLastResort(instances, otherServices), unusable };
  }

  /**
   * Marks a pod DOWN if it is no longer ready. A slice shows a crashed pod like one that starts, and
   * no alert pages for STARTING instances.
   */
  #markFailed(instances: readonly InstanceSpec[]): InstanceSpec[] {
    const previous = this.#startedPods;
    this.#startedPods = new Set();
    return instances.map((instance) => {
      const key = `${instance.service}/${instance.id}`;
      if (instance.state === 'STARTING' && !previous.has(key)) return instance;
      this.#startedPods.add(key);
      return instance.state === 'STARTING' ? { ...instance, state: 'DOWN' } : instance;
    });
  }

  #set(slice: EndpointSlice): void {
    const { namespace, labels } = slice.metadata;
    const name = labels?.[SERVICE_LABEL];
    if (name === undefined || `${namespace}/${name}` === API_SERVER_SERVICE)
      this.#slices.delete(sliceKey(slice));
    else
      this.#slices.set(
        sliceKey(slice),
        parseSlice(slice, this.#allNamespaces ? `${name}.${namespace}` : name),
      );
  }
}

/**
 * Lists a dual-stack pod, which is in one slice per address family, only with its IPv4 address.
 * Endpoints that name no pod cannot be matched, so those of one Service count as one pod.
 */
function selectAddressFamily(slices: readonly SliceInstances[]): InstanceSpec[] {
  const toPodKey = ({ service, id, address }: InstanceSpec): string =>
    id === address ? service : `${service}/${id}`;
  const ipv4Slices = slices.filter(({ addressType }) => addressType === 'IPv4');
  const ipv4Pods = new Set(ipv4Slices.flatMap(({ instances }) => instances.map(toPodKey)));
  return slices.flatMap(({ addressType, instances }) =>
    addressType === 'IPv6' ? instances.filter((it) => !ipv4Pods.has(toPodKey(it))) : instances,
  );
}

/** The instances of terminating pods that still serve, as in their preStop delay. */
const stillServing = new WeakSet<InstanceSpec>();

/** Keeps terminating pods UP while their service has no other instance, as kube-proxy does. */
function withLastResort(
  instances: readonly InstanceSpec[],
  otherServices: ReadonlySet<string>,
): InstanceSpec[] {
  const available = new Set(instances.filter(isHealthy).map(({ service }) => service));
  return instances.map((it) =>
    stillServing.has(it) && !available.has(it.service) && !otherServices.has(it.service)
      ? { ...it, state: 'UP' }
      : it,
  );
}

/**
 * Selects one port name for a Service, and the slices that have it. Pods that lack a named target
 * port, such as workers that match the selector, are in slices of their own.
 */
function selectByPort(slices: readonly ParsedSlice[], history: PortHistory) {
  const populated = slices
    .filter(({ hasEndpoints }) => hasEndpoints)
    .map((slice): SliceInstances => {
      const { ports, labeledPort } = slice;
      const port = labeledPort
        ? ports.find(({ name }) => name === labeledPort)
        : history.select(ports);
      return { ...slice, port, instances: port ? slice.toInstances(port) : [] };
    });
  const port = populated.filter((it) => it.instances.length > 0).sort(compareSlices)[0]?.port;
  const selected = populated.filter((it) => port !== undefined && it.port?.name === port.name);
  if (selected.length === populated.length) return { port, selected };
  const name = port?.name ?? populated[0]!.labeledPort ?? history.firstName;
  const error =
    name === undefined
      ? 'its Service defines no TCP port'
      : `some of its pods lack the port "${name}"`;
  return { port, selected, error };
}

/** Prefers the port of ready pods, or a rollout that renames the port would drop the old pods early. */
function compareSlices(a: SliceInstances, b: SliceInstances): number {
  const [nameA, nameB] = [a.port!.name, b.port!.name];
  return (
    Number(isOperationsPort(nameA)) - Number(isOperationsPort(nameB)) ||
    Number(b.instances.some(isHealthy)) - Number(a.instances.some(isHealthy)) ||
    comparePortNames(nameA, nameB)
  );
}

function sliceKey({ metadata }: EndpointSlice): string {
  return `${metadata.namespace}/${metadata.name}`;
}

function parseSlice(slice: EndpointSlice, service: string): ParsedSlice {
  const { addressType, metadata } = slice;
  const endpoints = slice.endpoints ?? [];
  const ports = listTcpPorts(slice.ports ?? []);
  const commonFields = {
    service,
    ports: Object.fromEntries(ports.flatMap(({ name, port }) => (name ? [[name, port]] : []))),
    tags: labelsToTags(metadata.labels ?? {}),
  };
  return {
    version: metadata.resourceVersion,
    service,
    addressType,
    hasEndpoints: endpoints.length > 0,
    ports,
    labeledPort: metadata.labels?.[PORT_LABEL],
    toInstances: memoizeWeak((port: TcpPort) =>
      toInstances(endpoints, { ...commonFields, port: port.port, protocol: inferProtocol(port) }),
    ),
  };
}

function toInstances(
  endpoints: readonly Endpoint[],
  commonFields: Omit<Parameters<typeof applySpecDefaults>[0], 'id' | 'address'>,
): InstanceSpec[] {
  return endpoints.flatMap((endpoint) => {
    const [address] = endpoint.addresses;
    if (address === undefined) return [];
    const { conditions, zone } = endpoint;
    const endpointFields = {
      id: deriveInstanceId(endpoint, address),
      address,
      zone: zone ?? undefined,
    };
    const state = conditionsToState(conditions ?? {});
    const instance = applySpecDefaults({ ...commonFields, ...endpointFields, state });
    if (conditions?.terminating && conditions.serving) stillServing.add(instance);
    return [instance];
  });
}

/** Converts labels to tags, omitting labels with a prefix (a slash), which belong to tools. */
function labelsToTags(labels: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(labels).filter(([name]) => !name.includes('/')));
}

/**
 * Builds the instance ID from the pod name and UID, because a recreated StatefulSet pod keeps its
 * name but is a new instance.
 */
function deriveInstanceId({ targetRef }: Endpoint, address: string): string {
  const { name, uid } = targetRef ?? {};
  return name && uid ? `${name}-${uid.slice(0, 8)}` : address;
}

/**
 * Derives the instance state, preferring `serving` over `ready`: with publishNotReadyAddresses,
 * `ready` is true even for unready pods. Only hand-written slices lack `serving`.
 */
function conditionsToState({ ready, serving, terminating }: Conditions): InstanceState {
  if (terminating) return 'DRAINING';
  return (serving ?? ready ?? true) ? 'UP' : 'STARTING';
}
