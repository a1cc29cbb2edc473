/**
 * Runs in a pod as a server of `web`, and as a caller of all its servers. `/stats` reports the
 * results of the calls, and the instances that have ever left the caller's list.
 */
const { createServer } = require('node:http');
const { hostname } = require('node:os');
const { setTimeout: sleep } = require('node:timers/promises');

async function main() {
  const { connect } = require(process.env.SDK);
  const stats = { calls: {}, failures: [], missing: {} };
  const server = createServer(({ url }, response) =>
    response.end(url === '/stats' ? JSON.stringify(stats) : hostname()),
  );
  const client = connect();
  const registration = await client.register('web', server.listen(8080), { retry: 'always' });
  await registration.ready();
  const web = await client.discover('web').ready();
  const seen = new Set();
  for (;;) {
    const ids = web.instances.map(({ id }) => id);
    for (const id of ids) seen.add(id);
    for (const id of seen) if (!ids.includes(id)) stats.missing[id] = new Date();
    try {
      const signal = AbortSignal.timeout(30_000);
      const name = await web.run(async ({ url }) => (await fetch(url, { signal })).text());
      stats.calls[name] = (stats.calls[name] ?? 0) + 1;
    } catch (error) {
      stats.failures.push(String(error));
    }
    await sleep(25);
  }
}

void main();
