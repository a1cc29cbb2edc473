/** An agent's registry for tests, with a data directory that outlasts its restarts. */
import { Registry as MetricsRegistry } from 'prom-client';
import { onTestFinished } from 'vitest';
import type {
  AgentClientOptions,
  AgentContext,
  AgentSettings,
} from '../../../src/agent/context.js';
import { type Registry, startRegistry } from '../../../src/agent/registry/registry.js';
import type {
  LocalCheck,
  ServiceDefinition,
} from '../../../src/agent/registry/service-definition.js';
import type { ClientOptions } from '../../../src/client/index.js';
import { FIELD_DEFAULTS } from '../../../src/common/model/instance.js';
import type {
  HostCaller,
  ManagedRegistration,
} from '../../../src/protocols/api/managed-instances.js';
import { connect } from '../client/connect.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import { FastForwardClock } from '../time/fast-forward-clock.js';

export const HOUR_MS = 3_600_000;

type Spec = ServiceDefinition['spec'];

export function ttlCheck(id: string, deregisterAfterMs = 0): LocalCheck {
  const definition = { ttlMs: HOUR_MS, deregisterAfterMs, protocolData: '' };
  return { id, kind: 'ttl', status: 'critical', output: '', definition };
}

function toSpec(service: string, fields: Partial<Spec>): Spec {
  return { ...FIELD_DEFAULTS, service, id: 'a', port: 80, ...fields };
}

export function fileService(
  service: string,
  checks: readonly LocalCheck[] = [],
  fields: Partial<Spec> = {},
): ServiceDefinition {
  return { file: `${service}.yaml`, spec: toSpec(service, fields), checks };
}

export function apiService(
  service: string,
  checks: readonly LocalCheck[] = [],
  fields: Partial<Spec> = {},
): ManagedRegistration {
  const spec = toSpec(service, fields);
  const protocolData = { protocol: 'consul', json: JSON.stringify({ id: spec.id }) } as const;
  return { spec, checks, protocolData, replaceChecks: false };
}

export class TestRegistry {
  readonly dataDir = temporaryDirectory();
  readonly time = new FastForwardClock();
  /** The warnings and errors of all runs. */
  readonly logs: Record<string, unknown>[] = [];
  /** Replaces the cluster's endpoints for the clients of a token. */
  readonly endpointsByToken = new Map<ClientOptions['token'], readonly string[]>();
  /** If false, only the label names a delegator, as with an agent of 0.2.0. */
  sendsDelegator = true;
  metrics = new MetricsRegistry();
  registry!: Registry;
  context!: AgentContext;
  readonly #endpoints: readonly string[];
  readonly #clientOptions: ClientOptions;

  constructor(endpoints: readonly string[], clientOptions: ClientOptions = {}) {
    this.#endpoints = endpoints;
    this.#clientOptions = { tls: false, timeoutMs: WAIT_TIMEOUT_MS, ...clientOptions };
  }

  get instances() {
    return this.registry.instances;
  }

  async start(
    services: readonly ServiceDefinition[] = [],
    settings: Partial<AgentSettings> = {},
  ): Promise<this> {
    const context = this.#createContext(settings);
    const registry = await startRegistry(context);
    onTestFinished(() => registry.close().then(() => context.client.close()));
    this.registry = registry;
    this.context = context;
    await this.reload(services);
    return this;
  }

  async reload(services: readonly ServiceDefinition[]): Promise<void> {
    await (await this.registry.prepare(services)).commit();
  }

  caller(token?: string): HostCaller {
    const identity = token === undefined ? [] : [this.registry.identities.identify(token)];
    const principal = { identities: ['ip:127.0.0.1', ...identity], namespace: '' };
    return { host: 'host1', principal, timeoutMs: 0 };
  }

  /** Returns the agent's own view, as `service:STATE`. */
  async list(): Promise<string[]> {
    const instances = await this.instances.find({}, this.caller());
    return instances.map(({ service, state }) => `${service}:${state}`).sort();
  }

  async countSynced(): Promise<number | undefined> {
    const { values } = await this.metrics.getSingleMetric('rollcall_agent_instances')!.get();
    return values.find(({ labels }) => labels.state === 'synced')?.value;
  }

  #createContext(settings: Partial<AgentSettings>): AgentContext {
    const log = (fields: object, message: string) => void this.logs.push({ ...fields, message });
    const open = ({ delegator, ...options }: AgentClientOptions) => {
      const token = options.token ?? this.#clientOptions.token;
      const endpoints = this.endpointsByToken.get(token) ?? this.#endpoints;
      const mode = { delegator: this.sendsDelegator ? delegator : undefined };
      return connect(endpoints, { ...this.#clientOptions, ...options, token }, mode);
    };
    this.metrics = new MetricsRegistry();
    return {
      settings: {
        host: 'host1',
        address: '10.0.0.1',
        servicesDir: undefined,
        dataDir: this.dataDir,
        sessionTimeoutMs: 60_000,
        allowsLocalRegistration: true,
        stickyHeader: 'x-user',
        ...settings,
      },
      time: this.time,
      logger: { debug: () => {}, info: () => {}, warn: log, error: log },
      metrics: this.metrics,
      client: open({}),
      connect: open,
    };
  }
}
