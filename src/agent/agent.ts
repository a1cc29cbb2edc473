/**
 * The agent: one process for each host that registers its services, and gives programs in any
 * language discovery and load balancing over loopback. This file only assembles the parts.
 */

import { join } from 'node:path';
import { Gauge, Registry as MetricsRegistry } from 'prom-client';
import { connectInternal } from '../client/connect.js';
import { createTokenSource, getTokenNamespace } from '../client/core/token.js';
import { findTls } from '../client/find-endpoints.js';
import type { ClientOptions } from '../client/index.js';
import { resolveClientConfig } from '../client/options.js';
import { formatAgentLabel } from '../common/codec/agent-label.js';
import { isForeignCredential } from '../common/codec/api-token.js';
import type { Logger } from '../common/lib/environment.js';
import { extractHost, parseHostPort } from '../common/lib/net/address.js';
import { systemTime } from '../common/lib/time/system-clock.js';
import { RollcallError } from '../common/model/errors.js';
import { DEFAULT_NAMESPACE } from '../common/model/namespace.js';
import type { InheritedSockets } from '../common/rpc/inherited-sockets.js';
import { listenOnAll } from '../common/rpc/tcp-listener.js';
import { AgentCatalog } from './catalog/agent-catalog.js';
import { type ConfigError, loadConfig } from './config/load-config.js';
import type { ContainerWatcher } from './containers/container-watcher.js';
import type { AgentContext, AgentSettings, Listener, PreparedChange } from './context.js';
import type { LocalIdentities } from './local-instances.js';
import { createNetworkContext, type NetworkOptions } from './network-context.js';
import { ProblemMonitor } from './problems.js';
import { FixedPorts } from './proxy/fixed-ports.js';
import { RecentIdentities } from './registry/identities.js';
import { type Registry, startRegistry } from './registry/registry.js';
import type { ServiceDefinition } from './registry/service-definition.js';
import { openTokenFile } from './token-file.js';

const AGENT_LISTENERS = ['proxy', 'consul', 'dns', 'xds', 'http'] as const;
export type AgentListenerName = (typeof AGENT_LISTENERS)[number];

export interface AgentOptions {
  readonly settings: AgentSettings;
  readonly endpoints: string | readonly string[];
  /** Credentials and TLS settings. Default: those of the environment, as in `connect`. */
  readonly clientOptions?: ClientOptions;
  /** The loopback port of each listener. 0 picks a free port, and an omitted one stays closed. */
  readonly ports: Partial<Record<AgentListenerName, number>>;
  /** Another address on which the same ports are opened. */
  readonly network?: NetworkOptions | undefined;
  /** The HOST:PORT of a listener for only metrics and probes. */
  readonly metricsListen?: string | undefined;
  readonly logger: Logger;
  /** The listening sockets from systemd, if the process was socket-activated. */
  readonly inheritedSockets?: InheritedSockets | undefined;
}

/** What the listeners of one IP address share. */
interface AddressDeps {
  readonly context: AgentContext;
  readonly catalog: AgentCatalog;
  readonly identities: LocalIdentities;
}

const LOOPBACK = '127.0.0.1';
/** The time that requests in flight get to finish when the agent stops. */
const CLOSE_TIMEOUT_MS = 5_000;

export class Agent {
  /** The bound address of each open listener. */
  readonly addresses: Partial<Record<AgentListenerName, string>> = {};
  readonly #context: AgentContext;
  readonly #registry: Registry;
  readonly #catalog: AgentCatalog;
  readonly #fixedPorts: FixedPorts;
  readonly #listeners: Listener[] = [];
  readonly #dnsListeners: Listener[] = [];
  readonly #configErrors: Gauge;
  readonly #problems: ProblemMonitor;
  #network: AddressDeps | undefined;
  #containers: ContainerWatcher | undefined;
  /** Reloads, leaves and the shutdown run one at a time. */
  #lastOperation: Promise<unknown> = Promise.resolve();
  #closed: Promise<void> | undefined;
  #notReadyReason: string | undefined = 'the agent is starting';

