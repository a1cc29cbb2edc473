/**
 * Many subscribers in one process. A subscriber holds a change when something that contains the change's marker has reached it.
 * Raw streams are not decoded, which would measure the decoder; a library is measured up to the application's callback. Times are of the
 * kernel's monotonic clock, which all processes of a machine share.
 */
import { connect } from 'node:net';
import { openChannel } from '../systems/channel.mjs';
import { openZooKeeperClient } from '../systems/zookeeper-client.mjs';
import { monotonicMs } from '../usage.mjs';
import { ownCpu, serveSteps } from './generator.mjs';

/**
 * By kind: how many subscribers share a connection at most, and how one is made. `open` answers a function that adds a subscriber, which
 * calls `hear` once it follows, and then with the bytes of all that it is told.
 */
const KINDS = {
  subscribe: { share: 10, open: raw(openChannel, (to, path, bytes) => to.subscribe(path, bytes)) },
  converse: {
    share: 10,
    open: raw(openChannel, (to, path, bytes) => sent(to.converse(path), bytes)),
  },
  events: { share: 1, open: raw(openSocket, (to, _, bytes) => sent(to, bytes)) },
  sdk: { share: 1, open: openSdk },
  etcd3: { share: 1, open: openEtcd3 },
  zookeeper: { share: 1, open: openZooKeeper },
};
/** Connections that are made at once: a start is not to be a storm. */
const AT_ONCE = 50;

let subscribers = 0;
let begun = 0;
let marker;
let arrivals = [];
let wake = () => {};
let failure;

/** Resolves when every subscriber follows. */
async function open({ addresses, count, subscription }) {
  const { share: shareMax, open: openConnection } = KINDS[subscription.kind];
  // A few subscribers are spread over the members, too.
  const share = Math.min(shareMax, Math.ceil(count / addresses.length));
  for (let i = 0; subscribers < count; i++) {
    const add = await openConnection(addresses[i % addresses.length], subscription);
    for (let left = Math.min(share, count - subscribers); left > 0; left--) add(newSubscriber());
    if (i % AT_ONCE === AT_ONCE - 1) await until(() => begun === subscribers);
  }
  await until(() => begun === subscribers);
}

function newSubscriber() {
  subscribers++;
  let hasBegun = false;
  let held;
  return (told) => {
    if (!hasBegun) {
      hasBegun = true;
      begun++;
      return wake();
    }
    if (marker === held || !told.includes(marker)) return;
    held = marker;
    arrivals.push(monotonicMs());
    if (arrivals.length >= subscribers) wake();
  };
}

function raw(openConnection, openStream) {
  return (address, { path, message }) => {
    const connection = openConnection(address);
    const request = Buffer.from(message, 'base64');
    return (hear) => openStream(connection, path, request).on('data', hear).on('error', fail);
  };
}

function openSocket(address) {
  const [host, port] = address.split(':');
  return connect(Number(port), host);
}

function sent(stream, bytes) {
  stream.write(bytes);
  return stream;
}

async function openSdk(address, { service }) {
  const sdk = await import('../../../dist/client/index.js');
  const view = sdk.connect(address, { learnMembers: false }).discover(service);
  await view.ready({ timeoutMs: 60_000 });
  return (hear) => {
    hear();
    view.subscribe(({ instances }) => hear(Buffer.from(instances.at(-1)?.tags.marker ?? '')));
  };
}

async function openEtcd3(address, { key }) {
  const { Etcd3 } = await import('etcd3');
  // Else all clients of a process share one connection.
  const grpcOptions = { 'grpc.use_local_subchannel_pool': 1 };
  const watcher = await new Etcd3({ hosts: address, grpcOptions }).watch().key(key).create();
  return (hear) => {
    hear();
    watcher.on('put', ({ value }) => hear(value)).on('error', fail);
  };
}

/** A watch tells of a change; a read brings the data and sets the next watch. */
async function openZooKeeper(address, { path }) {
  const client = await openZooKeeperClient(address);
  return (hear) => {
    const read = () =>
      client.getData(path, read, (error, data) => (error ? fail(error) : hear(data)));
    read();
  };
}

function fail(error) {
  failure = error;
  wake();
}

function until(isTrue) {
  return new Promise((resolve, reject) => {
    wake = () => {
      if (failure !== undefined) reject(failure);
      else if (isTrue()) resolve();
    };
    wake();
  });
}

/** Armed before the change is made; `collect` answers when all hold it. */
function expect(request) {
  marker = Buffer.from(request.marker);
  arrivals = [];
}

async function collect() {
  const cpu = ownCpu();
  await until(() => arrivals.length >= subscribers);
  return { arrivals, generatorCpu: cpu() };
}

serveSteps({ open, expect, collect });
