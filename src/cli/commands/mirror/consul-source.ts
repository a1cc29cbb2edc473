/**
 * Mirror source that reads the instances of a running Consul. Blocking queries (long polls)
 * wait for changes to services and to health checks; after a change, all instances are read again.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { applySpecDefaults } from '../../../common/catalog/registration-spec.js';
import { validateCheckReport } from '../../../common/codec/instance-extension.js';
import { truncateOutput } from '../../../common/health/check-output.js';
import {
  CONSUL_CONCURRENT_REQUESTS_MAX,
  CONSUL_READ_PAUSE_MS,
} from '../../../common/model/client-limits.js';
import {
  CHECK_KINDS,
  CHECK_STATUSES,
  type CheckReport,
} from '../../../common/model/health-check.js';
import { toCatalogId } from '../../../common/model/instance-extension.js';
import { CHECKS_PER_INSTANCE_MAX } from '../../../common/model/limits.js';
import {
  encodeConsulServiceData,
  fromConsulPorts,
  fromConsulWeight,
  isSecure,
  toInstanceTags,
} from '../../../protocols/consul-common/metadata.js';
import { note } from '../../output.js';
import { type ConsulCheck, ConsulClient, type ConsulHealthEntry } from './consul-client.js';
import { listConsulGaps } from './consul-dry-run.js';
import { readConsulIdentity } from './consul-identity.js';
import {
  forEachInBatches,
  type MirrorSource,
  type SourceInstance,
  type SourceListReader,
} from './source-interface.js';

const SERVICES_PATH = '/v1/catalog/services';
/** Blocking queries on these paths return when any check changes its status. */
const CHECKS_PATHS = ['/v1/health/state/critical', '/v1/health/state/warning'];
/** The service under which Consul's own servers register. It is not mirrored. */
const CONSUL_OWN_SERVICE = 'consul';
/** Wait time of a blocking query. The client-side timeout below is somewhat longer. */
const BLOCKING_WAIT = '60s';
const BLOCKING_TIMEOUT_MS = 80_000;

export class ConsulSource implements MirrorSource {
  readonly name: string;
  /**
   * No grace period: Consul marks an unresponsive instance as critical for minutes before it
   * removes it.
   */
  readonly graceMs = 0;
  readonly #endpoint: string;
  readonly #env: NodeJS.ProcessEnv;
  #hasWarnedOfRules = false;
  /** Specs keyed by their JSON, so that an unchanged instance keeps the same object identity. */
  #specCache = new Map<string, SourceInstance>();

  constructor(endpoint: string, env: NodeJS.ProcessEnv = process.env) {
    this.name = `consul://${endpoint}`;
    this.#endpoint = endpoint;
    this.#env = env;
  }

