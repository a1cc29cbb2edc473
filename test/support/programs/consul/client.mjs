/**
 * Test client for the npm package `consul`, which it loads from the working directory. It has the
 * same subcommands as go/main.go.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

const Consul = createRequire(`${process.cwd()}/`)('consul');
const [subcommand, address, service, id, port] = process.argv.slice(2);
const { ROLLCALL_CA: ca, ROLLCALL_TOKEN: token } = process.env;
const security = ca && { secure: true, ca: readFileSync(ca), defaults: { token } };
const client = new Consul({
  host: address.split(':')[0],
  port: Number(address.split(':')[1]),
  ...security,
});
const logError = (error) => console.error(error.message);

function follow() {
  const options = { service, passing: true };
  const watch = client.watch({ method: client.health.service, options });
  watch.on('error', logError);
  watch.on('change', (entries) => {
    const ports = entries.map((entry) => entry.Service.Port).sort();
    console.log(`ports ${ports.join()}`);
  });
}

async function serve() {
  const { agent } = client;
  const check = { ttl: '3s', status: 'passing' };
  const endpoint = { address: '127.0.0.1', port: Number(port) };
  await agent.service.register({ id, name: service, ...endpoint, tags: ['by=npm'], check });
  console.log('registered');
  setInterval(() => agent.check.pass(`service:${id}`).catch(logError), 1_000);
  process.once('SIGTERM', async () => {
    await agent.service.deregister(id);
    process.exit();
  });
}

await { follow, serve }[subcommand]();
