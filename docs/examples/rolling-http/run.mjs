/**
 * Demo of a rolling restart of Fastify servers under load, with two kinds of client:
 * `discovery.run`, which can retry on another server, and a keep-alive agent on the picked
 * instance, which never retries.
 */
import { once } from 'node:events';
import { Agent, get } from 'node:http';
import { fileURLToPath } from 'node:url';
import { runExample } from '../rolling-restart/example.mjs';

async function sendRequest(url, options) {
  const [response] = await once(get(url, options), 'response');
  await once(response.resume(), 'end');
  if (response.statusCode !== 200) throw new Error(`unexpected HTTP status ${response.statusCode}`);
}

function makeCallers(discovery) {
  const [pooled, plain] = [new Agent({ keepAlive: true }), new Agent({ keepAlive: true })];
  const run = (countAttempt) =>
    discovery.run((instance, { signal }) => {
      countAttempt();
      return sendRequest(instance.url, { agent: pooled, signal });
    });
  const withoutRetry = async () => {
    const pickHandle = discovery.acquire();
    await sendRequest(pickHandle.instance.url, { agent: plain }).finally(() =>
      pickHandle[Symbol.dispose](),
    );
  };
  return {
    callers: [
      { name: 'discovery.run', ask: run },
      { name: 'keep-alive, no retry', ask: withoutRetry },
    ],
    close: () => {
      pooled.destroy();
      plain.destroy();
    },
  };
}

const program = fileURLToPath(new URL('./server.mjs', import.meta.url));
await runExample({ service: 'web', program, makeCallers });
