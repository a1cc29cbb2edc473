/**
 * One reader per protocol for the conformance matrix. A reader converts the protocol's response for
 * a service into the endpoints that an ordinary client would call. It applies no routing rules of
 * its own.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Client, credentials } from '@grpc/grpc-js';
import type { SrvAnswer, StringAnswer } from 'dns-packet';
import { runRenderLoop } from '../../../src/cli/commands/render/render-loop.js';
import { parseTemplate } from '../../../src/cli/commands/render/template.js';
import {
  ChangeType,
  Consistency,
  type Instance,
  InstanceState,
} from '../../../src/common/gen/index.js';
import { isRollcallError } from '../../../src/common/model/errors.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { ADS_SERVICE, TYPE_URLS, xdsCodec } from '../../../src/protocols/xds/schema.js';
import { connect } from '../client/connect.js';
import { createDnsClient } from '../protocols/dns/query.js';
import { callOn } from '../protocols/grpc/harness.js';
import { EventStream } from '../protocols/http/harness.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import { ServiceCache } from './service-cache.js';

/** HOST:PORT of each listener of one member. */
export type Listeners = Readonly<
  Record<'grpc' | 'http' | 'consul' | 'eureka' | 'dns' | 'xds' | 'zookeeper', string>
>;

/**
 * An endpoint that a client would call. The weights of entries with the same address and port are
 * summed.
 */
export interface Endpoint {
  readonly address: string;
  readonly port?: number;
  /** Defaults to 1. */
  readonly weight?: number;
  readonly suspect?: boolean;
}

export interface View {
  /**
   * Returns the current endpoints. `samples` is the number of picks to make if the protocol returns
   * one endpoint at a time.
   */
  read(samples: number): Promise<readonly Endpoint[]>;
  close?(): unknown;
}

export interface Reader {
  readonly name: string;
  /**
   * How the protocol conveys weights: `listed` in the response, `sampled` through how often each
   * endpoint is picked, or not at all.
   */
  readonly weights: 'listed' | 'sampled' | 'none';
  /**
   * How the protocol serves suspects: `marked` with a flag, `unmarked` like healthy instances, or
   * `hidden` from clients.
   */
  readonly suspects: 'marked' | 'unmarked' | 'hidden';
  /** Set if, like one without weights, the protocol omits a new version that would exceed its share. */
  readonly limitsCanary?: true;
  /** Set if the protocol's query asks only for instances whose checks all pass. */
  readonly excludesWarnings?: true;
  /** Set if the protocol lists only the instances of its own region. */
  readonly excludesCopies?: true;
  /** Set if the protocol lists the healthy instances of a service in which none has a port. */
  readonly listsWorkers?: true;
  /** Set if the protocol returns SERVFAIL instead of an empty list while a region is unreachable. */
  readonly failsIfUnknown?: true;
  /** Set if the view is updated by notifications, so that it matters when it was opened. */
  readonly isStream?: true;
  /** Set if the client calls no instance of an earlier read, so that a drain need not wait for it. */
  readonly keepsNoList?: true;
  /**
   * Set if a member without a leader rejects new clients of this protocol. Existing clients keep
   * their lists.
   */
  readonly needsLeader?: true;
  /**
   * Set if the client asks for the member's local state, however old it is, or uses a list that is
   * marked as stale.
   */
  readonly acceptsOutdated?: true;
  open(listeners: Listeners, service: string): View | Promise<View>;
}

/**
 * Fetches a JSON body. Returns undefined for status 404, or if the service has no instance to pick.
 */
export async function getJson<Body>(address: string, path: string): Promise<Body | undefined> {
  const [status, body] = await new Promise<[number, Promise<string>]>((resolve, reject) => {
    get(`http://${address}${path}`, { headers: { accept: 'application/json' } }, (response) =>
      resolve([response.statusCode!, text(response)]),
    ).on('error', reject);
  });
  if (status === 200) return JSON.parse(await body);
  if ((await body).includes('NO_INSTANCE') || status === 404) return undefined;
  throw new Error(`GET ${path} failed with status ${status}: ${await body}`);
}

type ListedInstance = Required<Endpoint> & { readonly id: string; readonly state: string | number };

function filterCallable(instances: Iterable<ListedInstance>): Endpoint[] {
  const isUp = ({ state }: ListedInstance) => state === 'UP' || state === InstanceState.UP;
  return [...instances].filter((instance) => isUp(instance) && instance.weight > 0);
}

