/**
 * Load generator of many subscribers in one process. A change counts as delivered when a subscriber
 * receives data that contains the change's marker. Raw streams are not decoded, to avoid measuring
 * the decoder; client libraries are measured up to the application's callback. Times come from the
 * kernel's monotonic clock, which all processes on a machine share.
 */
import { connect } from 'node:net';
import { openChannel } from '../systems/channel.mjs';
import { openZooKeeperClient } from '../systems/zookeeper-client.mjs';
import { monotonicMs } from '../usage.mjs';
import { ownCpu, serveSteps } from './generator.mjs';

/**
 * Subscriber kinds. `share` is the maximum number of subscribers per connection. `open` opens a
 * connection and returns a function that adds a subscriber. The subscriber calls `onData` once when
 * it is subscribed, and then with the bytes of every update.
 */
const KINDS = {
  subscribe: {
    share: 10,
    open: raw(openChannel, (target, path, bytes) => target.subscribe(path, bytes)),
  },
  bidiStream: {
    share: 10,
    open: raw(openChannel, (target, path, bytes) => writeRequest(target.bidiStream(path), bytes)),
  },
  events: { share: 1, open: raw(openSocket, (target, _, bytes) => writeRequest(target, bytes)) },
  sdk: { share: 1, open: openSdk },
  etcd3: { share: 1, open: openEtcd3 },
  zookeeper: { share: 1, open: openZooKeeper },
};
/** Number of connections opened concurrently, limited to avoid a connection storm at startup. */
const CONNECT_CONCURRENCY = 50;

let subscribers = 0;
let subscribedCount = 0;
let marker;
let arrivals = [];
let wake = () => {};
let failure;

/** Opens the subscribers, and resolves once all of them are subscribed. */
async function open({ addresses, count, subscription }) {
  const { share: shareMax, open: openConnection } = KINDS[subscription.kind];
  // Spread the subscribers across all members even when there are only a few.
  const share = Math.min(shareMax, Math.ceil(count / addresses.length));
  for (let i = 0; subscribers < count; i++) {
    const add = await openConnection(addresses[i % addresses.length], subscription);
    for (let remaining = Math.min(share, count - subscribers); remaining > 0; remaining--)
      add(newSubscriber());
    if (i % CONNECT_CONCURRENCY === CONNECT_CONCURRENCY - 1)
      await until(() => subscribedCount === subscribers);
  }
  await until(() => subscribedCount === subscribers);
}

function newSubscriber() {
  subscribers++;
  let isSubscribed = false;
  let lastMarker;
  return (bytesReceived) => {
    if (!isSubscribed) {
      isSubscribed = true;
      subscribedCount++;
      return wake();
    }
    if (marker === lastMarker || !bytesReceived.includes(marker)) return;
    lastMarker = marker;
    arrivals.push(monotonicMs());
    if (arrivals.length >= subscribers) wake();
  };
}

function raw(openConnection, openStream) {
  return (address, { path, message }) => {
    const connection = openConnection(address);
    const request = Buffer.from(message, 'base64');
    return (onData) => openStream(connection, path, request).on('data', onData).on('error', fail);
  };
}

function openSocket(address) {
  const [host, port] = address.split(':');
  return connect(Number(port), host);
}

function writeRequest(stream, bytes) {
  stream.write(bytes);
  return stream;
}

async function openSdk(address, { service }) {
  const sdk = await import('../../../dist/client/index.js');
  const view = sdk.connect(address, { learnMembers: false }).discover(service);
  await view.ready({ timeoutMs: 60_000 });
  return (onData) => {
    onData();
    view.subscribe(({ instances }) => onData(Buffer.from(instances.at(-1)?.tags.marker ?? '')));
  };
}

async function openEtcd3(address, { key }) {
  const { Etcd3 } = await import('etcd3');
  // Without this option, all clients in a process share one connection.
  const grpcOptions = { 'grpc.use_local_subchannel_pool': 1 };
  const watcher = await new Etcd3({ hosts: address, grpcOptions }).watch().key(key).create();
  return (onData) => {
    onData();
    watcher.on('put', ({ value }) => onData(value)).on('error', fail);
  };
}

/**
 * A ZooKeeper watch only signals a change, so each notification triggers a read that fetches the
 * data and sets the next watch.
 */
async function openZooKeeper(address, { path }) {
  const client = await openZooKeeperClient(address);
  return (onData) => {
    const read = () =>
      client.getData(path, read, (error, data) => (error ? fail(error) : onData(data)));
    read();
  };
}

function fail(error) {
  failure = error;
  wake();
}

/** @returns {Promise<void>} */
function until(condition) {
  return new Promise((resolve, reject) => {
    wake = () => {
      if (failure !== undefined) reject(failure);
      else if (condition()) resolve();
    };
    wake();
  });
}

/**
 * Sets the marker to wait for. Call it before making the change; `collect` then resolves once all
 * subscribers have received it.
 */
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
