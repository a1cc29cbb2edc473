/** One run of a host's agent: the production registry, Consul routes and fixed ports, in memory. */
import { dirname } from 'node:path';
import { Registry as MetricsRegistry } from 'prom-client';
import { getClusterInfo } from '../../../../src/agent/apis/cluster-info.js';
import { createAgentRoutes } from '../../../../src/agent/apis/consul-agent-routes.js';
import { AgentRegions } from '../../../../src/agent/catalog/agent-regions.js';
import { parseYamlFile } from '../../../../src/agent/config/yaml-format.js';
import type { AgentClientOptions, AgentContext, FixedPort } from '../../../../src/agent/context.js';
import { Call, type CallHandler } from '../../../../src/agent/proxy/call.js';
import { FixedPorts, type PortListener } from '../../../../src/agent/proxy/fixed-ports.js';
import type { ProxyRuntime } from '../../../../src/agent/proxy/runtime.js';
import { type Registry, startRegistry } from '../../../../src/agent/registry/registry.js';
import type { FileSystem, RegistryDeps } from '../../../../src/agent/registry/registry-deps.js';
import { formatAgentLabel } from '../../../../src/common/codec/agent-label.js';
import type { Probe } from '../../../../src/common/model/health-check.js';
import type { Host } from '../truth/servers.js';
import { AGENT_TIMEOUT_MS } from '../truth/timing.js';
import type { Truth } from '../truth/truth.js';
import type { ConsulBackend } from './consul.js';
import { createSimProbe } from './probes.js';
import type { GetToken, Program } from './program.js';

/** The part of a host that outlives its agent. */
export interface AgentDisk {
  bootCount: number;
  /** The entries of the service files, by file name. */
  readonly serviceFiles: Map<string, object>;
  readonly stateFiles: Map<string, string>;
  lastRunMs: number | undefined;
}

export interface SimAgentDeps {
  readonly truth: Truth;
  readonly host: Host;
  readonly disk: AgentDisk;
  readonly program: Program;
  readonly getToken: GetToken;
}

export class SimAgent {
  readonly program: Program;
  /** Undefined unless the agent is ready. */
  consul: ConsulBackend<unknown> | undefined;
  readonly #deps: SimAgentDeps;
  readonly #context: AgentContext;
  readonly #fixedPorts: FixedPorts;
  /** The functions that begin a call, by fixed port. */
  readonly #ports = new Map<number, (handler: CallHandler, connectOnly: boolean) => Call>();
  #registry: Registry | undefined;
  #lastReload: Promise<void> = Promise.resolve();

  constructor(deps: SimAgentDeps) {
    this.program = deps.program;
    this.#deps = deps;
    this.#context = createContext(deps);
    this.#fixedPorts = new FixedPorts(this.#context, (runtime) => this.#createListener(runtime));
  }

  async start(): Promise<void> {
    const registry = await startRegistry(this.#context, createRegistryDeps(this.#deps));
    this.#registry = registry;
    await this.reload();
    this.consul = {
      routes: await createAgentRoutes(
        this.#context,
        registry.instances,
        getClusterInfo(this.#context, {
          availability: 'unknown',
          regions: new AgentRegions(this.#context, () => 'unknown'),
        }),
      ),
      deps: undefined,
      identify: async (token) => (token === undefined ? [] : [registry.identities.identify(token)]),
    };
  }

  reload(): Promise<void> {
    this.#lastReload = this.#lastReload.then(() => this.#applyFiles());
    return this.#lastReload;
  }

  /** Stops as after SIGTERM. */
  async close(): Promise<void> {
    const registry = this.#registry;
    this.consul = undefined;
    this.#registry = undefined;
    await this.#fixedPorts.close(0);
    await registry?.close();
    await this.#context.client.close();
    this.program.exit('exit');
  }

  /** Returns undefined if the port is not open. */
  call(port: number, protocol: 'tcp' | 'http', handler: CallHandler): Call | undefined {
    return this.#ports.get(port)?.(handler, protocol === 'tcp');
  }

  async #applyFiles(): Promise<void> {
    const registry = this.#registry;
    if (registry === undefined) return;
    const entries = [...this.#deps.disk.serviceFiles].flatMap(([file, entry]) =>
      parseYamlFile(JSON.stringify(entry), this.#context.settings).map((parsed) => ({
        file,
        parsed,
      })),
    );
    const services = entries.flatMap(({ file, parsed }) =>
      'service' in parsed ? { ...parsed.service, file } : [],
    );
    const ports: FixedPort[] = entries.flatMap(({ parsed }) =>
      'fixedPort' in parsed ? parsed.fixedPort : [],
    );
    await (await this.#fixedPorts.prepare(ports)).commit();
    await (await registry.prepare(services)).commit();
  }

  #createListener(runtime: ProxyRuntime): PortListener {
    let port = 0;
    return {
      bind: async (address) => {
        port = Number(address.split(':')[1]);
      },
      activate: ({ route }) =>
        void this.#ports.set(
          port,
          (handler, connectOnly) => new Call(runtime, { ...route!, connectOnly }, handler),
        ),
      closeDeselected: () => 0,
      close: async () => void this.#ports.delete(port),
    };
  }
}

function createContext({ host, program, getToken }: SimAgentDeps): AgentContext {
  const label = formatAgentLabel(host.agentName!);
  const connect = ({ token, ...options }: AgentClientOptions) =>
    program.connect(typeof token === 'string' ? () => token : getToken, { label, ...options });
  return {
    settings: {
      host: host.agentName!,
      address: host.address,
      servicesDir: undefined,
      dataDir: '/nonexistent',
      sessionTimeoutMs: AGENT_TIMEOUT_MS,
      allowsLocalRegistration: true,
      stickyHeader: 'rollcall-key',
    },
    time: program.time,
    logger: program.logger,
    metrics: new MetricsRegistry(),
    client: connect({}),
    connect,
  };
}

function createRegistryDeps({ truth, host, disk, program }: SimAgentDeps): RegistryDeps {
  return {
    files: createFileSystem(disk),
    random: program.random,
    checkTimers: program.time,
    readBootId: async () => `${host.name} ${disk.bootCount}`,
    isLocalAddress: async (address) => address === host.address,
    loadCheck: async (probe) =>
      createSimProbe((probe as Probe).target, (endpoint) => truth.respond(endpoint, 'check')),
  };
}

function createFileSystem(disk: AgentDisk): FileSystem {
  const files = disk.stateFiles;
  return {
    list: async (directory) =>
      [...files.keys()]
        .filter((path) => dirname(path) === directory)
        .map((path) => path.slice(directory.length + 1)),
    read: async (path) => files.get(path)!,
    write: async (path, text) => void files.set(path, text),
    remove: async (path) => void files.delete(path),
    rename: async (from, to) => void files.set(to, files.get(from)!).delete(from),
    readModifiedMs: async () =>
      disk.lastRunMs ?? Promise.reject(new Error('the agent has never run')),
    setModifiedMs: async (_, timeMs) => {
      disk.lastRunMs = timeMs;
    },
  };
}