  async *watch(signal: AbortSignal): AsyncGenerator<SourceListReader> {
    using consul = new ConsulClient(this.#endpoint, this.#env);
    while (!signal.aborted) {
      const startedMs = performance.now();
      const identity = await readConsulIdentity(consul, signal);
      if (identity.hasUnreadableRules) this.#warnOfUnreadableRules();
      const { indexes, entries } = await readCatalog(consul, signal);
      // If the rules changed during the read, it is unknown which of them filtered the list.
      const isStable = (await readConsulIdentity(consul, signal)).version === identity.version;
      const pauseMs = Math.max(CONSUL_READ_PAUSE_MS, performance.now() - startedMs);
      if (isStable) {
        const instances = this.#toInstances(entries);
        yield () => ({ instances, unusable: [], identity: identity.description });
        await waitForChange(consul, indexes, signal);
      }
      await sleep(pauseMs, undefined, { signal });
      consul.reloadToken();
    }
  }

  async listGaps(signal: AbortSignal): Promise<readonly string[]> {
    using consul = new ConsulClient(this.#endpoint, this.#env);
    return await listConsulGaps(consul, (await readCatalog(consul, signal)).entries, signal);
  }

  #warnOfUnreadableRules(): void {
    if (this.#hasWarnedOfRules) return;
    this.#hasWarnedOfRules = true;
    note(
      `rollcall: cannot read the mirror's ACL rules in ${this.name}, so an edit of them can remove copies; use a token with acl:read`,
    );
  }

  #toInstances(entries: readonly ConsulHealthEntry[]): readonly SourceInstance[] {
    const specs = new Map<string, SourceInstance>();
    for (const spec of entries.map(fromConsulEntry)) {
      const text = JSON.stringify(spec);
      specs.set(text, this.#specCache.get(text) ?? spec);
    }
    this.#specCache = specs;
    return [...specs.values()];
  }
}

async function readCatalog(consul: ConsulClient, signal: AbortSignal) {
  // Fetch the indexes first, so that any change during the read below makes the blocking queries
  // return immediately.
  const services = await consul.get<object>(SERVICES_PATH, signal);
  const indexes = new Map([[SERVICES_PATH, services.index]]);
  for (const path of CHECKS_PATHS) indexes.set(path, (await consul.get(path, signal)).index);
  const entries: ConsulHealthEntry[] = [];
  const names = Object.keys(services.body).filter((name) => name !== CONSUL_OWN_SERVICE);
  await forEachInBatches(names, CONSUL_CONCURRENT_REQUESTS_MAX, async (name) => {
    // Consul ignores `wait` without an index. For this one, Rollcall lists instances without traffic.
    const path = `/v1/health/service/${encodeURIComponent(name)}?wait=120000ms`;
    const { body } = await consul.get<ConsulHealthEntry[]>(path, signal);
    for (const entry of body) entries.push(entry);
  });
  return { indexes, entries };
}

/**
 * Resolves when the index of one of the paths changes, or after BLOCKING_WAIT, because a change of
 * the token or its rules changes no index.
 */
async function waitForChange(
  consul: ConsulClient,
  indexes: ReadonlyMap<string, number>,
  signal: AbortSignal,
): Promise<void> {
  const cancelController = new AbortController();
  const combinedSignal = AbortSignal.any([signal, cancelController.signal]);
  const blockingQueries = [...indexes].map(([path, index]) =>
    consul.get(`${path}?index=${index}&wait=${BLOCKING_WAIT}`, combinedSignal, BLOCKING_TIMEOUT_MS),
  );
  try {
    await Promise.race(blockingQueries);
  } finally {
    cancelController.abort();
    await Promise.allSettled(blockingQueries);
  }
}

/**
 * Converts a Consul entry to an instance spec. The ID includes the node name, because Consul
 * service IDs are unique only per node.
 */
export function fromConsulEntry({ Node, Service, Checks }: ConsulHealthEntry): SourceInstance {
  const { ID: id, Service: service, Weights, TaggedAddresses } = Service;
  const { port, ports, defaultPort } = fromConsulPorts(Service.Port, Service.Ports ?? []);
  const tags = Service.Tags ?? [];
  const meta = Service.Meta ?? {};
  const protocolData = encodeConsulServiceData({
    id,
    tags,
    meta: Object.keys(meta),
    defaultPort,
    ...(Weights && { weights: Weights }),
    ...(TaggedAddresses && { taggedAddresses: TaggedAddresses }),
    ...(Service.EnableTagOverride && { enableTagOverride: true }),
    ...(!Service.Address && { usesNodeAddress: true }),
    node: {
      name: Node.Node,
      address: Node.Address,
      ...(Node.ID && { id: Node.ID }),
      ...(Node.Meta && { meta: Node.Meta }),
      ...(Node.TaggedAddresses && { taggedAddresses: Node.TaggedAddresses }),
      ...(Checks?.some(({ CheckID }) => CheckID === 'serfHealth') && { hasAgent: true }),
    },
  });
  // Treat suspects as DOWN too. Rollcall's Consul-compatible API reports them as passing, with the
  // note "suspect".
  const isDown = (Checks ?? []).some(
    ({ Status, Notes }) => Status === 'critical' || Notes === 'suspect',
  );
  const instanceTags = toInstanceTags(tags, meta);
  const spec = applySpecDefaults({
    service,
    port,
    ports,
    id: toCatalogId(id, Node.Node),
    address: Service.Address || Node.Address,
    zone: meta.zone,
    host: Node.Node,
    weight: fromConsulWeight(Weights?.Passing ?? 1),
    protocol: isSecure(instanceTags) ? 'https' : undefined,
    tags: instanceTags,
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
