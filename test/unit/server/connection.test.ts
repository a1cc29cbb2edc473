/**
 * Tests one client connection: what it sends, in which order, and what it holds back under
 * backpressure (contract C5, W10).
 */
import { describe, expect, it } from 'vitest';
import { ATTACHMENT_UNSENT_BYTES_MAX } from '../../../src/model/limits.js';
import {
  type ClientConnection,
  notApplied,
  type Slot,
} from '../../../src/server/clients/connection.js';
import type { Delivery, ReadRequest } from '../../../src/server/service.js';
import { loneConnection, rev } from './support.js';

const FULL = ATTACHMENT_UNSENT_BYTES_MAX + 1;

const done = (id: number): Delivery => ({
  type: 'outcome',
  id,
  outcome: { type: 'done' },
  revision: rev(1),
});
const bookmark: Delivery = { type: 'bookmark', revision: rev(1) };
const moved: Delivery = { type: 'sessionEnded', cause: 'moved' };
const touched: Delivery = { type: 'touched', number: 1 };

function read(connection: ClientConnection, id: number): Slot {
  const query = { type: 'get', path: '/a' } as const;
  const base = { type: 'read', id, timeoutMs: 0, query } as const;
  const work: ReadRequest = { ...base, consistency: 'session', minRevision: rev(0) };
  return connection.open(id, 0, work);
}

describe('answers on an ordered connection', () => {
  it('leave in the order of the requests, whenever they are there', () => {
    const { connection, client } = loneConnection();
    const [one, two, three] = [1, 2, 3].map((id) => connection.open(id, 0));
    connection.complete(three!, done(3));
    connection.complete(two!, done(2));
    connection.flush(0);
    expect(client.take()).toEqual([]);
    connection.complete(one!, done(1));
    connection.flush(0);
    expect(client.take()).toEqual(['1 done', '2 done', '3 done']);
  });

  it('keep that order when a request was refused at once', () => {
    const { connection, client } = loneConnection();
    const one = connection.open(1, 0);
    connection.reject(2, notApplied('OVERLOADED', ''));
    connection.flush(0);
    expect(client.take()).toEqual([]);
    connection.complete(one, done(1));
    connection.flush(0);
    expect(client.take()).toEqual(['1 done', '2 OVERLOADED']);
  });

  it('are given once: the first counts', () => {
    const { connection, client } = loneConnection();
    const one = connection.open(1, 0);
    connection.fail(one, notApplied('TIMEOUT', ''));
    connection.complete(one, done(1));
    connection.flush(0);
    expect(client.take()).toEqual(['1 TIMEOUT']);
    expect(connection.openCount).toBe(0);
  });

  it('come behind the events that were pushed before them in the turn', () => {
    const { connection, client } = loneConnection();
    const one = connection.open(1, 0);
    connection.complete(one, done(1));
    connection.push(bookmark);
    connection.flush(0);
    expect(client.take()).toEqual(['bookmark', '1 done']);
  });

  it('tell a client that is turned away when to come again', () => {
    const { connection, client } = loneConnection();
    connection.reject(1, notApplied('OVERLOADED', ''));
    connection.reject(2, notApplied('UNAVAILABLE', ''));
    connection.flush(0);
    expect(client.deliveries).toMatchObject([{ retryAfterMs: 250 }, { retryAfterMs: 0 }]);
  });
});

describe('answers on an unordered connection', () => {
  it('leave as they come', () => {
    const { connection, client } = loneConnection(false);
    const one = connection.open(1, 0);
    const two = connection.open(2, 0);
    connection.complete(two, done(2));
    connection.flush(0);
    connection.complete(one, done(1));
    connection.flush(0);
    expect(client.take()).toEqual(['2 done', '1 done']);
  });
});

