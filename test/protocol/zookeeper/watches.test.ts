/**
 * Tests ZooKeeper watch notifications. Each event is delivered once, in order, and before any
 * response that reflects the change. No event is delivered for a change that the client has already
 * seen in a response.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { NO_NODE, NO_WATCHER, OK } from '../../../src/protocols/zookeeper/jute/codes.js';
import { CHECK_WATCHES, REMOVE_WATCHES } from '../../../src/protocols/zookeeper/jute/opcodes.js';
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js';
import {
  addWatch,
  children,
  create,
  exists,
  get,
  type ReplyFrame,
  type Request,
  remove,
  set,
  setWatches,
  transaction,
  ZooKeeperWireClient,
} from '../../support/protocols/zookeeper/talk.js';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startTestCluster({ zookeeper: true });
});
afterAll(() => cluster.close());

const begin = (): Promise<ZooKeeperWireClient> =>
  ZooKeeperWireClient.begin(cluster.members[0]!.zookeeper);

const dataIn = ({ body }: ReplyFrame): string => Buffer.from(body.bytes()).toString();

/**
 * Sends the requests in one write and returns the next `count` frames: the name of each watch event
 * and the result code of each response.
 */
async function hears(
  talk: ZooKeeperWireClient,
  requests: readonly Request[],
  count: number,
): Promise<unknown[]> {
  talk.sendRequests(...requests);
  const heard = [];
  while (heard.length < count) {
    const frame = await talk.readReply();
    heard.push(frame.xid === -1 ? talk.describeEvent(frame) : frame.code);
  }
  return heard;
}

it('a watch set by a read fires once, and its event is ordered correctly among the responses', async () => {
  const talk = await begin();
  await talk.do(...create('/once'));
  const requests = [get('/once', true), set('/once', '1'), set('/once', '2'), get('/once')];
  expect(await hears(talk, requests, 5)).toEqual([OK, 'dataChanged /once', OK, OK, OK]);
  const both = [
    exists('/once', true),
    children('/once', true),
    create('/once/a'),
    set('/once', ''),
  ];
  expect(await hears(talk, both, 6)).toEqual([
    OK,
    OK,
    'childrenChanged /once',
    OK,
    'dataChanged /once',
    OK,
  ]);
  talk.close();
});

it('exists sets a watch on a missing node, but a getData that fails with NO_NODE does not', async () => {
  const talk = await begin();
  expect(await hears(talk, [exists('/late', true), get('/late', true)], 2)).toEqual([
    NO_NODE,
    NO_NODE,
  ]);
  expect(await hears(talk, [create('/late'), remove('/late')], 3)).toEqual([
    'created /late',
    OK,
    OK,
  ]);
  talk.close();
});

it('deleting a node sends one event for its data and child watches, and one for the parent’s child watch', async () => {
  const talk = await begin();
  await hears(talk, [create('/above'), create('/above/below')], 2);
  const watches = [get('/above/below', true), children('/above/below', true)];
  const heard = await hears(
    talk,
    [...watches, children('/above', true), remove('/above/below'), remove('/above')],
    7,
  );
  expect(heard).toEqual([OK, OK, OK, 'deleted /above/below', 'childrenChanged /above', OK, OK]);
  talk.close();
});

it('a watch event for another client’s write arrives before any response that reflects the write', async () => {
  const [watcher, actor] = await Promise.all([begin(), begin()]);
  await actor.do(...create('/seen', '0'));
  for (let round = 1; round <= 50; round++) {
    await watcher.do(...get('/seen', true));
    actor.sendRequests(set('/seen', String(round)));
    // No response reflects the change until the watch event has arrived.
    let heard = await watcher.do(...get('/seen'));
    for (; heard.xid > 0; heard = await watcher.do(...get('/seen')))
      expect(dataIn(heard)).toBe(String(round - 1));
    expect(watcher.describeEvent(heard)).toBe('dataChanged /seen');
    await actor.readReply();
    // Receive the response to the read that was still pending when the event arrived.
    expect(dataIn(await watcher.readReply())).toBe(String(round));
  }
  watcher.close();
  actor.close();
});

