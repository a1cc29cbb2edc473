/**
 * A caller that sends POST requests with `fetch` and `node:http`, without retries, and prints a line
 * for each: the server's version, or the error. Given a URL, it calls that once with each client.
 */
import { once } from 'node:events';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const url = process.argv[2] ?? 'http://web.rollcall.internal/';
const clients = {
  fetch: async (body) => (await fetch(url, { method: 'POST', body })).text(),
  http: async (body) =>
    text((await once(request(url, { method: 'POST' }).end(body), 'response'))[0]),
};

async function call(name) {
  const body = `${Math.random()}`;
  const result = await clients[name](body).catch(describeCause);
  console.log(name, result.endsWith(body) ? result.split(' ')[0] : `failed: ${result}`);
}

function describeCause(error) {
  return error.cause ? describeCause(error.cause) : error.message;
}

async function callForever(name) {
  for (;;) await Promise.all([call(name), sleep(50)]);
}

for (const name of Object.keys(clients)) {
  if (process.argv[2]) await call(name);
  else for (let i = 0; i < 4; i++) void callForever(name);
}
