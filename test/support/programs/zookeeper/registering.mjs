/**
 * Test program that registers an instance with node-zookeeper-client. Usage: registering.mjs
 * MEMBERS PATH
 */
import { once } from 'node:events';
import { promisify } from 'node:util';
import zookeeper from 'node-zookeeper-client';

const [members, path] = process.argv.slice(2);
const client = zookeeper.createClient(members, { sessionTimeout: 10_000 });
client.connect();
await once(client, 'connected');
const call = (name) => promisify(client[name]).bind(client);
await call('mkdirp')(path.slice(0, path.lastIndexOf('/')));
const data = Buffer.from('{"address":"127.0.0.1","port":8801}');
await call('create')(path, data, zookeeper.CreateMode.EPHEMERAL);
await call('exists')(path, ({ name }) => {
  process.stdout.write(`${name}\n`);
  client.close();
});
await call('getData')(path);
process.stdout.write('registered\n');
