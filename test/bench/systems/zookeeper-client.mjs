/**
 * Fan-out setup with a standard ZooKeeper client: one node that changes, and its watchers. It is
 * the same for every system that speaks the ZooKeeper protocol.
 */
import { once } from 'node:events';
import { promisify } from 'node:util';

const NODE = '/bench-fanout';

/** Connects a ZooKeeper client, and resolves when it has a session. */
export async function openZooKeeperClient(address) {
  const { default: zooKeeper } = await import('node-zookeeper-client');
  const client = zooKeeper.createClient(address);
  client.connect();
  await once(client, 'connected');
  return client;
}

/**
 * Creates the watched node. The writer connects to the leader, as in the other fan-out variants.
 */
export async function prepareZooKeeperFanout(system) {
  const zooKeeperAddress = ({ zooKeeperPort }) => `127.0.0.1:${zooKeeperPort}`;
  const client = await openZooKeeperClient(zooKeeperAddress(await system.leader()));
  const [createNode, set] = [client.mkdirp, client.setData].map((call) =>
    promisify(call.bind(client)),
  );
  await createNode(NODE);
  await set(NODE, Buffer.from('before'));
  return {
    change: (marker) => set(NODE, Buffer.from(marker)),
    zookeeper: { kind: 'zookeeper', addresses: system.members.map(zooKeeperAddress), path: NODE },
    close: () => client.close(),
  };
}
