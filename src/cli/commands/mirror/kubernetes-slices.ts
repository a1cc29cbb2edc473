/** Converts the EndpointSlices of Kubernetes Services to instances. */

import { applySpecDefaults } from '../../../common/catalog/registration-spec.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import {
  type InstanceSpec,
  type InstanceState,
  isHealthy,
} from '../../../common/model/instance.js';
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
import type { SourceList } from './source-interface.js';

export interface KubernetesService {
  readonly metadata: { readonly name: string; readonly namespace: string };
  readonly spec?: { readonly ports?: readonly Port[] | null } | null;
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

export interface SliceEvent {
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
  /** The ports of each Service that has been read, in order of preference. */
  #servicePorts = new Map<string, readonly TcpPort[]>();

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

  /** True if only the Services can tell whether some pods are workers or exporters. */
  get dependsOnServices(): boolean {
    return this.#slices.values().some(hasOnlyOperationsPorts);
  }

  /** Returns whether the pods of a slice are left out until `setServices` is called. */
  awaitsService(slice: EndpointSlice): boolean {
    const parsed = this.#slices.get(sliceKey(slice));
    return !!parsed && hasOnlyOperationsPorts(parsed) && !this.#servicePorts.has(parsed.service);
  }

  /** A slice can exist without a Service, which then counts as one without ports. */
  setServices(services: readonly KubernetesService[]): void {
    this.#servicePorts = new Map(this.#slices.values().map(({ service }) => [service, []]));
    for (const { metadata, spec } of services) {
      const service = this.#qualify(metadata.name, metadata.namespace);
      this.#servicePorts.set(service, listTcpPorts(spec?.ports ?? []));
    }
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
      const { port, selected, error } = selectByPort(
        slices,
        history,
        this.#servicePorts.get(service),
      );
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
    else this.#slices.set(sliceKey(slice), parseSlice(slice, this.#qualify(name, namespace)));
  }

  #qualify(name: string, namespace: string): string {
    return this.#allNamespaces ? `${name}.${namespace}` : name;
  }
}

function hasOnlyOperationsPorts({ ports, labeledPort, hasEndpoints }: ParsedSlice): boolean {
  return hasEndpoints && !labeledPort && isOperationsPort(ports[0]?.name ?? '');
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
 * port, such as workers that match the selector, are in slices of their own. They get no
 * traffic on an operations port unless the Service has no other.
 */
function selectByPort(
  slices: readonly ParsedSlice[],
  history: PortHistory,
  servicePorts: readonly TcpPort[] | undefined,
) {
  const applicationPort = servicePorts?.find(({ name }) => !isOperationsPort(name));
  const allowsOperationsPort = servicePorts !== undefined && applicationPort === undefined;
  const populated = slices
    .filter(({ hasEndpoints }) => hasEndpoints)
    .map((slice): SliceInstances => {
      const { ports, labeledPort } = slice;
      const port = labeledPort
        ? ports.find(({ name }) => name === labeledPort)
        : history.select(allowsOperationsPort || !hasOnlyOperationsPorts(slice) ? ports : []);
      return { ...slice, port, instances: port ? slice.toInstances(port) : [] };
    });
  const port = populated.filter((it) => it.instances.length > 0).sort(compareSlices)[0]?.port;
  const selected = populated.filter((it) => port !== undefined && it.port?.name === port.name);
  if (selected.length === populated.length) return { port, selected };
  const name =
    port?.name ?? populated[0]!.labeledPort ?? history.firstName ?? applicationPort?.name;
  if (name === undefined && populated.some(hasOnlyOperationsPorts)) return { port, selected };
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
