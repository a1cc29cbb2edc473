/** A proxy and fixed ports on an in-process cluster. Their timeouts follow a test clock. */
import { once } from 'node:events';
import http from 'node:http';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { Registry } from 'prom-client';
import { onTestFinished } from 'vitest';
import { AgentCatalog } from '../../../src/agent/catalog/agent-catalog.js';
import type { AgentContext } from '../../../src/agent/context.js';
import { FixedPorts } from '../../../src/agent/proxy/fixed-ports.js';
import { startProxy } from '../../../src/agent/proxy/proxy.js';
import { getRuntime } from '../../../src/agent/proxy/runtime.js';
import { RecentIdentities } from '../../../src/agent/registry/identities.js';
import type { InternalClient } from '../../../src/client/api/internal.js';
import type { Client, Instance } from '../../../src/client/index.js';
import { TestTime } from '../client/test-time.js';
import { startTestCluster } from '../clusters/in-process.js';
import { until } from '../fault-injection/drill.js';

export type ProxyFixture = Awaited<ReturnType<typeof startProxyFixture>>;
type RegisterOptions = NonNullable<Parameters<Client['register']>[2]>;

export async function startProxyFixture() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  const time = new TestTime();
  const warnings: string[] = [];
  const ignore = (): void => {};
  const warn = (_: object, message: string): void => void warnings.push(message);
  const context: AgentContext = {
    settings: {
      host: 'host-1',
      address: undefined,
      servicesDir: undefined,
      dataDir: '',
      sessionTimeoutMs: 30_000,
      allowsLocalRegistration: false,
      allowedHosts: ['Shop.example'],
      stickyHeader: 'X-User',
    },
    time,
    logger: { debug: ignore, info: ignore, warn, error: warn },
    metrics: new Registry(),
    client: cluster.connect() as InternalClient,
    connect: (options) => cluster.connect(options) as InternalClient,
  };
  const catalog = new AgentCatalog(context, new RecentIdentities());
  onTestFinished(() => catalog.close());
  const proxy = await startProxy(context, { listen: '127.0.0.1:0', catalog });
  const fixedPorts = new FixedPorts(context);
  onTestFinished(async () => void (await Promise.all([proxy.close(0), fixedPorts.close(0)])));
  const port = Number(proxy.address.split(':')[1]);
  return {
    cluster,
    client,
    context,
    catalog,
    time,
    warnings,
    proxy,
    fixedPorts,
    port,
    register: (service: string, instancePort: number, options: RegisterOptions = {}) =>
      client.register(service, { address: '127.0.0.1', port: instancePort }, options),
    /** Sends a request to the proxy, by default for the service `web`. */
    send: (options: SendOptions = {}) => send(port, options),
    /** Waits until the proxy's own instance list of a service satisfies the condition. */
    async waitForInstances(name: string, isReady: (instances: readonly Instance[]) => boolean) {
      const service = getRuntime(context).services.retain(name);
      const { discovery } = service;
      await until(() => discovery.state !== 'PENDING' && isReady(discovery.instances), name);
      service.release();
    },
    /** Returns the sum of the series of `rollcall_agent_proxy_NAME` that have the label value. */
    async readMetric(name: string, label?: string): Promise<number> {
      const { values } = await context.metrics
        .getSingleMetric(`rollcall_agent_proxy_${name}`)!
        .get();
      return values
        .filter(({ labels }) => label === undefined || Object.values(labels).includes(label))
        .reduce((sum, { value }) => sum + value, 0);
    },
  };
}

type SendOptions = Omit<http.RequestOptions, 'headers'> & {
  readonly headers?: http.OutgoingHttpHeaders;
  readonly body?: string;
};

export function openRequest(port: number, options: SendOptions = {}): http.ClientRequest {
  const headers = { host: 'web.localhost', ...options.headers };
  const request = http.request({ host: '127.0.0.1', port, agent: false, ...options, headers });
  onTestFinished(() => void request.destroy());
  return request.on('error', () => {});
}

export async function getResponse(request: http.ClientRequest): Promise<http.IncomingMessage> {
  return (await once(request, 'response'))[0];
}

export async function send(port: number, options: SendOptions = {}) {
  const response = await getResponse(openRequest(port, options).end(options.body));
  const { statusCode: status, headers } = response;
  const body = await text(response);
  return { status, headers, body, error: headers['rollcall-error'], trailers: response.trailers };
}

/** Listens on a free port until the test finishes, and returns the port. */
export async function listen(server: net.Server): Promise<number> {
  const sockets = new Set<net.Socket>();
  server.on('connection', (socket) => sockets.add(socket.on('error', () => {})));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return (server.address() as net.AddressInfo).port;
}

export function serveHttp(handler: http.RequestListener): Promise<number> {
  return listen(http.createServer({ keepAliveTimeout: 0 }, handler));
}

/** Responds with a JSON description of the request. */
export const echoRequest: http.RequestListener = async (request, response) => {
  const { method, url, headers } = request;
  response.end(JSON.stringify({ method, url, headers, body: await text(request) }));
};

/** A TCP client that collects what it receives. */
export function connectRaw(port: number) {
  const socket = net.connect({ host: '127.0.0.1', port }).on('error', () => {});
  onTestFinished(() => void socket.destroy());
  let received = '';
  socket.setEncoding('latin1').on('data', (data) => (received += data));
  return {
    socket,
    /** Resolves with all that was received when the connection has closed. */
    closed: new Promise<string>((resolve) => socket.on('close', () => resolve(received))),
    waitFor: (expected: string): Promise<string> =>
      until(() => {
        if (received.includes(expected)) return received;
        if (socket.destroyed) throw new Error(`closed before "${expected}", after "${received}"`);
        return false;
      }, expected),
  };
}
