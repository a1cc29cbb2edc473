/**
 * Demo of a rolling restart of gRPC servers under load, with three kinds of client:
 *
 * - A single channel to the service by name, which is all that most programs need.
 * - One channel per server, with `discovery.run`, which can retry on another server.
 * - One channel per server, without retries.
 */
import { fileURLToPath } from 'node:url';
import { credentials, makeGenericClientConstructor } from '@grpc/grpc-js';
import { installResolver } from 'rollcall/grpc';
import { runExample } from '../rolling-restart/example.mjs';
import { ECHO } from './echo.mjs';

const EchoClient = makeGenericClientConstructor(ECHO, 'example.Echo');
const DEADLINE_MS = 5_000;

/**
 * Keeps one channel per registered server. The channel of a deregistered server is closed after its
 * last call finishes.
 */
class ChannelPool {
  /**
   * By instance ID: the gRPC client, its number of in-flight calls, and whether its server has
   * deregistered.
   */
  #channels = new Map();

  constructor(discovery) {
    discovery.subscribe(({ instances }) => {
      const registeredIds = new Set(instances.map(({ id }) => id));
      for (const id of this.#channels.keys()) if (!registeredIds.has(id)) this.#removeChannel(id);
    });
  }

  async ask(instance) {
    const channel = this.#channels.get(instance.id) ?? this.#openChannel(instance);
    channel.calls++;
    try {
      return await call(channel.caller);
    } finally {
      channel.calls--;
      this.#closeUnused(channel);
    }
  }

  close() {
    for (const id of this.#channels.keys()) this.#removeChannel(id);
  }

  #openChannel({ id, address, port }) {
    const caller = new EchoClient(`${address}:${port}`, credentials.createInsecure());
    const channel = { caller, calls: 0, isGone: false };
    this.#channels.set(id, channel);
    return channel;
  }

  #removeChannel(id) {
    const channel = this.#channels.get(id);
    channel.isGone = true;
    this.#channels.delete(id);
    this.#closeUnused(channel);
  }

  /**
   * Closes the channel of a deregistered server only when it is idle, because closing a channel
   * fails its pending calls.
   */
  #closeUnused({ caller, calls, isGone }) {
    if (isGone && calls === 0) caller.close();
  }
}

function call(caller) {
  const deadline = Date.now() + DEADLINE_MS;
  return new Promise((resolve, reject) => {
    caller.echo('hello', { deadline }, (error, response) =>
      error === null ? resolve(response) : reject(error),
    );
  });
}

function makeCallers(discovery, client) {
  installResolver(client);
  const resolverClient = new EchoClient('rollcall:///echo', credentials.createInsecure());
  const [pooled, plain] = [new ChannelPool(discovery), new ChannelPool(discovery)];
  const run = (countAttempt) =>
    discovery.run((instance) => {
      countAttempt();
      return pooled.ask(instance);
    });
  const withoutRetry = () => {
    const pickHandle = discovery.acquire();
    return plain.ask(pickHandle.instance).finally(() => pickHandle[Symbol.dispose]());
  };
  return {
    callers: [
      { name: 'rollcall:///echo, no retry', ask: () => call(resolverClient) },
      { name: 'discovery.run', ask: run },
      { name: 'one channel each, no retry', ask: withoutRetry },
    ],
    close: () => {
      resolverClient.close();
      pooled.close();
      plain.close();
    },
  };
}

const program = fileURLToPath(new URL('./server.mjs', import.meta.url));
await runExample({ service: 'echo', program, makeCallers });