interface Update {
  readonly instances?: readonly ListedInstance[];
  readonly changes?: readonly { type: string | number; instance?: ListedInstance | undefined }[];
}

/** The list that a client builds from the snapshots and changes of a stream. */
class StreamedList {
  readonly #instances = new Map<string, ListedInstance>();
  #failure: unknown = new Error('the stream has sent no snapshot yet');

  apply({ instances, changes = [] }: Update): void {
    if (instances !== undefined) {
      this.#failure = undefined;
      this.#instances.clear();
      for (const instance of instances) this.#instances.set(instance.id, instance);
    }
    for (const { type, instance } of changes) {
      if (type === 'LEAVE' || type === ChangeType.LEAVE) this.#instances.delete(instance!.id);
      else this.#instances.set(instance!.id, instance!);
    }
  }

  readonly fail = (error: unknown): void => {
    this.#failure = error;
  };

  readonly read = async (): Promise<Endpoint[]> => {
    if (this.#failure !== undefined) throw this.#failure;
    return filterCallable(this.#instances.values());
  };
}

const grpcSubscribe: Reader = {
  name: 'gRPC Subscribe',
  weights: 'listed',
  suspects: 'marked',
  isStream: true,
  open({ grpc }, service) {
    const client = new Client(grpc, credentials.createInsecure());
    const { path, requestSerialize, responseDeserialize } = services.Catalog.Subscribe;
    const list = new StreamedList();
    const call = client
      .makeServerStreamRequest(path, requestSerialize, responseDeserialize, { service })
      .on('data', ({ snapshot, changes }) => list.apply(snapshot ?? changes ?? {}))
      .on('error', list.fail);
    const close = () => {
      call.cancel();
      client.close();
    };
    return { read: list.read, close };
  },
};

const grpcInstances: Reader = {
  name: 'gRPC Instances',
  acceptsOutdated: true,
  weights: 'listed',
  suspects: 'marked',
  open({ grpc }, service) {
    const client = new Client(grpc, credentials.createInsecure());
    const request = { service, consistency: Consistency.SESSION };
    const list = async (): Promise<readonly Instance[]> =>
      (await callOn(client, services.Catalog.Instances, request)).instances;
    return { read: async () => filterCallable(await list()), close: () => client.close() };
  },
};

const restList: Reader = {
  name: 'REST list',
  weights: 'listed',
  suspects: 'marked',
  open: ({ http }, service) => ({
    async read() {
      const body = await getJson<{ instances: ListedInstance[] }>(
        http,
        `/api/v1/services/${service}`,
      );
      return filterCallable(body!.instances);
    },
  }),
};

const restPick: Reader = {
  name: 'REST pick',
  keepsNoList: true,
  weights: 'sampled',
  suspects: 'marked',
  open: ({ http }, service) => ({
    async read(samples) {
      const picks: Endpoint[] = [];
      while (picks.length < samples) {
        const picked = await getJson<ListedInstance>(http, `/api/v1/services/${service}/pick`);
        if (picked === undefined) break;
        picks.push({ ...picked, weight: 1 });
      }
      return picks;
    },
  }),
};

const serverSentEvents: Reader = {
  name: 'SSE',
  weights: 'listed',
  suspects: 'marked',
  isStream: true,
  async open({ http }, service) {
    const abort = new AbortController();
    const url = `http://${http}/api/v1/services/${service}?watch=true`;
    const events = new EventStream(await fetch(url, { signal: abort.signal }), abort);
    const list = new StreamedList();
    const consumeEvents = async (): Promise<never> => {
      for (let event = await events.next(); event; event = await events.next())
        list.apply(event.data);
      throw new Error('the event stream has ended');
    };
    consumeEvents().catch(list.fail);
    return { read: list.read, close: () => events.close() };
  },
};

const EDNS = { type: 'OPT', name: '.', udpPayloadSize: 4_096 };

async function resolve<DnsRecord>(
  dns: string,
  name: string,
  type: 'A' | 'SRV',
): Promise<DnsRecord[]> {
  const { rcode, answers, flag_tc } = (await createDnsClient(dns, [EDNS])(
    `${name}.rollcall.internal`,
    type,
  )) as {
    rcode: string;
    answers?: unknown;
    flag_tc?: boolean;
  };
  if (flag_tc) throw new Error(`the ${type} response for ${name} is truncated`);
  if (rcode === 'NOERROR' || rcode === 'NXDOMAIN') return answers as DnsRecord[];
  throw new Error(`the ${type} query for ${name} failed with ${rcode}`);
}

const dnsA: Reader = {
  name: 'DNS A',
  failsIfUnknown: true,
  weights: 'none',
  suspects: 'unmarked',
  open: ({ dns }, service) => ({
    read: async () =>
      (await resolve<StringAnswer>(dns, service, 'A')).map(({ data }) => ({ address: data })),
  }),
};

const dnsSrv: Reader = {
  name: 'DNS SRV',
  failsIfUnknown: true,
  weights: 'listed',
  suspects: 'unmarked',
  open: ({ dns }, service) => ({
    read: async () =>
      (await resolve<SrvAnswer>(dns, `_${service}._tcp`, 'SRV')).map(({ data }) => ({
        address: Buffer.from(data.target.split('.')[0]!, 'hex').join('.'),
        port: data.port,
        weight: data.weight!,
      })),
  }),
};

function decodeAssignment(bytes: Uint8Array): Endpoint[] {
  const { endpoints } = xdsCodec('ClusterLoadAssignment').decode(bytes);
  return endpoints.map(({ lbEndpoints, loadBalancingWeight }) => {
    const { address, portValue: port } = lbEndpoints[0]!.endpoint!.address!.socketAddress!;
    return { address, port, weight: loadBalancingWeight!.value };
  });
}

/** Opens an ADS stream on a connection of its own, and returns the function that closes both. */
function watchAssignment(
  address: string,
  service: string,
  onEndpoints: (endpoints: Endpoint[]) => void,
  onError: (error: Error) => void,
): () => void {
  const options = { 'grpc.use_local_subchannel_pool': 1 };
  const client = new Client(address, credentials.createInsecure(), options);
  const { path, requestSerialize, responseDeserialize } = ADS_SERVICE.StreamAggregatedResources;
  const call = client
    .makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
    .on('data', ({ resources }) => onEndpoints(decodeAssignment(resources[0].value)))
    .on('error', onError);
  call.write({ node: { id: 'test' }, typeUrl: TYPE_URLS.assignment, resourceNames: [service] });
  return () => {
    call.cancel();
    client.close();
  };
}

/** Like a gRPC client, it keeps its last endpoints when the stream fails, and reconnects. */
const xds: Reader = {
  name: 'xDS',
  weights: 'listed',
  suspects: 'unmarked',
  isStream: true,
  open({ xds }, service) {
    let endpoints: readonly Endpoint[] | undefined;
    let failure: Error | undefined;
    const watch = () => {
      let hasFailed = false;
      const onError = (error: Error) => {
        failure = error;
        hasFailed = true;
      };
      const close = watchAssignment(xds, service, (list) => (endpoints = list), onError);
      return { close, hasFailed: () => hasFailed };
    };
    let stream = watch();
    return {
      async read() {
        if (stream.hasFailed()) {
          stream.close();
          stream = watch();
        }
        if (endpoints !== undefined) return endpoints;
        throw failure ?? new Error('the stream has sent no assignment yet');
      },
      close: () => stream.close(),
    };
  },
};

interface ConsulEntry {
  readonly Node: { Address: string };
  readonly Service: { Address: string; Port: number; Weights: { Passing: number } };
  readonly Checks: readonly { Output: string }[];
}

const consulPassing: Reader = {
  name: 'Consul ?passing',
  weights: 'listed',
  limitsCanary: true,
  suspects: 'marked',
  excludesWarnings: true,
  listsWorkers: true,
  open: ({ consul }, service) => ({
    async read() {
      const entries = await getJson<ConsulEntry[]>(consul, `/v1/health/service/${service}?passing`);
      return entries!.map(({ Node, Service, Checks }) => ({
        address: Service.Address || Node.Address,
        port: Service.Port,
        weight: Service.Weights.Passing,
        suspect: Checks.some(({ Output }) => Output.startsWith('receives traffic, although')),
      }));
    },
  }),
};

interface EurekaApplication {
  readonly instance: readonly {
    ipAddr: string;
    port: { $: number };
    status: string;
    metadata: Record<string, string>;
  }[];
}

const eureka: Reader = {
  name: 'Eureka',
  weights: 'none',
  suspects: 'marked',
  open: ({ eureka }, service) => ({
    async read() {
      const path = `/eureka/apps/${service.toUpperCase()}`;
      const body = await getJson<{ application: EurekaApplication }>(eureka, path);
      return (body?.application.instance ?? [])
        .filter(({ status }) => status === 'UP')
        .map(({ ipAddr, port, metadata }) => ({
          address: ipAddr,
          port: port.$,
          suspect: metadata['rollcall.suspect'] === 'true',
        }));
    },
  }),
};

/**
 * Prometheus discovers every instance for scraping. The target labels show which of them receive
 * traffic.
 */
const prometheus: Reader = {
  name: 'Prometheus',
  keepsNoList: true,
  excludesCopies: true,
  weights: 'listed',
  suspects: 'marked',
  open: ({ http }, service) => ({
    async read() {
      const path = `/api/v1/prometheus?service=${service}`;
      const groups = await getJson<{ labels: Record<string, string> }[]>(http, path);
      const targets = groups!.map(({ labels }) => {
        const label = (name: string) => labels[`__meta_rollcall_${name}`]!;
        return {
          address: label('address'),
          port: Number(label('port')),
          weight: Number(label('effective_weight')),
          suspect: label('suspect') === 'true',
        };
      });
      return targets.filter(({ weight }) => weight > 0);
    },
  }),
};

const zookeeper: Reader = {
  name: 'ZooKeeper',
  weights: 'none',
  suspects: 'hidden',
  isStream: true,
  needsLeader: true,
  open: ({ zookeeper }, service) => ServiceCache.open(zookeeper, `/services/${service}`),
};

/** A template that renders the endpoints of a service as JSON, for `readRendered`. */
export function templateOf(service: string): string {
  const server =
    '{"address":"{{address}}","port":{{port}},"weight":{{weight}},"suspect":{{suspect}} },';
  return `[{{#service ${service}}}${server}{{/service ${service}}}null]`;
}

export const readRendered = (path: string): readonly Endpoint[] =>
  JSON.parse(readFileSync(path, 'utf8')).slice(0, -1);

const template: Reader = {
  name: 'template',
  weights: 'listed',
  suspects: 'marked',
  isStream: true,
  open({ grpc }, service) {
    const parsed = parseTemplate(templateOf(service));
    const directory = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
    const out = join(directory, 'servers');
    const renderings = [{ template: parsed, path: 'template', out }];
    const plan = { renderings, debounceMs: 0, timeoutMs: WAIT_TIMEOUT_MS, isOnce: false };
    const [client, abort] = [connect(grpc), new AbortController()];
    const rendering = runRenderLoop(client, plan, abort.signal);
    return {
      read: async () => readRendered(out),
      async close() {
        abort.abort();
        await rendering;
        await client.close();
        rmSync(directory, { recursive: true });
      },
    };
  },
};

/** The SDK picks locally, so its reader can afford this many times more samples. */
const SDK_SAMPLE_FACTOR = 20;

const sdk: Reader = {
  name: 'SDK pick',
  acceptsOutdated: true,
  weights: 'sampled',
  suspects: 'marked',
  isStream: true,
  async open({ grpc }, service) {
    const client = connect(grpc);
    const discovery = await client.discover(service).ready({ min: 0 });
    return {
      async read(samples) {
        try {
          return Array.from({ length: SDK_SAMPLE_FACTOR * samples }, () => {
            const { address, port, suspect = false } = discovery.pick();
            return { address, port, suspect };
          });
        } catch (error) {
          if (isRollcallError(error) && error.code === 'NO_INSTANCE') return [];
          throw error;
        }
      },
      close: () => client.close(),
    };
  },
};

export const READERS: readonly Reader[] = [
  grpcSubscribe,
  grpcInstances,
  restList,
  restPick,
  serverSentEvents,
  dnsA,
  dnsSrv,
  xds,
  consulPassing,
  eureka,
  prometheus,
  zookeeper,
  template,
  sdk,
];

/** The readers of the protocols that an agent also serves. */
export const AGENT_API_READERS: readonly Reader[] = [
  restList,
  restPick,
  serverSentEvents,
  dnsA,
  dnsSrv,
  xds,
  consulPassing,
  prometheus,
];
