/** The operations of ZooKeeper, xDS and DNS, and the registration of a labeled container. */
import { randomBytes } from 'node:crypto';
import { createConnection } from 'node:net';
import { expect, onTestFinished } from 'vitest';
import { parseHostPort } from '../../../src/common/lib/net/address.js';
import type { ADS_SERVICE, LRS_SERVICE } from '../../../src/protocols/xds/schema.js';
import * as op from '../../../src/protocols/zookeeper/jute/opcodes.js';
import { RECORDED, withLabels } from '../containers/recorded-engine.js';
import { createDnsClient } from '../protocols/dns/query.js';
import { AdsClient } from '../protocols/xds/ads-client.js';
import { LrsClient } from '../protocols/xds/lrs-client.js';
import * as zk from '../protocols/zookeeper/wire-client.js';
import type { IsolationCluster } from './cluster.js';
import {
  defineOperation,
  lookUp,
  type Operation,
  type Result,
  toResult,
  toText,
} from './operation.js';
import { INSTANCE_MARKER, LOCATIONS, PORT } from './victim.js';

type Writer = zk.Request[1];
const INSTANCE_JSON = JSON.stringify({ address: LOCATIONS.addressOnly.address, port: PORT });
const writePath =
  (path: string): Writer =>
  (writer) =>
    writer.text(path);
const writeRead = (path: string) => zk.get(path)[1];
const writeWatchType = (path: string) => zk.remove(path, 3)[1];

/** The body of each request. Undefined marks a constant that is no request about a node. */
const ZOOKEEPER_BODIES: Record<keyof typeof op, ((path: string) => Writer) | undefined> = {
  CREATE: (path) => zk.create(path, INSTANCE_JSON, 1)[1],
  CREATE_2: (path) => zk.create(path, INSTANCE_JSON, 3)[1],
  CREATE_CONTAINER: (path) => zk.create(path, '', 4)[1],
  CREATE_TTL: (path) => (writer) => {
    zk.create(path, '', 5)[1]!(writer);
    writer.long(600_000);
  },
  DELETE: (path) => zk.remove(path)[1],
  SET_DATA: (path) => zk.set(path, INSTANCE_JSON)[1],
  SET_ACL: (path) => (writer) => {
    writer.text(path);
    zk.writeAcl(writer, [{ scheme: 'world', id: 'anyone', permissions: 31 }]);
    writer.int(-1);
  },
  MULTI: (path) => zk.transaction(zk.check(path, -1), zk.set(path, INSTANCE_JSON))[1],
  MULTI_READ: (path) => zk.transaction(zk.get(path), zk.children(path))[1],
  // It is valid only inside MULTI.
  CHECK: undefined,
  EXISTS: writeRead,
  GET_DATA: writeRead,
  GET_CHILDREN: writeRead,
  GET_CHILDREN_2: writeRead,
  GET_ACL: writePath,
  GET_EPHEMERALS: writePath,
  GET_ALL_CHILDREN_NUMBER: writePath,
  SYNC: writePath,
  ADD_WATCH: (path) => zk.addWatch(path, true)[1],
  SET_WATCHES: (path) => zk.setWatches(1, { child: [path] })[1],
  SET_WATCHES_2: (path) => zk.setWatches(1, { recursive: [path] })[1],
  CHECK_WATCHES: writeWatchType,
  REMOVE_WATCHES: writeWatchType,
  RECONFIG: undefined,
  PING: undefined,
  AUTH: undefined,
  SASL: undefined,
  WHO_AM_I: undefined,
  CLOSE_SESSION: undefined,
  FAILED: undefined,
  EVENT_XID: undefined,
  PING_XID: undefined,
  EVENT_TYPES: undefined,
};

/** Returns a function that sends a request, and returns its reply with the events before it. */
export function createZooKeeperSender(address: string, user: string) {
  let client: zk.ZooKeeperWireClient | undefined;
  let text = '';
  onTestFinished(() => client?.close());
  return async (request: zk.Request): Promise<Result> => {
    if (client === undefined || client.isClosed) {
      const socket = createConnection({ ...parseHostPort(address)!, noDelay: true });
      socket.on('data', (bytes) => {
        text += bytes.toString('latin1');
      });
      client = new zk.ZooKeeperWireClient(socket);
      await client.handshake({ timeoutMs: 600_000 });
      await client.do(...zk.auth('digest', `${user}:${user}`));
    }
    text = '';
    let reply = await client.do(...request);
    while (reply.xid === op.EVENT_XID) reply = await client.readReply();
    return { isAccepted: reply.code === 0, text };
  };
}

export function listZooKeeperOperations(address: string, user: string): Operation[] {
  const send = createZooKeeperSender(address, user);
  return Object.entries(ZOOKEEPER_BODIES).flatMap(([name, build]) =>
    build
      ? defineOperation(
          name,
          ({ path }) => [path],
          (path) => send([lookUp<unknown>(op, name) as number, build(path)]),
        )
      : [],
  );
}

export function listXdsOperations(address: string, token: string | undefined): Operation[] {
  const options = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const operations: Record<keyof typeof ADS_SERVICE | keyof typeof LRS_SERVICE, Operation[]> = {
    StreamAggregatedResources: (['listener', 'cluster', 'assignment'] as const).map((type) =>
      defineOperation(
        `ADS ${type}`,
        () => (type === 'cluster' ? ['vault', '*'] : ['vault']),
        (name) => toResult(new AdsClient(address, options).request(type, [name]).responses.next()),
      ),
    ),
    StreamLoadStats: [
      defineOperation(
        'LRS',
        () => [{ vault: { [LOCATIONS.agentDown.id]: [0, 1] as const } }],
        (report) => toResult(new LrsClient(address, token).report(report).responses.next()),
      ),
    ],
  };
  return Object.values(operations).flat();
}

/** A record has no room for the marker, so any record about the victim counts as containing it. */
export function listDnsQueries(address: string): Operation[] {
  const names = ['vault', '_vault._tcp', 'first.vault', '_grpc_config.vault'].map(
    (name) => `${name}.rollcall.internal`,
  );
  return (['A', 'SRV', 'TXT'] as const).map((type) =>
    defineOperation(
      `DNS ${type}`,
      () => [...names, 'vault.service.consul'],
      async (name) => {
        const { answers = [], rcode } = await createDnsClient(address)(name, type);
        return {
          isAccepted: answers.length > 0,
          text: answers.length > 0 ? INSTANCE_MARKER : rcode,
        };
      },
    ),
  );
}

/** Starts an unhealthy container, and waits until it is registered or the agent logs why not. */
export function defineContainerStart({ engine, admin, agentLog }: IsolationCluster): Operation {
  return defineOperation(
    'container label',
    ({ service }) => [service],
    async (service) => {
      const { starting, kill } = RECORDED.docker;
      const Id = randomBytes(6).toString('hex');
      engine.containers.set(Id, {
        ...withLabels(starting, { 'rollcall.service': service, 'rollcall.port': '80' }),
        Id,
        Name: `/${Id}`,
      });
      engine.emit({ ...kill, Action: 'start', Actor: { ...kill.Actor, ID: Id } });
      const isRegistered = async () => toText(await admin.instances(service)).includes(Id);
      const findError = () =>
        agentLog.find(
          (line) => line.includes(Id) && /registration_failed|container_invalid/.test(line),
        );
      await expect.poll(() => findError() ?? isRegistered()).toBeTruthy();
      return { isAccepted: await isRegistered(), text: findError() ?? '' };
    },
  );
}
