/**
 * The ZooKeeper protocol operations of the permission matrix, run by users with a name and
 * password. Each returns a ZooKeeper result code.
 */
import {
  addWatch,
  children,
  create,
  exists,
  get,
  type Request,
  remove,
  set,
  transaction,
  type ZooKeeperWireClient,
} from '../zookeeper/wire-client.js';

const EPHEMERAL = 1;

/** Sends the requests in order and returns the first non-zero result code, or 0. */
async function firstErrorCode(
  client: ZooKeeperWireClient,
  ...requests: readonly Request[]
): Promise<number> {
  for (const request of requests) {
    const { code } = await client.do(...request);
    if (code !== 0) return code;
  }
  return 0;
}

/**
 * The operations by name. `name` is used for the nodes that the client creates, and for those that
 * the admin created for it.
 */
export const ZOOKEEPER_OPERATIONS: Readonly<
  Record<string, (client: ZooKeeperWireClient, name: string) => Promise<number>>
> = {
  'ZooKeeper: connect': async () => 0,
  'ZooKeeper: get': (client) => firstErrorCode(client, get('/config/limits')),
  'ZooKeeper: get closed': (client) => firstErrorCode(client, get('/config/closed')),
  'ZooKeeper: get an instance': (client) => firstErrorCode(client, get('/services/web/a')),
  'ZooKeeper: get children': (client) => firstErrorCode(client, children('/config')),
  'ZooKeeper: add a watch': (client) => firstErrorCode(client, addWatch('/config/quiet', true)),
  'ZooKeeper: create': (client, name) => firstErrorCode(client, create(`/config/${name}-zk`)),
  'ZooKeeper: set': (client) => firstErrorCode(client, set('/config/limits', '4')),
  'ZooKeeper: delete': (client, name) => firstErrorCode(client, remove(`/config/${name}-for-zk`)),
  'ZooKeeper: change together': async (client, name) => {
    const changes = transaction(create(`/config/${name}-both`), set('/config/limits', '5'));
    const { body } = await client.do(...changes);
    // Skip the first result's type and done flag, then return its error code.
    body.int();
    body.flag();
    return body.int();
  },
  'ZooKeeper: register and leave': (client, name) => {
    const path = `/services/web/${name}-zk`;
    return firstErrorCode(client, create(path, '{}', EPHEMERAL), remove(path));
  },
  "ZooKeeper: look at one's own": (client, name) => {
    const path = `/services/web/${name}-zk`;
    const reads = [
      exists(path, true),
      get(path, true),
      exists('/services/web'),
      exists('/services'),
    ];
    return firstErrorCode(client, create(path, '{}', EPHEMERAL), ...reads, remove(path));
  },
  'ZooKeeper: leave an instance': (client, name) =>
    firstErrorCode(client, create(`/services/web/${name}-left`, '{}')),
  "ZooKeeper: end another's": (client, name) =>
    firstErrorCode(client, remove(`/services/web/${name}-for-zk`)),
};
