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
  type Talk,
  transaction,
} from '../zookeeper/talk.js';

const EPHEMERAL = 1;

/** Sends the requests in order and returns the first non-zero result code, or 0. */
async function codeOf(talk: Talk, ...requests: readonly Request[]): Promise<number> {
  for (const request of requests) {
    const { code } = await talk.do(...request);
    if (code !== 0) return code;
  }
  return 0;
}

/**
 * The operations by name. `name` is used for the nodes that the client creates, and for those that
 * the admin created for it.
 */
export const BY_ZOOKEEPER: Readonly<Record<string, (talk: Talk, name: string) => Promise<number>>> =
  {
    'ZooKeeper: connect': async () => 0,
    'ZooKeeper: get': (talk) => codeOf(talk, get('/config/limits')),
    'ZooKeeper: get closed': (talk) => codeOf(talk, get('/config/closed')),
    'ZooKeeper: get an instance': (talk) => codeOf(talk, get('/services/web/a')),
    'ZooKeeper: get children': (talk) => codeOf(talk, children('/config')),
    'ZooKeeper: add a watch': (talk) => codeOf(talk, addWatch('/config/quiet', true)),
    'ZooKeeper: create': (talk, name) => codeOf(talk, create(`/config/${name}-zk`)),
    'ZooKeeper: set': (talk) => codeOf(talk, set('/config/limits', '4')),
    'ZooKeeper: delete': (talk, name) => codeOf(talk, remove(`/config/${name}-for-zk`)),
    'ZooKeeper: change together': async (talk, name) => {
      const changes = transaction(create(`/config/${name}-both`), set('/config/limits', '5'));
      const { body } = await talk.do(...changes);
      // Skip the first result's type and done flag, then return its error code.
      body.int();
      body.flag();
      return body.int();
    },
    'ZooKeeper: register and leave': (talk, name) => {
      const path = `/services/web/${name}-zk`;
      return codeOf(talk, create(path, '{}', EPHEMERAL), remove(path));
    },
    "ZooKeeper: look at one's own": (talk, name) => {
      const path = `/services/web/${name}-zk`;
      const looks = [
        exists(path, true),
        get(path, true),
        exists('/services/web'),
        exists('/services'),
      ];
      return codeOf(talk, create(path, '{}', EPHEMERAL), ...looks, remove(path));
    },
    'ZooKeeper: leave an instance': (talk, name) =>
      codeOf(talk, create(`/services/web/${name}-left`, '{}')),
    "ZooKeeper: end another's": (talk, name) =>
      codeOf(talk, remove(`/services/web/${name}-for-zk`)),
  };