it('persistent watches fire repeatedly, and recursive watches report descendants but never childrenChanged', async () => {
  const [watcher, actor] = await Promise.all([begin(), begin()]);
  await actor.do(...create('/long'));
  expect(await hears(watcher, [addWatch('/long', false)], 1)).toEqual([OK]);
  const acts = [set('/long', '1'), create('/long/a'), set('/long/a', '1'), remove('/long/a')];
  await hears(actor, [...acts, remove('/long')], 5);
  const told = ['dataChanged /long', 'childrenChanged /long', 'childrenChanged /long'];
  for (const event of [...told, 'deleted /long']) expect(await watcher.event()).toBe(event);

  expect(await hears(watcher, [addWatch('/long', true)], 1)).toEqual([OK]);
  await hears(actor, [create('/long'), ...acts], 5);
  // Both watches are now set. An event that matches both is delivered only once.
  const all = ['created /long', 'dataChanged /long', 'created /long/a', 'childrenChanged /long'];
  const rest = ['dataChanged /long/a', 'deleted /long/a', 'childrenChanged /long'];
  for (const event of [...all, ...rest]) expect(await watcher.event()).toBe(event);
  watcher.close();
  actor.close();
});

it('a transaction triggers watch events for each of its operations in order', async () => {
  const talk = await begin();
  await hears(talk, [create('/many'), exists('/many/a', true), addWatch('/many', false)], 3);
  const operations = [create('/many/a'), set('/many', '1'), remove('/many/a'), remove('/many')];
  expect(await hears(talk, [transaction(...operations)], 6)).toEqual([
    'created /many/a',
    'childrenChanged /many',
    'dataChanged /many',
    'childrenChanged /many',
    'deleted /many',
    OK,
  ]);
  talk.close();
});

it('checkWatches and removeWatches match only watches of the requested type', async () => {
  const talk = await begin();
  await hears(talk, [create('/kinds'), get('/kinds', true)], 2);
  const ask = (opcode: number, kind: number): Request => [
    opcode,
    (writer) => {
      writer.text('/kinds');
      writer.int(kind);
    },
  ];
  const [ofChildren, ofData, any] = [1, 2, 3];
  const asks = [
    ask(CHECK_WATCHES, ofChildren),
    ask(CHECK_WATCHES, ofData),
    ask(CHECK_WATCHES, any),
  ];
  expect(await hears(talk, asks, 3)).toEqual([NO_WATCHER, OK, OK]);
  const ends = [ask(REMOVE_WATCHES, any), ask(REMOVE_WATCHES, any), set('/kinds', '')];
  expect(await hears(talk, ends, 3)).toEqual([OK, NO_WATCHER, OK]);

  // These watch types were added in ZooKeeper 3.9.
  const [persistent, recursive] = [4, 5];
  await hears(talk, [addWatch('/kinds', false)], 1);
  const later = [recursive, persistent, persistent].map((kind) => ask(REMOVE_WATCHES, kind));
  expect(await hears(talk, later, 3)).toEqual([NO_WATCHER, OK, NO_WATCHER]);
  await hears(talk, [addWatch('/kinds', true)], 1);
  const last = [ask(REMOVE_WATCHES, persistent), ask(REMOVE_WATCHES, recursive), set('/kinds', '')];
  expect(await hears(talk, last, 3)).toEqual([NO_WATCHER, OK, OK]);
  talk.close();
});

