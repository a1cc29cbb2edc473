/**
 * Test client for the npm package `consul`, which it loads from the working directory. It has the
 * same subcommands as go/main.go.
 */
import { createRequire } from 'node:module';

const Consul = createRequire(`${process.cwd()}/`)('consul');
const [act, address, service, id, port] = process.argv.slice(2);
const client = new Consul({ host: address.split(':')[0], port: Number(address.split(':')[1]) });
const complain = (error) => console.error(error.message);

function follow() {
  const options = { service, passing: true };
  const watch = client.watch({ method: client.health.service, options });
  watch.on('error', complain);
  watch.on('change', (found) => {
    const ports = found.map((entry) => entry.Service.Port).sort();
    console.log(`ports ${ports.join()}`);
  });
}

async function serve() {
  const { agent } = client;
  const check = { ttl: '3s', status: 'passing' };
  const place = { address: '127.0.0.1', port: Number(port) };
  await agent.service.register({ id, name: service, ...place, tags: ['by=npm'], check });
  console.log('registered');
  setInterval(() => agent.check.pass(`service:${id}`).catch(complain), 1_000);
  process.once('SIGTERM', async () => {
    await agent.service.deregister(id);
    process.exit();
  });
}

await { follow, serve }[act]();
