/**
 * Keeps instances registered throughout a drill, and records every leave event that a watcher
 * receives. No instance may leave while its client is alive.
 */

import type { Client, Registration } from '../../../src/client/index.js';
import { connect } from '../client/connect.js';

export interface LiveInstancesOptions {
  readonly endpoints: readonly string[];
  /** Endpoints for the watcher. Defaults to those of the registering clients. */
  readonly watchEndpoints?: readonly string[];
  readonly clients: number;
  /** Number of registrations per client, each in its own session. Defaults to 1. */
  readonly perClient?: number;
  readonly service?: string;
  readonly sessionTimeoutMs?: number;
  /** Timeout for each registration. */
  readonly timeoutMs?: number;
  /**
   * Set to false to keep the clients on the given endpoints, for example to stay behind a proxy.
   */
  readonly learnMembers?: boolean;
  readonly onEnd: (close: () => Promise<void>) => void;
}

/**
 * Number of clients that register concurrently, and of concurrent registrations per client. It is
 * small enough for a busy machine to respond in time.
 */
const BATCH_SIZE = 10;
const SESSION_TIMEOUT_MS = 10_000;
const REGISTER_TIMEOUT_MS = 20_000;

export class LiveInstances {
  readonly registrations: Registration[] = [];
  readonly leaves: string[] = [];
  /** Ids of instances that were listed as suspects. */
  readonly suspected: string[] = [];
  /**
   * Unexpected registration states, such as REPLACED or FAILED, including every re-registration.
   */
  readonly disruptions: string[] = [];
  readonly service: string;
  readonly #clients: Client[] = [];
  readonly #watcher: Client;
  readonly #presentIds = new Set<string>();

  private constructor(service: string, watcher: Client) {
    this.service = service;
    this.#watcher = watcher;
  }

  static async start(options: LiveInstancesOptions): Promise<LiveInstances> {
    const { endpoints, watchEndpoints = endpoints, clients, service = 'live', onEnd } = options;
    const liveInstances = new LiveInstances(service, connect(watchEndpoints));
    onEnd(() => liveInstances.close());
    void liveInstances.#watch();
    await inBatches(clients, (index) => liveInstances.#registerAll(index, options));
    return liveInstances;
  }

  /** Number of instances that the watcher currently sees. */
  get size(): number {
    return this.#presentIds.size;
  }

  get suspended(): number {
    return this.registrations.filter(({ state }) => state === 'SUSPENDED').length;
  }

  get registered(): number {
    return this.registrations.filter(({ state }) => state === 'REGISTERED').length;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#clients, this.#watcher].map((client) => client.close()));
  }

  async #registerAll(index: number, options: LiveInstancesOptions): Promise<void> {
    const { endpoints, perClient = 1, learnMembers = true } = options;
    const client = connect(endpoints, { learnMembers });
    this.#clients.push(client);
    await inBatches(perClient, (i) =>
      this.#register(client, index * perClient + i, { ...options, extraMs: i }),
    );
  }

  async #register(
    client: Client,
    index: number,
    {
      sessionTimeoutMs = SESSION_TIMEOUT_MS,
      timeoutMs = REGISTER_TIMEOUT_MS,
      extraMs,
    }: LiveInstancesOptions & { readonly extraMs: number },
  ): Promise<void> {
    const target = { address: '127.0.0.1', port: 10_000 + index };
    const registration = await client.register(this.service, target, {
      id: `live-${index}`,
      // Registrations with the same timeout share a session, so give each a slightly different one.
      sessionTimeoutMs: sessionTimeoutMs + extraMs,
      timeoutMs,
    });
    this.registrations.push(registration);
    void this.#recordDisruptions(registration);
  }

  async #recordDisruptions(registration: Registration): Promise<void> {
    for await (const { state } of registration.states()) {
      const isExpected = state === 'REGISTERED' || state === 'SUSPENDED' || state === 'CLOSED';
      if (!isExpected) this.disruptions.push(`${registration.id} ${state}`);
    }
  }

  async #watch(): Promise<void> {
    for await (const event of this.#watcher.watchInstances(this.service)) {
      if (event.type === 'snapshot') for (const { id } of event.instances) this.#presentIds.add(id);
      if (event.type === 'join') this.#presentIds.add(event.instance.id);
      if ('instance' in event && event.instance.suspect) this.suspected.push(event.instance.id);
      if (event.type !== 'leave') continue;
      this.#presentIds.delete(event.instance.id);
      this.leaves.push(`${event.instance.id} ${event.reason}`);
    }
  }
}

async function inBatches(count: number, task: (index: number) => Promise<void>): Promise<void> {
  for (let first = 0; first < count; first += BATCH_SIZE) {
    const length = Math.min(BATCH_SIZE, count - first);
    await Promise.all(Array.from({ length }, (_, i) => task(first + i)));
  }
}
