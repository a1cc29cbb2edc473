/**
 * A caller that sends POST requests with `fetch` and `node:http`, without retries, and prints a line
 * for each: the server's version, or the error. Given a URL, it calls that once with each client.
 * A worker thread, whose event loop stalls, makes the same calls and prints only their errors.
 */
import { once } from 'node:events';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread, Worker } from 'node:worker_threads';

const url = process.argv[2] ?? 'http://web.rollcall.internal/';
const clients = {
  fetch: async (body) => (await fetch(url, { method: 'POST', body })).text(),
  http: async (body) =>
    text((await once(request(url, { method: 'POST' }).end(body), 'response'))[0]),
};

async function call(name) {
  const body = `${Math.random()}`;
  const result = await clients[name](body).catch(describeCause);
  if (!result.endsWith(body)) console.log(name, `failed: ${result}`);
  else if (isMainThread) console.log(name, result.split(' ')[0]);
}

function describeCause(error) {
  return error.cause ? describeCause(error.cause) : error.message;
}

async function callForever(name) {
  for (;;) await Promise.all([call(name), sleep(50)]);
}

if (!isMainThread)
  setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_500), 2_000);
else if (!process.argv[2]) new Worker(new URL(import.meta.url));

for (const name of Object.keys(clients)) {
  if (process.argv[2]) await call(name);
  else for (let i = 0; i < 4; i++) void callForever(name);
}