it('setWatches after a reconnect fires watches on changed nodes immediately and keeps the others', async () => {
  const [before, actor] = await Promise.all([begin(), begin()]);
  const paths = ['/b', '/b/data', '/b/same', '/b/gone', '/b/child', '/b/quiet'];
  await hears(
    actor,
    paths.map((path) => create(path)),
    paths.length,
  );
  const { zxid } = await before.do(9, (writer) => writer.text('/'));
  const acts = [set('/b/data', '1'), remove('/b/gone'), create('/b/child/a'), create('/b/new')];
  await hears(actor, acts, 4);
  before.close();

  const after = await ZooKeeperWireClient.begin(cluster.members[1]!.zookeeper, {
    ...before.connectResponse,
    lastZxid: zxid,
  });
  const watched = {
    data: ['/b/data', '/b/same', '/b/gone'],
    exist: ['/b/new', '/b/none'],
    child: ['/b/child', '/b/quiet', '/b/gone'],
  };
  expect(await hears(after, [setWatches(zxid, watched)], 6)).toEqual([
    'dataChanged /b/data',
    'deleted /b/gone',
    'created /b/new',
    'childrenChanged /b/child',
    'deleted /b/gone',
    OK,
  ]);
  await hears(actor, [set('/b/same', '1'), create('/b/none'), create('/b/quiet/a')], 3);
  const rest = ['dataChanged /b/same', 'created /b/none', 'childrenChanged /b/quiet'];
  for (const event of rest) expect(await after.event()).toBe(event);
  after.close();
  actor.close();
});

it('an event replayed during setWatches consumes the one-time watch on that path', async () => {
  const [before, actor] = await Promise.all([begin(), begin()]);
  const { zxid } = await before.do(...create('/passing'));
  before.close();
  await hears(actor, [create('/passing/a'), remove('/passing/a')], 2);

  const after = await ZooKeeperWireClient.begin(cluster.members[1]!.zookeeper, {
    ...before.connectResponse,
    lastZxid: zxid,
  });
  const watched = { exist: ['/passing/a'], recursive: ['/passing'] };
  const told = ['created /passing/a', 'deleted /passing/a', OK];
  expect(await hears(after, [setWatches(zxid, watched)], 3)).toEqual(told);
  const end: Request = [
    REMOVE_WATCHES,
    (writer) => {
      writer.text('/passing');
      writer.int(3);
    },
  ];
  expect(await hears(after, [end], 1)).toEqual([OK]);
  // From the client's point of view no watch remains on this path, so no event may arrive.
  expect(await hears(after, [create('/passing/a')], 1)).toEqual([OK]);
  after.close();
  actor.close();
});

it('persistent watches replay the events that occurred while the client was disconnected', async () => {
  const [before, actor] = await Promise.all([begin(), begin()]);
  await hears(actor, [create('/away'), create('/away/a')], 2);
  const { zxid } = await before.do(9, (writer) => writer.text('/'));
  before.close();
  await hears(actor, [set('/away', '1'), set('/away/a', '1'), remove('/away/a')], 3);

  const after = await ZooKeeperWireClient.begin(cluster.members[2]!.zookeeper, {
    ...before.connectResponse,
    lastZxid: zxid,
  });
  const watched = { persistent: ['/away'], recursive: ['/away'] };
  const heard = await hears(after, [setWatches(zxid, watched)], 5);
  expect(heard).toEqual([
    'dataChanged /away',
    'dataChanged /away/a',
    'deleted /away/a',
    'childrenChanged /away',
    OK,
  ]);
  await actor.do(...create('/away/b'));
  expect([await after.event(), await after.event()]).toEqual([
    'created /away/b',
    'childrenChanged /away',
  ]);
  after.close();
  actor.close();
});

it('a single setWatches request restores thousands of watches', async () => {
  const [talk, actor] = await Promise.all([begin(), begin()]);
  const paths = Array.from({ length: 5_000 }, (_, i) => `/c${i}`);
  const { zxid } = await talk.do(9, (writer) => writer.text('/'));
  expect(await hears(talk, [setWatches(zxid, { exist: paths, child: ['/'] })], 1)).toEqual([OK]);
  await actor.do(...create('/c4999'));
  expect([await talk.event(), await talk.event()]).toEqual(['created /c4999', 'childrenChanged /']);
  talk.close();
  actor.close();
});
