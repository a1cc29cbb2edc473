/**
 * Load generator of well-behaved SDK clients, each with its own token. Once per second each does a
 * write (timed until its own watch delivers it), a read, and a registration that it closes
 * immediately. The load is open-loop: each operation starts on schedule, even if the previous one
 * is still pending.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';
import { quantile, serveSteps } from './generator.mjs';

const EVERY_MS = 1_000;

let clients;

async function open({ endpoints, tokens, parent }) {
  clients = await Promise.all(
    tokens.map(async (token, i) => {
      const rotatedEndpoints = [...endpoints.slice(i % endpoints.length), ...endpoints];
      const client = connect([...new Set(rotatedEndpoints)], { token });
      const path = `${parent}/${i}`;
      await client.create(path, '');
      return new LightClient(client, path);
    }),
  );
}

class LightClient {
  #client;
  #path;
  #count = 0;
  /** Resolvers for the writes that the watch has not delivered yet, keyed by the written value. */
  #pendingEvents = new Map();

  constructor(client, path) {
    this.#client = client;
    this.#path = path;
    client.watch(path, { from: 'now' }).subscribe((event) => {
      if (event.type !== 'change') return;
      for (const { node } of event.changes) this.#pendingEvents.get(String(node.data))?.();
    });
  }

  acts() {
    return [() => this.#write(), () => this.#client.get(this.#path), () => this.#register()];
  }

  async #write() {
    const text = `${this.#count++}`;
    const eventReceived = new Promise((resolve) => this.#pendingEvents.set(text, resolve));
    await this.#client.set(this.#path, text);
    await eventReceived;
    this.#pendingEvents.delete(text);
  }

  async #register() {
    const service = this.#path.slice(1).replaceAll('/', '-');
    const registration = await this.#client.register(service, { address: '127.0.0.1', port: 80 });
    await registration.close();
  }
}

async function run({ seconds }) {
  const latencies = [];
  let failed = 0;
  const timed = async (operation) => {
    const startMs = performance.now();
    await operation().catch(() => failed++);
    latencies.push(performance.now() - startMs);
  };
  const endMs = performance.now() + seconds * 1000;
  const repeat = async (operation, delayMs) => {
    await sleep(delayMs);
    const inFlight = [];
    for (; performance.now() < endMs; await sleep(EVERY_MS)) inFlight.push(timed(operation));
    await Promise.all(inFlight);
  };
  const operations = clients.flatMap((client) => client.acts());
  await Promise.all(
    operations.map((operation, i) => repeat(operation, (i / operations.length) * EVERY_MS)),
  );
  latencies.sort((a, b) => a - b);
  const [p50Ms, p99Ms] = [quantile(latencies, 0.5), quantile(latencies, 0.99)];
  return { count: latencies.length, failed, p50Ms, p99Ms, longestMs: latencies.at(-1) };
}

serveSteps({ open, run });
