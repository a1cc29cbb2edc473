/** Tests Consul's KV API: keys, values, transactions, limits and invalid input. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { NULL_DATA } from '../../../../src/common/model/node.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';
import { KvClient, toBase64 } from '../../../support/protocols/consul/kv.js';

const BODY_BYTES_MAX = 524_288;

let consul: ConsulHarness;
let kv: KvClient;

beforeAll(async () => {
  consul = await ConsulHarness.start();
  kv = new KvClient(new URL(consul.base).host);
});
beforeEach(async () => expect((await kv.delete('?recurse')).body).toBe(true));
afterAll(() => consul.stop());

async function putAll(...keys: readonly string[]): Promise<void> {
  for (const key of keys) expect((await kv.put(key, key)).body).toBe(true);
}

const listKeys = async (prefix = '') => (await kv.get(`${prefix}?keys`)).body;
const set = (Key: string, value: string) => ({ Verb: 'set', Key, Value: toBase64(value) });
const countRootChildren = async () => (await consul.client.get('/kv'))?.stat.childCount;
const range = (length: number) => Array.from({ length }, (_, i) => i);

async function createNodes(parent: string, count: number): Promise<void> {
  await kv.put(`${parent}/first`);
  const create = (i: number) => consul.client.create(`/kv/${parent}/${i}`, 'x');
  for (let from = 0; from < count; from += 500)
    await Promise.all(range(500).map((i) => create(from + i)));
}

describe('keys', () => {
  test('keys are independent and listed in byte order, and an unwritten parent is missing', async () => {
    await putAll('a/b', 'a/', 'a-b', 'a', 'p/q');
    expect(await listKeys()).toEqual(['a', 'a-b', 'a/', 'a/b', 'p/q']);
    for (const key of ['a', 'a/', 'a/b']) expect((await kv.get(`${key}?raw`)).body).toBe(key);
    for (const key of ['p', 'p/']) expect((await kv.get(key)).status).toBe(404);
    await kv.delete('a');
    expect(await listKeys('a')).toEqual(['a-b', 'a/', 'a/b']);
  });

  test('a prefix is a string prefix, in reads and in deletes', async () => {
    await putAll('ap', 'app', 'app/x', 'app2/x', 'apq', 'state-env:a/b');
    expect((await kv.get('app?recurse')).body).toMatchObject(
      ['app', 'app/x', 'app2/x'].map((Key) => ({ Key, Value: toBase64(Key) })),
    );
    expect(await listKeys('state-env:')).toEqual(['state-env:a/b']);
    await kv.delete('app?recurse');
    expect(await listKeys()).toEqual(['ap', 'apq', 'state-env:a/b']);
  });

  test.each([
    'recurse',
    'recurse=',
    'recurse=1',
    'recurse=false',
    'keys=True',
    'recurse&wait=3.8403239250183105s',
    'recurse&wait=15000ms&index=0',
  ])('?%s lists a prefix with encoded slashes at once', async (query) => {
    await putAll('a/b/1', 'a%2Fb%2F2');
    expect((await kv.get(`a%2Fb?${query}`)).body).toHaveLength(2);
  });

  test('separator cuts each key behind the prefix and removes duplicates', async () => {
    await putAll('a/b/1', 'a/b/2', 'a/c', 'a/d--e');
    expect((await kv.get('a/?keys&separator=%2F')).body).toEqual(['a/b/', 'a/c', 'a/d--e']);
    expect((await kv.get('a?keys&separator=/')).body).toEqual(['a/']);
    expect((await kv.get('a/d?keys&separator=--')).body).toEqual(['a/d--']);
  });

  test('nothing found is 404 with an index and no body, except for ?keys at the root', async () => {
    for (const target of ['a', 'a?raw', 'a?recurse', 'a/?keys', '?recurse']) {
      const { status, body, index } = await kv.get(target);
      expect([target, status, body, index > 0]).toEqual([target, 404, '', true]);
    }
    expect(await kv.get('?keys')).toMatchObject({ status: 200, body: [] });
  });

  test('a key may contain any bytes, and a prefix may end inside a character', async () => {
    const keys = ['%00', '%0A', '%25', '%2525', 'a%5Cb', '%C3%A9', '%F0%9F%98%80', '%FF'];
    await putAll(...keys);
    for (const key of keys) expect((await kv.get(`${key}?raw`)).body).toBe(key);
    expect(await listKeys()).toEqual(['\0', '\n', '%', '%25', 'a\\b', 'é', '😀', '\ufffd']);
    expect(await listKeys('%C3')).toEqual(['é']);
    expect(await consul.client.get('/kv/é')).toBeDefined();
  });

  test.each(['.%C3%A9', '..%C3%A9', '..%00', '..%5C..', '%7Fstaging', '%C0%AF..', '%252e%252e'])(
    'the key %s, which resembles a way out of /kv, is an ordinary key',
    async (key) => {
      await putAll(key);
      expect([await countRootChildren(), (await listKeys(key)).length]).toEqual([1, 1]);
      expect((await kv.delete(`${key}?recurse`)).body).toBe(true);
      expect(await countRootChildren()).toBe(0);
    },
  );

  test('empty and dot segments are removed without a redirect', async () => {
    await putAll('/a//b', 'a/./c', 'a/x/../.lock');
    await kv.txn(set('/a//d', ''));
    expect(await listKeys()).toEqual(['a/.lock', 'a/b', 'a/c', 'a/d']);
  });
});

describe('values', () => {
  test('an empty value is null, and the key exists without a Session', async () => {
    await kv.put('a', 'old');
    const { index: CreateIndex } = await kv.get('a');
    await kv.put('a?flags=0');
    const { body, index: ModifyIndex } = await kv.get('a');
    expect(ModifyIndex).toBeGreaterThan(CreateIndex);
    expect(body).toEqual([
      { LockIndex: 0, Key: 'a', Flags: 0, Value: null, CreateIndex, ModifyIndex },
    ]);
  });

  test('the SDK and Consul clients see the same bytes', async () => {
    const bytes = Buffer.from(range(256));
    await kv.put('config/binary', bytes);
    expect(Buffer.from((await consul.client.get('/kv/config/binary'))!.data)).toEqual(bytes);
    await consul.client.create('/kv/config/url', '<html>');
    expect(await kv.get('config/url?raw')).toMatchObject({
      body: '<html>',
      headers: { 'content-type': mentioning('text/plain'), 'x-content-type-options': 'nosniff' },
    });
  });

  test('cas writes or deletes only at the given index, and 0 only creates', async () => {
    expect((await kv.put('a?cas=5', 'x')).body).toBe(false);
    expect((await kv.put('a?cas=0', 'x')).body).toBe(true);
    expect(await kv.put('a?cas=0', 'y')).toMatchObject({ status: 200, body: false });
    const { index } = await kv.get('a');
    expect((await kv.put(`a?cas=${index}`, 'y')).body).toBe(true);
    expect((await kv.put(`a?cas=${index}`, 'z')).body).toBe(false);
    for (const stale of [0, index]) expect((await kv.delete(`a?cas=${stale}`)).body).toBe(false);
    expect((await kv.delete(`a?cas=${(await kv.get('a')).index}`)).body).toBe(true);
    expect((await kv.get('a')).status).toBe(404);
    expect((await kv.delete('a?cas=7')).body).toBe(true);
  });

  test('writing the same value changes no index', async () => {
    await kv.put('a', 'x');
    const { index } = await kv.get('a');
    await kv.put('a', 'x');
    await kv.put(`a?cas=${index}`, 'x');
    expect((await kv.txn(set('a', 'x'), set('b', 'x'))).body.Results[0].KV.ModifyIndex).toBe(index);
    expect((await kv.get('a')).index).toBe(index);
  });
});

describe('concurrent clients', () => {
  test('exactly one of several concurrent cas requests succeeds', async () => {
    for (const round of range(2)) {
      const index = round === 0 ? 0 : (await kv.get('x/y')).index;
      const responses = await Promise.all(
        range(20).map((i) => kv.put(`x/y?cas=${index}`, `${round}.${i}`)),
      );
      expect(responses.map(({ body }) => body).sort()).toEqual([...Array(19).fill(false), true]);
    }
  });

  test('plain writes to one key all succeed', async () => {
    const responses = await Promise.all(range(100).map((i) => kv.put('x/y', String(i))));
    expect(new Set(responses.map(({ body }) => body))).toEqual(new Set([true]));
  });

  test('concurrent deletes leave no parent nodes behind', async () => {
    // A binary tree, so that two requests race for the last child at every level.
    const keys = range(16).map((i) => [...i.toString(2).padStart(4, '0')].join('/'));
    for (const _ of range(5)) {
      await Promise.all(keys.map((key) => kv.put(key)));
      await Promise.all(keys.map((key) => kv.delete(key)));
      expect(await countRootChildren()).toBe(0);
    }
  });

  test('a listing of many pages shows one revision while transactions change it', async () => {
    await createNodes('big', 1_000);
    await kv.txn(set('big/!', '0'), set('big/~', '0'));
    let isWriting = true;
    const writing = (async () => {
      for (let i = 1; isWriting; i++) await kv.txn(set('big/!', `${i}`), set('big/~', `${i}`));
    })();
    const seen = new Set<string>();
    try {
      while (seen.size < 20) {
        const { body, index } = await kv.get('big/?recurse');
        expect([body.length, body[0].Value, index]).toEqual([
          1_003,
          body.at(-1).Value,
          body[0].ModifyIndex,
        ]);
        seen.add(body[0].Value);
      }
    } finally {
      isWriting = false;
      await writing;
    }
  });
});

describe('transactions', () => {
  test('a transaction returns a result for each set, cas and get, and none for delete', async () => {
    await putAll('old', 't/1');
    const { status, body } = await kv.txn(
      set('a', '1'),
      { verb: 'cas', key: 'b/c', value: toBase64('2'), index: 0, Flags: 0, Session: '' },
      { Verb: 'delete', Key: 'old' },
      { Verb: 'get', Key: 'a' },
      { Verb: 'delete-tree', Key: 't' },
      { Verb: 'get-tree', Key: 'b' },
    );
    const { index } = await kv.get('a');
    const result = (Key: string, Value: string | null) => ({
      KV: { LockIndex: 0, Key, Flags: 0, Value, CreateIndex: index, ModifyIndex: index },
    });
    expect([status, body.Errors]).toEqual([200, null]);
    expect(body.Results).toEqual([
      result('a', null),
      result('b/c', null),
      result('a', toBase64('1')),
      result('b/c', toBase64('2')),
    ]);
    expect(await listKeys()).toEqual(['a', 'b/c']);
  });

  test('get-or-empty returns the key, or an entry without a value and indexes', async () => {
    await kv.put('a', '1');
    const { index } = await kv.get('a');
    const getOrEmpty = (Key: string) => ({ Verb: 'get-or-empty', Key });
    const { status, body } = await kv.txn(getOrEmpty('a'), getOrEmpty('none'));
    const result = (Key: string, Value: string | null, index: number) => ({
      KV: { LockIndex: 0, Key, Flags: 0, Value, CreateIndex: index, ModifyIndex: index },
    });
    expect(status).toBe(200);
    expect(body.Results).toEqual([result('a', toBase64('1'), index), result('none', null, 0)]);
    expect(await listKeys()).toEqual(['a']);
  });

  test('a failed transaction writes nothing and reports every failing operation', async () => {
    const { status, body } = await kv.txn(
      { Verb: 'get', Key: 'none' },
      set('a', '1'),
      { Verb: 'check-not-exists', Key: 'a' },
      { Verb: 'cas', Key: 'b', Index: 3 },
    );
    expect([status, body.Results]).toEqual([409, null]);
    expect(body.Errors).toEqual([
      { OpIndex: 0, What: mentioning('"none"') },
      { OpIndex: 2, What: mentioning('"a"') },
      { OpIndex: 3, What: mentioning('"b"', 'stale') },
    ]);
    expect(await listKeys()).toEqual([]);
  });

  test('of two transactions that each require the absence of the other key, one fails', async () => {
    for (const i of range(5)) {
      const claim = (own: string, other: string) =>
        kv.txn({ Verb: 'check-not-exists', Key: `${other}${i}` }, set(`${own}${i}`, ''));
      const responses = await Promise.all([claim('a', 'b'), claim('b', 'a')]);
      expect(responses.map(({ status }) => status).sort()).toEqual([200, 409]);
    }
  });
});

describe('nodes of other clients', () => {
  test('a transaction does not delete a node without a value that it only reads', async () => {
    await kv.put('dir/a');
    await consul.client.create('/kv/dir/marker', NULL_DATA);
    expect((await kv.txn({ Verb: 'get-tree', Key: 'dir/' }, set('b', ''))).status).toBe(200);
    expect(await consul.client.get('/kv/dir/marker')).toBeDefined();
  });

  test('a key below an ephemeral node gets 400', async () => {
    await kv.put('a');
    await using session = await consul.client.session();
    await session.create('/kv/owned', 'x', { kind: 'ephemeral' });
    expect(await kv.put('owned/a')).toMatchObject({ status: 400, body: mentioning('ephemeral') });
  });
});

describe('limits', () => {
  test('a transaction can create and delete the most keys of the greatest depth', async () => {
    const keys = range(128).map((i) => `${i}${'/x'.repeat(63)}`);
    expect((await kv.txn(...keys.map((key) => set(key, '')))).status).toBe(200);
    expect((await kv.txn(...keys.map((Key) => ({ Verb: 'delete', Key })))).status).toBe(200);
    expect(await countRootChildren()).toBe(0);
  });

  test("a larger value or transaction than Consul accepts gets 413 with Consul's text", async () => {
    expect((await kv.put('a', Buffer.alloc(BODY_BYTES_MAX))).body).toBe(true);
    for (const path of ['/v1/kv/a', '/v1/txn'])
      expect(await kv.send('PUT', path, Buffer.alloc(BODY_BYTES_MAX + 1))).toMatchObject({
        status: 413,
        body: 'Request body(524289 bytes) too large, max size: 524288 bytes',
      });
    const sets = range(129).map((i) => set(`k${i}`, ''));
    expect((await kv.txn(...sets)).status).toBe(413);
    expect((await kv.txn(...sets.slice(1))).status).toBe(200);
  });

  test('a transaction whose results exceed the read limit gets 413 and writes nothing', async () => {
    await kv.put('a', Buffer.alloc(BODY_BYTES_MAX));
    const gets = range(40).map(() => ({ Verb: 'get', Key: 'a' }));
    expect((await kv.txn(set('b', ''), ...gets)).status).toBe(413);
    expect(await listKeys()).toEqual(['a']);
  });

  test('a recursive delete removes more keys than one transaction can', async () => {
    await createNodes('many', 10_500);
    expect((await kv.txn({ Verb: 'delete-tree', Key: 'many/' })).status).toBe(413);
    expect(await listKeys()).toHaveLength(10_501);
    expect((await kv.delete('many/?recurse')).body).toBe(true);
    expect(await countRootChildren()).toBe(0);
  });

  test('a quota on a subtree rejects a write, which then creates no parents', async () => {
    await kv.put('limited/a');
    await consul.client.admin.setQuota('/kv/limited', { maxNodes: 3 });
    expect(await kv.put('limited/b/c')).toMatchObject({
      status: 403,
      body: mentioning('quota exceeded', '/kv/limited', 'rollcall tree quota'),
    });
    expect(await consul.client.get('/kv/limited/b')).toBeUndefined();
  });
});

describe('invalid input', () => {
  test.each([
    ['GET', '', 400, 'Missing key name'],
    ['PUT', '', 400, 'Missing key name'],
    ['DELETE', '', 400, 'Missing key name'],
    ['PUT', 'a?cas=1&acquire=s', 400, 'Conflicting'],
    ['DELETE', 'a?cas=1&recurse', 400, 'Conflicting'],
    ['PUT', 'a?cas=', 400, 'cas'],
    ['DELETE', 'a?cas=-1', 400, 'cas'],
    ['PUT', 'a?flags=x', 400, 'flags'],
    ['PUT', 'a?flags=18446744073709551616', 400, 'flags'],
    ['PUT', 'a?acquire=s', 500, 'invalid session'],
    ['PUT', 'a?release=', 500, 'missing session'],
    ['PUT', 'a%zz', 400, 'percent-encoding'],
    ['PUT', '..%2Fservices%2Fweb', 400, '..'],
    ['DELETE', '/?recurse', 400, 'ambiguous'],
    ['DELETE', 'a/.?recurse', 400, 'ambiguous'],
    ['GET', 'a?index=x', 400, 'index'],
    ['GET', 'a?stale&consistent', 400, 'stale'],
    ['PUT', 'x'.repeat(4_096), 400, '4096'],
    ['PUT', 'x/'.repeat(65), 400, '64'],
  ])('invalid request %#, a %s, changes nothing', async (method, target, status, mention) => {
    await kv.put('a', 'kept');
    const response = await kv.send(method, `/v1/kv/${target}`);
    expect(response).toMatchObject({ status, body: mentioning(mention) });
    expect((await kv.get('?recurse')).body).toMatchObject([{ Value: toBase64('kept') }]);
  });

  test.each([
    [{ KV: { Verb: {} } }, 400, 'Verb'],
    [{ KV: { Verb: 'constructor', Key: 'a' } }, 400, 'Verb'],
    [{ KV: { Verb: 'set', Key: {} } }, 400, 'Key'],
    [{ KV: { Verb: 'set', Key: 'a', Value: {} } }, 400, 'Value'],
    [{ KV: { Verb: 'set', Key: 'a', Value: 'not base64!!' } }, 400, 'Value'],
    [{ KV: { Verb: 'cas', Key: 'a', Index: {} } }, 400, 'Index'],
    [{ KV: { Verb: 'cas', Key: 'a', Index: -1 } }, 400, 'Index'],
    [{ KV: { Verb: 'set', Key: 'a', Flags: {} } }, 400, 'Flags'],
    [{ KV: { Verb: 'set', Key: 'a', Session: {} } }, 400, 'Session'],
    [{ KV: { Verb: 'set', Key: 'a', Namespace: 'other' } }, 400, 'namespace'],
    [{ KV: { Verb: 'delete-tree', Key: '.' } }, 400, 'ambiguous'],
    [{ KV: 'a' }, 400, 'KV'],
    [{}, 400, 'KV'],
    [7, 400, 'operation 1'],
    [{ KV: { Verb: 'set', Key: 'a', Flags: -1 } }, 400, 'Flags'],
    [{ KV: { Verb: 'set', Key: 'a', Session: 1 } }, 400, 'Session'],
    [{ Service: { Verb: 'set' } }, 501, 'Service'],
  ])('a transaction with %j gets %i and writes nothing', async (operation, status, mention) => {
    const body = JSON.stringify([{ KV: set('first', ''), Node: null }, operation]);
    const response = await kv.send('PUT', '/v1/txn', body);
    expect(response).toMatchObject({ status, body: mentioning(mention) });
    expect(await listKeys()).toEqual([]);
  });

  test.each(['', '{}', '[', '"a"'])('the transaction body %j gets 400', async (body) => {
    expect((await kv.send('PUT', '/v1/txn', body)).status).toBe(400);
  });
});
