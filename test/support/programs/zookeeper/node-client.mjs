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
const SHORT_MS = 3_000;
const PATIENCE_MS = 20_000;

const say = (line) => process.stdout.write(`${line}\n`);
const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

/** Runs one named step and prints its result. A failed step does not stop the later ones. */
async function step(name, body) {
  try {
    await body();
    say(`ok ${name}`);
  } catch (problem) {
    const line = /node-client\.mjs:(\d+)/.exec(problem.stack ?? '')?.[1];
    say(`FAILED ${name}: ${String(problem).replaceAll('\n', ' ')} line ${line}`);
  }
}

async function ask(what) {
  say(`ask ${what}`);
  await answers.next();
}

function same(expected, actual) {
  const [want, got] = [expected, actual].map((value) => JSON.stringify(value));
  if (want !== got) throw new Error(`expected ${want}, got ${got}`);
}

async function fails(code, promise) {
  const failed = await promise.then(
    () => 'nothing',
    (error) => error.code,
  );
  same(code, failed);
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
      client.getChildren(path, watcher, (error, found) => (error ? reject(error) : resolve(found))),
    );
  const port = () => client.connectionManager.socket.remotePort;
  return { client, ...calls, children, port, session: () => client.getSessionId().toString('hex') };
}

/** Creates a watcher that records events as text, in order. */
function eventLog() {
  const seen = [];
  const watcher = (event) => seen.push(`${event.name} ${event.path}`);
  const next = async () => {
    const deadline = performance.now() + PATIENCE_MS;
    while (seen.length === 0 && performance.now() < deadline) await sleep(10);
    return seen.shift();
  };
  return { seen, watcher, next };
}

const z = await connect();

await step('basic operations: a node is created, read, changed and deleted', async () => {
  same('/basic', await z.create('/basic', Buffer.from('one')));
  same(1, (await z.setData('/basic', Buffer.from('two'), 0)).version);
  same('two', String(await z.getData('/basic', undefined)));
  await fails(Exception.BAD_VERSION, z.setData('/basic', Buffer.from(''), 7));
  await fails(Exception.NODE_EXISTS, z.create('/basic'));
  await z.mkdirp('/basic/a');
  await fails(Exception.NOT_EMPTY, z.remove('/basic'));
  await z.removeRecursive('/basic');
  same(undefined, (await z.exists('/basic', undefined)) ?? undefined);
  await fails(Exception.NO_NODE, z.getData('/basic', undefined));
});

await step('ephemerals and sequences: sequence numbers increase, and ephemerals are deleted on close', async () => {
  const other = await connect();
  await other.create('/seq');
  const modes = [CreateMode.EPHEMERAL_SEQUENTIAL, CreateMode.PERSISTENT_SEQUENTIAL];
  same('/seq/n-0000000000', await other.create('/seq/n-', modes[0]));
  same('/seq/n-0000000001', await other.create('/seq/n-', modes[1]));
  const events = eventLog();
  await z.setData('/seq', Buffer.from('seen by who writes'));
  same(['n-0000000000', 'n-0000000001'], (await z.children('/seq', events.watcher)).sort());
  other.client.close();
  same('NODE_CHILDREN_CHANGED /seq', await events.next());
  same(['n-0000000001'], await z.children('/seq'));
});

await step('watches: each watch fires exactly once', async () => {
  const events = eventLog();
  await z.exists('/watched', events.watcher);
  await z.create('/watched');
  same('NODE_CREATED /watched', await events.next());
  await z.getData('/watched', events.watcher);
  await z.setData('/watched', Buffer.from('a'));
  await z.setData('/watched', Buffer.from('b'));
  same('NODE_DATA_CHANGED /watched', await events.next());
  await z.children('/watched', events.watcher);
  await z.remove('/watched');
  same('NODE_DELETED /watched', await events.next());
  same([], events.seen);
});

await step('transactions: a transaction applies all operations or none', async () => {
  const commit = (transaction) => promisify(transaction.commit).call(transaction);
  const create = z.client.transaction().create('/tx', Buffer.from('1')).check('/tx');
  const results = await commit(create.setData('/tx', Buffer.from('2'), 0).create('/tx/child'));
  same(4, results.length);
  same(1, results[2].stat.version);
  await fails(
    Exception.NO_NODE,
    commit(z.client.transaction().remove('/tx/child').remove('/nobody')),
  );
  same(['child'], await z.children('/tx'));
});

await step('access lists: an ACL allows its user and denies other clients', async () => {
  const owner = await connect();
  owner.client.addAuthInfo('digest', Buffer.from('eve:secret'));
  const all = [new ACL(Permission.ALL, new Id('auth', ''))];
  await owner.create('/eves', Buffer.from('hers'), all, CreateMode.PERSISTENT);
  same('hers', String(await owner.getData('/eves', undefined)));
  same('digest', (await owner.getACL('/eves'))[0].id.scheme);
  await fails(Exception.NO_AUTH, z.setData('/eves', Buffer.from('')));
  await fails(Exception.NO_AUTH, z.getData('/eves', undefined));
  owner.client.close();
});

/**
 * Checks that the session, its ephemeral node and its watch survive a fault. A second client writes
 * while this one may be reconnecting.
 */
async function survives(path, fault) {
  const session = z.session();
  const events = eventLog();
  await z.create(path, CreateMode.EPHEMERAL);
  await z.exists(path, events.watcher);
  await ask(fault);
  const other = await connect();
  await other.setData(path, Buffer.from('changed'));
  other.client.close();
  same(`NODE_DATA_CHANGED ${path}`, await events.next());
  same(session, z.session());
  same(session, (await z.exists(path, undefined)).ephemeralOwner.toString('hex'));
}

await step('a member stopped: the session, ephemerals and watches continue on another member', () =>
  survives('/moves', `kill ${z.port()}`),
);
await ask('start all');
await step('the leader killed: the session, ephemerals and watches survive a leader change', () =>
  survives('/leaderless', 'kill leader'),
);
await step('expiry: a client that pauses past its timeout is notified that its session expired', async () => {
  const frozen = await connect(SHORT_MS);
  await frozen.create('/frozen', CreateMode.EPHEMERAL);
  const expired = once(frozen.client, 'expired');
  await ask('freeze /frozen');
  await expired;
  await z.create('/frozen');
});
say('end');
process.exit(0);
