/**
 * Mirror source that reads the instances of a running Consul. Blocking queries (long polls)
 * wait for changes to services and to health checks; after a change, all instances are read again.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { applySpecDefaults } from '../../../catalog/registration-spec.js';
import { validateCheckReport } from '../../../codec/instance-extension.js';
import { truncateOutput } from '../../../health/check-output.js';
import {
  CONSUL_CONCURRENT_REQUESTS_MAX,
  CONSUL_READ_PAUSE_MS,
  CONSUL_RESPONSE_CHARACTERS_MAX,
} from '../../../model/client-limits.js';
import { CHECK_KINDS, CHECK_STATUSES, type CheckReport } from '../../../model/health-check.js';
import { CHECKS_PER_INSTANCE_MAX } from '../../../model/limits.js';
import {
  type ConsulServiceData,
  encodeConsulServiceData,
  fromConsulWeight,
  toCatalogId,
  toInstanceTags,
} from '../../../protocols/consul-common/metadata.js';
import {
  forEachInBatches,
  type MirrorSource,
  readBodyUpTo,
  type SourceInstance,
  type SourceListReader,
} from './source-interface.js';

const SERVICES_PATH = '/v1/catalog/services';
/** Blocking queries on these paths return when any check changes its status. */
const CHECKS_PATHS = ['/v1/health/state/critical', '/v1/health/state/warning'];
/** The service under which Consul's own servers register. It is not mirrored. */
const CONSUL_OWN_SERVICE = 'consul';
/** Timeout of a non-blocking request. */
const REQUEST_TIMEOUT_MS = 20_000;
/** Wait time of a blocking query. The client-side timeout below is somewhat longer. */
const BLOCKING_WAIT = '60s';
const BLOCKING_TIMEOUT_MS = 80_000;

/** An instance as returned by `/v1/health/service/NAME`. */
export interface ConsulHealthEntry {
  readonly Node: { readonly Node: string; readonly Address: string };
  readonly Service: {
    readonly ID: string;
    readonly Service: string;
    readonly Address?: string;
    readonly Port: number;
    readonly Tags?: readonly string[] | null;
    readonly Meta?: Readonly<Record<string, string>> | null;
    readonly Weights?: ConsulServiceData['weights'] | null;
    readonly TaggedAddresses?: ConsulServiceData['taggedAddresses'] | null;
  };
  readonly Checks?: readonly ConsulCheck[] | null;
}

interface ConsulCheck {
  readonly CheckID: string;
  readonly Status: string;
  readonly Type?: string;
  readonly Notes?: string;
  readonly Output?: string;
}

export class ConsulSource implements MirrorSource {
  readonly name: string;
  /**
   * No grace period: Consul marks an unresponsive instance as critical for minutes before it
   * removes it.
   */
  readonly graceMs = 0;
  readonly #endpoint: string;
  readonly #headers: Readonly<Record<string, string>>;
  /** Specs keyed by their JSON, so that an unchanged instance keeps the same object identity. */
  #specCache = new Map<string, SourceInstance>();

  /** `token` is the Consul ACL token, or empty if none is needed. */
  constructor(endpoint: string, token: string) {
    this.name = `consul://${endpoint}`;
    this.#endpoint = endpoint;
    this.#headers = token === '' ? {} : { 'x-consul-token': token };
  }

  async *watch(signal: AbortSignal): AsyncGenerator<SourceListReader> {
    while (!signal.aborted) {
      const startedMs = performance.now();
      // Fetch the indexes first, so that any change during the read below makes the blocking
      // queries return immediately.
      const services = await this.#request(SERVICES_PATH, signal);
      const indexes = new Map([[SERVICES_PATH, services.index]]);
      for (const path of CHECKS_PATHS) indexes.set(path, (await this.#request(path, signal)).index);
      const instances = await this.#fetchInstances(Object.keys(JSON.parse(services.body)), signal);
      yield () => ({ instances, unusable: [] });
      const pauseMs = Math.max(CONSUL_READ_PAUSE_MS, performance.now() - startedMs);
      await this.#waitForChange(indexes, signal);
      await sleep(pauseMs, undefined, { signal });
    }
  }

  async #fetchInstances(
    services: readonly string[],
    signal: AbortSignal,
  ): Promise<readonly SourceInstance[]> {
    const specs = new Map<string, SourceInstance>();
    const serviceNames = services.filter((name) => name !== CONSUL_OWN_SERVICE);
    await forEachInBatches(serviceNames, CONSUL_CONCURRENT_REQUESTS_MAX, async (name) => {
      const { body } = await this.#request(
        `/v1/health/service/${encodeURIComponent(name)}`,
        signal,
      );
      for (const entry of JSON.parse(body) as readonly ConsulHealthEntry[]) {
        const spec = fromConsulEntry(entry);
        const text = JSON.stringify(spec);
        specs.set(text, this.#specCache.get(text) ?? spec);
      }
    });
    this.#specCache = specs;
    return [...specs.values()];
  }

  /** Resolves when the index of one of the paths changes. */
  async #waitForChange(indexes: ReadonlyMap<string, number>, signal: AbortSignal): Promise<void> {
    const cancelController = new AbortController();
    const combinedSignal = AbortSignal.any([signal, cancelController.signal]);
    const blockingQueries = [...indexes].map(([path, index]) =>
      this.#waitForNewIndex(path, index, combinedSignal),
    );
    try {
      await Promise.race(blockingQueries);
    } finally {
      cancelController.abort();
      await Promise.allSettled(blockingQueries);
    }
  }

