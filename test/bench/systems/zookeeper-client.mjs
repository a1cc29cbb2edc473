/** A node that changes, and its watchers, by an ordinary client of ZooKeeper: the same for every system that speaks its protocol. */
import { once } from 'node:events';
import { promisify } from 'node:util';

const NODE = '/bench-fanout';

/** Resolves when it has a session. */
export async function openZooKeeperClient(address) {
  const { default: zooKeeper } = await import('node-zookeeper-client');
  const client = zooKeeper.createClient(address);
  client.connect();
  await once(client, 'connected');
  return client;
}

/** The writer is at the leader, as in the other ways. */
export async function prepareZooKeeperFanout(system) {
  const addressOf = ({ zooKeeperPort }) => `127.0.0.1:${zooKeeperPort}`;
  const client = await openZooKeeperClient(addressOf(await system.leader()));
  const [make, set] = [client.mkdirp, client.setData].map((call) => promisify(call.bind(client)));
  await make(NODE);
  await set(NODE, Buffer.from('before'));
  return {
    change: (marker) => set(NODE, Buffer.from(marker)),
    zookeeper: { kind: 'zookeeper', addresses: system.members.map(addressOf), path: NODE },
    close: () => client.close(),
  };
}
