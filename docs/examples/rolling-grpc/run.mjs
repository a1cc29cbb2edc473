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

const Caller = makeGenericClientConstructor(ECHO, 'example.Echo');
const DEADLINE_MS = 5_000;

/**
 * Keeps one channel per registered server. The channel of a deregistered server is closed after its
 * last call finishes.
 */
class Channels {
  /**
   * By instance ID: the gRPC client, its number of in-flight calls, and whether its server has
   * deregistered.
   */
  #open = new Map();

  constructor(discovery) {
    discovery.subscribe(({ instances }) => {
      const there = new Set(instances.map(({ id }) => id));
      for (const id of this.#open.keys()) if (!there.has(id)) this.#leave(id);
    });
  }

  async ask(instance) {
    const channel = this.#open.get(instance.id) ?? this.#join(instance);
    channel.calls++;
    try {
      return await call(channel.caller);
    } finally {
      channel.calls--;
      this.#closeUnused(channel);
    }
  }

  close() {
    for (const id of this.#open.keys()) this.#leave(id);
  }

  #join({ id, address, port }) {
    const caller = new Caller(`${address}:${port}`, credentials.createInsecure());
    const channel = { caller, calls: 0, isGone: false };
    this.#open.set(id, channel);
    return channel;
  }

  #leave(id) {
    const channel = this.#open.get(id);
    channel.isGone = true;
    this.#open.delete(id);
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
    caller.echo('hello', { deadline }, (error, answer) =>
      error === null ? resolve(answer) : reject(error),
    );
  });
}

function makeCallers(discovery, roll) {
  installResolver(roll);
  const named = new Caller('rollcall:///echo', credentials.createInsecure());
  const [pooled, plain] = [new Channels(discovery), new Channels(discovery)];
  const run = (tried) =>
    discovery.run((instance) => {
      tried();
      return pooled.ask(instance);
    });
  const withoutRetry = () => {
    const picked = discovery.acquire();
    return plain.ask(picked.instance).finally(() => picked[Symbol.dispose]());
  };
  return {
    callers: [
      { name: 'rollcall:///echo, no retry', ask: () => call(named) },
      { name: 'discovery.run', ask: run },
      { name: 'one channel each, no retry', ask: withoutRetry },
    ],
    close: () => {
      named.close();
      pooled.close();
      plain.close();
    },
  };
}

const program = fileURLToPath(new URL('./server.mjs', import.meta.url));
await runExample({ service: 'echo', program, makeCallers });