describe('the work of a read', () => {
  it('is due when everything before it is answered and its index is applied', () => {
    const { connection } = loneConnection();
    const write = connection.open(1, 0);
    const slot = read(connection, 2);
    slot.index = 5;
    expect(connection.nextWork(9)).toBeUndefined();
    connection.complete(write, done(1));
    expect(connection.nextWork(4)).toBeUndefined();
    expect(connection.nextWork(5)).toBe(slot);
  });

  it('is not due while the sink is full or a watch lags', () => {
    const { connection, client } = loneConnection();
    const slot = read(connection, 1);
    slot.index = 0;
    connection.onWatchLagging();
    expect(connection.nextWork(9)).toBeUndefined();
    connection.onWatchCaughtUp();
    client.unsent = FULL;
    connection.push(bookmark);
    connection.flush(0);
    expect(connection.nextWork(9)).toBeUndefined();
    client.unsent = 0;
    connection.drained();
    expect(connection.nextWork(9)).toBe(slot);
  });
});

describe('a full sink', () => {
  it('gets nothing but touch answers until it drains', () => {
    const { connection, client } = loneConnection();
    client.unsent = FULL;
    const one = connection.open(1, 0);
    connection.complete(one, done(1));
    connection.push(moved);
    connection.pushUrgent(touched);
    connection.flush(0);
    expect(client.take()).toEqual(['touched 1']);
    client.unsent = 0;
    connection.flush(0);
    expect(client.take()).toEqual([]);
    connection.drained();
    connection.flush(0);
    expect(client.take()).toEqual(['sessionEnded moved', '1 done']);
  });

  it('is not told afterwards that all was well before', () => {
    const { connection, client } = loneConnection();
    client.unsent = FULL;
    connection.push(bookmark);
    connection.push({ type: 'live', revision: rev(1) });
    connection.flush(0);
    client.unsent = 0;
    connection.drained();
    connection.flush(0);
    expect(client.take()).toEqual([]);
    expect(connection.isStale).toBe(true);
  });

  it('is full only past its bound', () => {
    const { connection, client } = loneConnection();
    client.unsent = ATTACHMENT_UNSENT_BYTES_MAX;
    connection.push(bookmark);
    connection.flush(0);
    expect(client.take()).toEqual(['bookmark']);
  });

  it('that drains is looked at again in the next turn', () => {
    const { connection, client, dirtyCount } = loneConnection();
    connection.drained();
    expect(dirtyCount()).toBe(0);
    client.unsent = FULL;
    connection.push(bookmark);
    connection.flush(0);
    const before = dirtyCount();
    connection.drained();
    expect(dirtyCount()).toBe(before + 1);
  });
});

describe('a watch that lags', () => {
  it('holds answers back, as they may be newer than what it has not been told', () => {
    const { connection, client } = loneConnection();
    connection.onWatchLagging();
    const one = connection.open(1, 0);
    connection.complete(one, done(1));
    connection.pushUrgent(touched);
    connection.flush(0);
    expect(client.take()).toEqual(['touched 1']);
    connection.onWatchCaughtUp();
    connection.flush(0);
    expect(client.take()).toEqual(['1 done']);
  });
});

describe('a closed connection', () => {
  it('hands out nothing and takes nothing', () => {
    const { connection, client, handled } = loneConnection();
    const one = connection.open(1, 0);
    connection.push(bookmark);
    connection.close('peerClosed');
    connection.complete(one, done(1));
    connection.push(bookmark);
    connection.pushUrgent(touched);
    connection.flush(0);
    connection.submit([{ type: 'touch', number: 1 }]);
    expect([client.take(), handled]).toEqual([[], []]);
  });

  it('keeps the reason of its first close', () => {
    const { connection } = loneConnection();
    connection.close('local');
    connection.close('peerClosed');
    expect(connection.wasPeerClosed).toBe(false);
  });

  it('takes no more of a batch after its host closed it', () => {
    const { connection, handled } = loneConnection();
    connection.close('local');
    connection.submit([{ type: 'unwatch', watch: 1 }]);
    expect(handled).toEqual([]);
  });
});

it('acknowledged seqs only rise, and only by whole numbers', () => {
  const { connection } = loneConnection();
  for (const acked of [5, 3, Number.NaN, 7.5, Number.POSITIVE_INFINITY])
    connection.acknowledge(acked);
  expect(connection.binding.ackedSeq).toBe(5);
});