  private constructor(context: AgentContext, registry: Registry) {
    this.#context = context;
    this.#registry = registry;
    this.#catalog = new AgentCatalog(context, registry.identities);
    this.#fixedPorts = new FixedPorts(context);
    this.#problems = new ProblemMonitor(context, registry);
    this.#configErrors = new Gauge({
      name: 'rollcall_agent_config_errors',
      help: 'Errors in the service files at the last start or reload.',
      registers: [context.metrics],
    });
  }

  /**
   * Starts the agent without waiting for the cluster. An invalid service file is logged and
   * skipped, so that it cannot take the other services down with it. Rejects if a listener cannot be
   * opened or the service directory cannot be read.
   */
  static async start(options: AgentOptions): Promise<Agent> {
    await checkPrerequisites(options);
    const context = createContext(options);
    const registry = await startRegistry(context).catch(async (error) => {
      await context.client.close();
      throw error;
    });
    const agent = new Agent(context, registry);
    try {
      await agent.#applyInitialConfig();
      agent.#containers = await watchContainers(context, registry, agent.#problems);
      await agent.#listen(options);
    } catch (error) {
      await agent.close();
      throw error;
    }
    agent.#notReadyReason = undefined;
    startInheritedSockets(context);
    return agent;
  }

  /**
   * Applies the service files. Rejects, and changes nothing, if any of them is invalid. Also
   * rejects if a registration is refused; the other changes then stay in effect.
   */
  async reload(): Promise<void> {
    await this.#serialize(async () => {
      if (this.#notReadyReason !== undefined)
        throw new RollcallError('CLOSED', `cannot reload: ${this.#notReadyReason}`);
      const { services, fixedPorts, errors } = await this.#loadConfig();
      if (errors.length > 0) throw toReloadError(errors);
      await applyAll([
        () => this.#fixedPorts.prepare(fixedPorts),
        () => this.#registry.prepare(services),
      ]);
      const fields = { services: services.length, fixedPorts: fixedPorts.length };
      this.#context.logger.info(fields, 'reloaded the service files');
    });
    const refusals = await this.#registry.findRefusals();
    if (refusals.length === 0) return;
    const summary = 'the service files were applied, but registrations were refused:';
    throw new RollcallError('INVALID_ARGUMENT', [summary, ...refusals].join('\n  '));
  }

  /**
   * Drains and deregisters all instances. The local APIs and the proxy go on serving. Rejects with
   * UNAVAILABLE if the cluster is down or refuses the agent; the instances then time out.
   */
  leave(): Promise<void> {
    this.#notReadyReason = 'the agent has left the cluster';
    return this.#serialize(async () => {
      this.#containers?.close();
      await this.#registry.leave();
      // The SDK closes a registration without an error even if it cannot reach the cluster.
      const cause = await this.#context.client.status().then(
        ({ hasQuorum }) => (hasQuorum ? undefined : 'the cluster has no quorum'),
        (error: Error) => `the agent cannot read the cluster's status: ${error.message}`,
      );
      if (cause === undefined) return;
      const text = `the instances of this host may stay registered until their sessions time out, because ${cause}`;
      throw new RollcallError('UNAVAILABLE', text);
    });
  }

  /** Stops the agent. Its instances stay registered until their sessions time out. */
  close(): Promise<void> {
    this.#notReadyReason = 'the agent is stopping';
    this.#problems.close();
    this.#closed ??= this.#serialize(async () => {
      this.#context.inheritedSockets?.stop();
      const listeners = [...this.#listeners, this.#fixedPorts];
      await Promise.all(listeners.map((listener) => listener.close(CLOSE_TIMEOUT_MS)));
      // DNS has no requests to finish, and its clients would go without it in the meantime.
      await Promise.all(this.#dnsListeners.map((listener) => listener.close(CLOSE_TIMEOUT_MS)));
      this.#containers?.close();
      await this.#registry.close();
      await this.#catalog.close();
      this.#network?.catalog.close();
      await Promise.all([this.#context.client.close(), this.#network?.context.client.close()]);
    });
    return this.#closed;
  }

  #serialize(operation: () => Promise<void>): Promise<void> {
    const result = this.#lastOperation.then(operation);
    this.#lastOperation = result.catch(() => {});
    return result;
  }

  async #loadConfig(): ReturnType<typeof loadConfig> {
    const { settings, logger } = this.#context;
    if (settings.servicesDir === undefined) return { services: [], fixedPorts: [], errors: [] };
    const config = await loadConfig(settings.servicesDir, settings);
    this.#configErrors.set(config.errors.length);
    for (const { file, message } of config.errors)
      logger.error({ event: 'agent.config_invalid', file }, `${file}: ${message}`);
    return { ...config, services: await this.#dropLeftoverTokens(config.services) };
  }

  /** As in Consul's API, a token of Consul counts as none unless access control is enforced. */
  async #dropLeftoverTokens(services: ServiceDefinition[]): Promise<ServiceDefinition[]> {
    const hasLeftover = ({ token, protocolData }: ServiceDefinition) =>
      protocolData?.protocol === 'consul' &&
      token !== undefined &&
      isForeignCredential(`Bearer ${token}`);
    if (!services.some(hasLeftover)) return services;
    const { getClusterInfo } = await import('./apis/cluster-info.js');
    const mode = await getClusterInfo(this.#context, this.#catalog).getAccessMode();
    if (mode === 'enforce') return services;
    for (const file of new Set(services.filter(hasLeftover).map(({ file }) => file)))
      this.#context.logger.warn(
        { event: 'agent.config_invalid', file },
        `${file}: its token is not a Rollcall token, and is ignored: remove or replace it before you enforce access control`,
      );
    return services.map((service) =>
      hasLeftover(service) ? { ...service, token: undefined } : service,
    );
  }

  async #applyInitialConfig(): Promise<void> {
    const { services, fixedPorts, errors } = await this.#loadConfig();
    requireDirectory(errors, this.#context.settings);
    const invalidFiles = errors.map(({ file }) => file);
    await applyAll([() => this.#registry.prepare(services, invalidFiles)]);
    // Add the ports one at a time, so that one that is in use does not close the others.
    let openPorts: typeof fixedPorts = [];
    for (const port of fixedPorts) {
      try {
        await applyAll([() => this.#fixedPorts.prepare([...openPorts, port])]);
        openPorts = [...openPorts, port];
      } catch (error) {
        this.#configErrors.inc();
        const fields = { event: 'agent.config_invalid', service: port.service } as const;
        this.#context.logger.error(fields, (error as Error).message);
      }
    }
  }

  async #listen({ ports, network, metricsListen }: AgentOptions): Promise<void> {
    const registries = [this.#context.metrics];
    const { identities } = this.#registry;
    const local = this.#createStarters(
      { context: this.#context, catalog: this.#catalog, identities },
      registries,
    );
    this.#network = network && createNetworkDeps(this.#context, network);
    if (this.#network !== undefined) {
      registries.push(this.#network.context.metrics);
      this.#problems.addListenClient(this.#network.context.client);
    }
    await Promise.all([this.#catalog.regions.start(), this.#network?.catalog.regions.start()]);
    const remote = this.#network && this.#createStarters(this.#network, registries);
    for (const name of AGENT_LISTENERS) {
      if (ports[name] === undefined) continue;
      const listener = await openPort(name, LOOPBACK, ports[name], local[name]);
      const listeners = name === 'dns' ? this.#dnsListeners : this.#listeners;
      listeners.push(listener);
      this.addresses[name] = listener.address;
      const { port } = parseHostPort(listener.address)!;
      if (network && remote) listeners.push(await openPort(name, network.host, port, remote[name]));
    }
    if (metricsListen === undefined) return;
    const { startMetricsApi } = await import('./apis/http.js');
    const options = {
      listen: metricsListen,
      registries,
      getReadiness: () => this.#notReadyReason,
      getWarnings: this.#problems.getWarnings,
    };
    this.#listeners.push(await startMetricsApi(this.#context, options));
  }

  #createStarters(
    { context, catalog, identities }: AddressDeps,
    registries: readonly MetricsRegistry[],
  ): Record<AgentListenerName, (listen: string) => Promise<Listener>> {
    const { instances } = this.#registry;
    const getReadiness = () => this.#notReadyReason;
    return {
      proxy: async (listen) =>
        (await import('./proxy/proxy.js')).startProxy(context, { listen, catalog }),
      consul: async (listen) => {
        const { startConsulApi } = await import('./apis/consul.js');
        return startConsulApi(context, { listen, catalog, instances, identities });
      },
      dns: async (listen) => (await import('./apis/dns.js')).startDns(context, { listen, catalog }),
      xds: async (listen) =>
        (await import('./apis/xds.js')).startXds(context, { listen, catalog, identities }),
      http: async (listen) => {
        const { startHttpApi } = await import('./apis/http.js');
        return startHttpApi(context, {
          listen,
          catalog,
          identities,
          getReadiness,
          getWarnings: this.#problems.getWarnings,
          registries,
        });
      },
    };
  }
}

async function watchContainers(
  context: AgentContext,
  registry: Registry,
  problems: ProblemMonitor,
) {
  if (context.settings.containers === undefined) return undefined;
  const { socketPath, tokenFile } = context.settings.containers;
  const readToken = openTokenFile('--containers-token-file', tokenFile);
  const { ContainerWatcher } = await import('./containers/container-watcher.js');
  const watcher = new ContainerWatcher({
    ...context,
    socketPath,
    readToken,
    services: registry.containers,
  });
  problems.add('engine_unreadable', () => watcher.isEngineUnreadable);
  problems.add('container_invalid', () => watcher.hasInvalidContainer);
  return watcher;
}

function createNetworkDeps(agentContext: AgentContext, options: NetworkOptions): AddressDeps {
  const context = createNetworkContext(agentContext, options);
  const identities = new RecentIdentities();
  return { context, identities, catalog: new AgentCatalog(context, identities) };
}

/**
 * Fails before any session is resumed. Otherwise an agent in a crash loop would keep its instances
 * registered without checking them.
 */
async function checkPrerequisites(options: AgentOptions): Promise<void> {
  const { settings, ports, inheritedSockets, network, metricsListen } = options;
  const hosts = network === undefined ? [LOOPBACK] : [LOOPBACK, network.host];
  if (network !== undefined) openTokenFile('--listen-token-file', network.tokenFile);
  if (settings.containers !== undefined)
    openTokenFile('--containers-token-file', settings.containers.tokenFile);
  if (settings.servicesDir !== undefined)
    requireDirectory((await loadConfig(settings.servicesDir, settings)).errors, settings);
  const exposed = inheritedSockets?.unclaimed.find(
    (address) => address !== metricsListen && !hosts.includes(extractHost(address)),
  );
  if (exposed !== undefined)
    throw new Error(
      `cannot serve the socket ${exposed} from systemd: use 127.0.0.1:PORT, or the address of --listen`,
    );
  const bind = (listen: string) =>
    listenOnAll(listen, (socket) => socket.destroy(), inheritedSockets);
  for (const name of AGENT_LISTENERS)
    for (const host of hosts)
      if (ports[name] !== undefined) (await openPort(name, host, ports[name], bind)).close();
  if (metricsListen !== undefined) (await bind(metricsListen)).close();
}

function startInheritedSockets({ inheritedSockets, logger }: AgentContext): void {
  inheritedSockets?.start();
  for (const address of inheritedSockets?.unclaimed ?? [])
    logger.warn(
      { event: 'agent.config_invalid', address },
      `the socket ${address} from systemd is not a port of the agent, so its connections are reset: define the port, or remove it from the socket unit`,
    );
}

/** Throws if the directory is unreadable, because all its services would be deregistered. */
function requireDirectory(errors: readonly ConfigError[], { servicesDir }: AgentSettings): void {
  const error = errors.find(({ file }) => file === servicesDir);
  if (error !== undefined) throw new Error(`${error.file}: ${error.message}`);
}

function openPort<Result>(
  name: AgentListenerName,
  host: string,
  port: number,
  open: (listen: string) => Promise<Result>,
): Promise<Result> {
  return open(`${host}:${port}`).catch((cause: NodeJS.ErrnoException) => {
    const advice =
      cause.code === 'EADDRNOTAVAIL'
        ? 'set --listen to an address of this host'
        : `set --${name}-port to another port, or to off`;
    const text = `cannot open the ${name} port ${port}: ${cause.message}; ${advice}`;
    throw new Error(text, { cause });
  });
}

function createContext(options: AgentOptions): AgentContext {
  const { settings, endpoints, clientOptions, logger, inheritedSockets } = options;
  const clientLogger = {
    debug: (fields: object, message: string) => logger.debug(fields, message),
    info: (fields: object, message: string) => logger.info(fields, message),
    warn: (fields: object, message: string) =>
      logger.warn({ event: 'agent.client', ...fields }, message),
    error: (fields: object, message: string) =>
      logger.error({ event: 'agent.client', ...fields }, message),
  };
  const defaults = {
    inspectOnly: true,
    label: formatAgentLabel(settings.host),
    logger: clientLogger,
    ...clientOptions,
  };
  const tls = defaults.tls ?? findTls();
  const namespace =
    resolveClientConfig(defaults).namespace ||
    getTokenNamespace(createTokenSource(defaults.token)) ||
    DEFAULT_NAMESPACE;
  // Another token must not gain the permissions of the agent's certificate or address. Nor may it
  // select its own namespace, because the agent applies the cluster's decisions to this one.
  const delegated = {
    ...defaults,
    namespace,
    tls: tls && { ca: tls.ca, serverName: tls.serverName },
  };
  const mode = { dropsDeniedLists: true };
  return {
    settings,
    inheritedSockets,
    readConsulToken:
      settings.consulTokenFile === undefined
        ? undefined
        : openTokenFile('--consul-token-file', settings.consulTokenFile),
    time: systemTime,
    logger,
    metrics: new MetricsRegistry(),
    client: connectInternal(
      endpoints,
      { ...defaults, cacheDir: join(settings.dataDir, 'cache') },
      mode,
    ),
    connect: ({ token, delegator, needsValidToken = false, ...options }) =>
      token === undefined
        ? connectInternal(endpoints, { ...defaults, ...options }, { ...mode, delegator })
        : connectInternal(
            endpoints,
            { ...delegated, ...options, token },
            { ...mode, isDelegated: true, needsValidToken },
          ),
  };
}

/** Prepares all changes, and commits them only if none was refused. */
async function applyAll(preparations: readonly (() => Promise<PreparedChange>)[]): Promise<void> {
  const changes: PreparedChange[] = [];
  try {
    for (const prepare of preparations) changes.push(await prepare());
  } catch (error) {
    for (const change of changes) await change.rollback();
    throw error;
  }
  await Promise.all(changes.map((change) => change.commit()));
}

function toReloadError(errors: readonly ConfigError[]): RollcallError {
  const lines = errors.map(({ file, message }) => `\n  ${file}: ${message}`);
  const text = `the service files are invalid, so nothing was changed:${lines.join('')}`;
  return new RollcallError('INVALID_ARGUMENT', text);
}
