/**
 * Compatibility checks with the npm package node-zookeeper-client. Usage: node-client.mjs MEMBERS
 */
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import zookeeper from 'node-zookeeper-client';

const [members] = process.argv.slice(2);
const { ACL, CreateMode, Exception, Id, Permission } = zookeeper;
const TIMEOUT_MS = 10_000;
/** A session timeout that is short enough for a test to wait for the expiry. */
const SHORT_TIMEOUT_MS = 3_000;
const WAIT_TIMEOUT_MS = 20_000;

const printLine = (line) => process.stdout.write(`${line}\n`);
const harnessReplies = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

/** Runs one named step and prints its result. A failed step does not stop the later ones. */
async function step(name, body) {
  try {
    await body();
    printLine(`ok ${name}`);
  } catch (error) {
    const line = /node-client\.mjs:(\d+)/.exec(error.stack ?? '')?.[1];
    printLine(`FAILED ${name}: ${String(error).replaceAll('\n', ' ')} line ${line}`);
  }
}

async function requestFault(fault) {
  printLine(`ask ${fault}`);
  await harnessReplies.next();
}

function assertEqual(expected, actual) {
  const [want, got] = [expected, actual].map((value) => JSON.stringify(value));
  if (want !== got) throw new Error(`expected ${want}, got ${got}`);
}

async function assertFails(code, promise) {
  const actualCode = await promise.then(
    () => 'nothing',
    (error) => error.code,
  );
  assertEqual(code, actualCode);
}

/** Connects a client and returns promise-based wrappers for the calls that the steps use. */
async function connect(sessionTimeout = TIMEOUT_MS) {
  const client = zookeeper.createClient(members, { sessionTimeout, spinDelay: 100, retries: 100 });
  client.connect();
  await once(client, 'connected');
  const call = (name) => promisify(client[name]).bind(client);
  const names = 'create remove removeRecursive exists getData setData getACL setACL mkdirp'.split(
    ' ',
  );
  const calls = Object.fromEntries(names.map((name) => [name, call(name)]));
  const children = (path, watcher) =>
    new Promise((resolve, reject) =>
      client.getChildren(path, watcher, (error, childNames) =>
        error ? reject(error) : resolve(childNames),
      ),
    );
  const port = () => client.connectionManager.socket.remotePort;
  return { client, ...calls, children, port, session: () => client.getSessionId().toString('hex') };
}

/** Creates a watcher that records events as text, in order. */
function eventLog() {
  const seen = [];
  const watcher = (event) => seen.push(`${event.name} ${event.path}`);
  const next = async () => {
    const deadline = performance.now() + WAIT_TIMEOUT_MS;
    while (seen.length === 0 && performance.now() < deadline) await sleep(10);
    return seen.shift();
  };
  return { seen, watcher, next };
}

const zk = await connect();

await step('basic operations: a node is created, read, changed and deleted', async () => {
  assertEqual('/basic', await zk.create('/basic', Buffer.from('one')));
  assertEqual(1, (await zk.setData('/basic', Buffer.from('two'), 0)).version);
  assertEqual('two', String(await zk.getData('/basic', undefined)));
  await assertFails(Exception.BAD_VERSION, zk.setData('/basic', Buffer.from(''), 7));
  await assertFails(Exception.NODE_EXISTS, zk.create('/basic'));
  await zk.mkdirp('/basic/a');
  await assertFails(Exception.NOT_EMPTY, zk.remove('/basic'));
  await zk.removeRecursive('/basic');
  assertEqual(undefined, (await zk.exists('/basic', undefined)) ?? undefined);
  await assertFails(Exception.NO_NODE, zk.getData('/basic', undefined));
});