  async #waitForNewIndex(path: string, index: number, signal: AbortSignal): Promise<void> {
    const query = `${path}?index=${index}&wait=${BLOCKING_WAIT}`;
    while ((await this.#request(query, signal, BLOCKING_TIMEOUT_MS)).index === index);
  }

  /**
   * Sends a GET request to Consul. Without a leader Consul returns an error, which is preferable to
   * possibly stale data.
   */
  async #request(path: string, signal: AbortSignal, timeoutMs = REQUEST_TIMEOUT_MS) {
    const requestSignal = AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]);
    const options = { headers: this.#headers, signal: requestSignal };
    const response = await fetch(`http://${this.#endpoint}${path}`, options).catch((error) => {
      throw error instanceof TypeError
        ? new Error(`no response: ${describeFetchError(error)}`)
        : error;
    });
    const body = await readBodyUpTo(response, CONSUL_RESPONSE_CHARACTERS_MAX);
    if (body.length >= CONSUL_RESPONSE_CHARACTERS_MAX)
      throw new Error('its response exceeds the size limit');
    if (response.status === 403)
      throw new Error(
        `permission denied; set CONSUL_HTTP_TOKEN to a token with service:read and node:read: ${body.trim()}`,
      );
    if (!response.ok)
      throw new Error(`it responded with status ${response.status}: ${body.trim()}`);
    return { index: Number(response.headers.get('x-consul-index')), body };
  }
}

/** Returns the underlying cause of a `fetch` error, whose own message is only "fetch failed". */
function describeFetchError({ message, cause }: TypeError): string {
  return cause instanceof Error ? cause.message : message;
}

/**
 * Converts a Consul entry to an instance spec. The ID includes the node name, because Consul
 * service IDs are unique only per node.
 */
export function fromConsulEntry({ Node, Service, Checks }: ConsulHealthEntry): SourceInstance {
  const { ID: id, Service: service, Port: port, Weights, TaggedAddresses } = Service;
  const tags = Service.Tags ?? [];
  const meta = Service.Meta ?? {};
  const protocolData = encodeConsulServiceData({
    id,
    tags,
    meta: Object.keys(meta),
    ...(Weights && { weights: Weights }),
    ...(TaggedAddresses && { taggedAddresses: TaggedAddresses }),
  });
  // Treat suspects (timed-out instances) as DOWN too. Rollcall's Consul-compatible API reports them
  // as passing, with the note "suspect".
  const isDown = (Checks ?? []).some(
    ({ Status, Notes }) => Status === 'critical' || Notes === 'suspect',
  );
  const spec = applySpecDefaults({
    service,
    port,
    id: toCatalogId(id, Node.Node),
    address: Service.Address || Node.Address,
    zone: meta.zone,
    host: Node.Node,
    weight: fromConsulWeight(Weights?.Passing ?? 1),
    tags: toInstanceTags(tags, meta),
    state: isDown ? 'DOWN' : 'UP',
  });
  return { ...spec, protocolData, checks: toCheckReports(Checks ?? []) };
}

/**
 * Converts the checks of a service and its node. Beyond the limit, the worst are copied. A check
 * that the catalog would reject, such as one with a very long ID, must not cost the instance.
 */
function toCheckReports(checks: readonly ConsulCheck[]): readonly CheckReport[] {
  const reports = checks.map(({ CheckID, Status, Type, Notes, Output }) => ({
    id: CheckID,
    kind: CHECK_KINDS.find((kind) => kind === Type) ?? 'custom',
    status: CHECK_STATUSES.find((status) => status === Status) ?? 'passing',
    // The reason for maintenance mode is in the notes.
    output: truncateOutput(Output || Notes || ''),
  }));
  const valid = reports.filter((report) => validateCheckReport(report) === undefined);
  const severity = ({ status }: CheckReport) => CHECK_STATUSES.indexOf(status);
  const distinct = [...new Map(valid.map((report) => [report.id, report])).values()];
  if (distinct.length <= CHECKS_PER_INSTANCE_MAX) return distinct;
  return distinct.sort((a, b) => severity(b) - severity(a)).slice(0, CHECKS_PER_INSTANCE_MAX);
}
