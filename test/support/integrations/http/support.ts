/**
 * Real HTTP servers that respond with their name, and a discovery view of them on a real cluster.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import type { Dispatcher } from 'undici';
import type {
  Client,
  Discovery,
  RegisterOptions,
  Registration,
} from '../../../../src/client/index.js';
import { startTestCluster, type TestCluster } from '../../clusters/in-process.js';
import { until } from '../../fault-injection/drill.js';

export type RequestHandler = (request: IncomingMessage, response: ServerResponse) => void;

export interface HttpServer extends AsyncDisposable {
  readonly name: string;
  readonly port: number;
  readonly server: Server;
  /** Number of currently open connections. */
  readonly sockets: number;
  /** Total number of connections accepted so far. */
  readonly accepted: number;
  /** Simulates `kill -9`: stops listening and resets all connections. */
  crash(): void;
}

export const respondWithName =
  (name: string): RequestHandler =>
  (request, response) => {
    request.resume();
    response.end(name);
  };

export async function startServer(
  name: string,
  handler = respondWithName(name),
): Promise<HttpServer> {
  // Use a keep-alive timeout longer than any test, so that idle connections close only when a test
  // closes them.
  const server = createServer({ keepAliveTimeout: 300_000 }, handler);
  const sockets = new Set<Socket>();
  let accepted = 0;
  server.on('connection', (socket) => {
    accepted++;
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const crash = () => {
    server.close();
    for (const socket of sockets) socket.resetAndDestroy();
  };
  return {
    name,
    port,
    server,
    crash,
    get sockets() {
      return sockets.size;
    },
    get accepted() {
      return accepted;
    },
    [Symbol.asyncDispose]: async () => crash(),
  };
}

/**
 * Test fixture with a single-member cluster, a client, and HTTP servers that are closed together
 * with it.
 */
export class HttpFixture implements AsyncDisposable {
  readonly cluster: TestCluster;
  readonly client: Client;
  /**
   * Discovery of `web` with plain round-robin. Ejection and circuit breakers are off, so that tests
   * can count requests exactly.
   */
  readonly discovery: Discovery;
  readonly #servers: HttpServer[] = [];

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
    this.client = cluster.connect();
    const retry = { minRetries: 1_000 };
    const balancing = { ejection: false, breaker: false, retry } as const;
    this.discovery = this.client.discover('web', { policy: 'round-robin', balancing });
  }

  static async start(): Promise<HttpFixture> {
    return new HttpFixture(await startTestCluster({ members: 1 }));
  }

  async serve(
    name: string,
    options: { readonly handler?: RequestHandler } & RegisterOptions = {},
  ): Promise<{ server: HttpServer; registration: Registration }> {
    const { handler, ...rest } = options;
    const server = await startServer(name, handler);
    this.#servers.push(server);
    return { server, registration: await this.register(name, { port: server.port, ...rest }) };
  }

  /** Registers an instance on a port where nothing is listening. */
  async registerDead(name: string): Promise<Registration> {
    const server = await startServer(name);
    await server[Symbol.asyncDispose]();
    return this.register(name, { port: server.port });
  }

  /** Registers an instance and resolves when the discovery view contains it. */
  async register(
    id: string,
    { address = '127.0.0.1', port, ...rest }: { readonly port: number } & RegisterOptions,
  ): Promise<Registration> {
    const registration = await this.client.register('web', { address, port }, { id, ...rest });
    await this.waitUntilDiscovered(id);
    return registration;
  }

  async waitUntilDiscovered(id: string): Promise<void> {
    await until(
      () => this.discovery.instances.some((instance) => instance.id === id),
      `${id} is seen`,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster.close();
    for (const server of this.#servers) await server[Symbol.asyncDispose]();
  }
}

export interface CallReport {
  readonly id: string;
  readonly result: string;
  readonly latencyMs: number | undefined;
}

/**
 * Records the picks and the reported call results of a discovery view, without changing its
 * behavior.
 */
export function spyOnPicks(discovery: Discovery): {
  readonly reports: CallReport[];
  countInFlight(): number;
} {
  const reports: CallReport[] = [];
  let pickCount = 0;
  const acquire = discovery.acquireOrWait.bind(discovery);
  discovery.acquireOrWait = (options, tried) => {
    const pickHandle = acquire(options, tried);
    if (pickHandle instanceof Promise) return pickHandle;
    const report = pickHandle.report.bind(pickHandle);
    pickCount++;
    pickHandle.report = (result, latencyMs) => {
      reports.push({ id: pickHandle.instance.id, result, latencyMs });
      report(result, latencyMs);
    };
    return pickHandle;
  };
  return { reports, countInFlight: () => pickCount - reports.length };
}

type RequestOverrides = Partial<Dispatcher.RequestOptions>;

/** Sends one request and resolves with the name of the server that responded. */
export async function fetchServerName(
  dispatcher: Dispatcher,
  options: RequestOverrides = {},
): Promise<string> {
  const request = { origin: 'http://web.rollcall', path: '/', method: 'GET', ...options };
  const { body } = await dispatcher.request(request);
  return body.text();
}

/** Sends `times` requests and returns how many each server handled. */
export async function countByServer(
  dispatcher: Dispatcher,
  times: number,
): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (let i = 0; i < times; i++) {
    const name = await fetchServerName(dispatcher);
    counts[name] = (counts[name] ?? 0) + 1;
  }
  return counts;
}