await step(
  'ephemerals and sequences: sequence numbers increase, and ephemerals are deleted on close',
  async () => {
    const other = await connect();
    await other.create('/seq');
    const modes = [CreateMode.EPHEMERAL_SEQUENTIAL, CreateMode.PERSISTENT_SEQUENTIAL];
    assertEqual('/seq/n-0000000000', await other.create('/seq/n-', modes[0]));
    assertEqual('/seq/n-0000000001', await other.create('/seq/n-', modes[1]));
    const events = eventLog();
    await zk.setData('/seq', Buffer.from('seen by who writes'));
    assertEqual(
      ['n-0000000000', 'n-0000000001'],
      (await zk.children('/seq', events.watcher)).sort(),
    );
    other.client.close();
    assertEqual('NODE_CHILDREN_CHANGED /seq', await events.next());
    assertEqual(['n-0000000001'], await zk.children('/seq'));
  },
);

await step('watches: each watch fires exactly once', async () => {
  const events = eventLog();
  await zk.exists('/watched', events.watcher);
  await zk.create('/watched');
  assertEqual('NODE_CREATED /watched', await events.next());
  await zk.getData('/watched', events.watcher);
  await zk.setData('/watched', Buffer.from('a'));
  await zk.setData('/watched', Buffer.from('b'));
  assertEqual('NODE_DATA_CHANGED /watched', await events.next());
  await zk.children('/watched', events.watcher);
  await zk.remove('/watched');
  assertEqual('NODE_DELETED /watched', await events.next());
  assertEqual([], events.seen);
});

await step('transactions: a transaction applies all operations or none', async () => {
  const commit = (transaction) => promisify(transaction.commit).call(transaction);
  const create = zk.client.transaction().create('/tx', Buffer.from('1')).check('/tx');
  const results = await commit(create.setData('/tx', Buffer.from('2'), 0).create('/tx/child'));
  assertEqual(4, results.length);
  assertEqual(1, results[2].stat.version);
  await assertFails(
    Exception.NO_NODE,
    commit(zk.client.transaction().remove('/tx/child').remove('/nobody')),
  );
  assertEqual(['child'], await zk.children('/tx'));
});

await step('access lists: an ACL allows its user and denies other clients', async () => {
  const owner = await connect();
  owner.client.addAuthInfo('digest', Buffer.from('eve:secret'));
  const acl = [new ACL(Permission.ALL, new Id('auth', ''))];
  await owner.create('/eves', Buffer.from('hers'), acl, CreateMode.PERSISTENT);
  assertEqual('hers', String(await owner.getData('/eves', undefined)));
  assertEqual('digest', (await owner.getACL('/eves'))[0].id.scheme);
  await assertFails(Exception.NO_AUTH, zk.setData('/eves', Buffer.from('')));
  await assertFails(Exception.NO_AUTH, zk.getData('/eves', undefined));
  owner.client.close();
});

/**
 * Checks that the session, its ephemeral node and its watch survive a fault. A second client writes
 * while this one may be reconnecting.
 */
async function assertSurvivesFault(path, fault) {
  const session = zk.session();
  const events = eventLog();
  await zk.create(path, CreateMode.EPHEMERAL);
  await zk.exists(path, events.watcher);
  await requestFault(fault);
  const other = await connect();
  await other.setData(path, Buffer.from('changed'));
  other.client.close();
  assertEqual(`NODE_DATA_CHANGED ${path}`, await events.next());
  assertEqual(session, zk.session());
  assertEqual(session, (await zk.exists(path, undefined)).ephemeralOwner.toString('hex'));
}

await step('a member stopped: the session, ephemerals and watches continue on another member', () =>
  assertSurvivesFault('/moves', `kill ${zk.port()}`),
);
await requestFault('start all');
await step('the leader killed: the session, ephemerals and watches survive a leader change', () =>
  assertSurvivesFault('/leaderless', 'kill leader'),
);
await step(
  'expiry: a client that pauses past its timeout is notified that its session expired',
  async () => {
    const frozen = await connect(SHORT_TIMEOUT_MS);
    await frozen.create('/frozen', CreateMode.EPHEMERAL);
    const expired = once(frozen.client, 'expired');
    await requestFault('freeze /frozen');
    await expired;
    await zk.create('/frozen');
  },
);
printLine('end');
process.exit(0);
