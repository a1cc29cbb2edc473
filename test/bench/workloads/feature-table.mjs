/**
 * The features that `features` times: for each, what a user of each system runs through each
 * interface. A function gets that interface and the catalog (see `features.mjs`), and a system
 * without the feature has none. A feature that adds something removes it again. A read verifies
 * that it has received every entry or byte, so that no system gains by returning only a first page.
 */
import { strictEqual } from 'node:assert';
import { once } from 'node:events';
import { runConcurrently } from '../run-concurrently.mjs';

const INSTANCE = { address: '10.9.9.9', port: 80 };
const INSTANCE_JSON = JSON.stringify(INSTANCE);
const toBase64 = (text) => Buffer.from(text).toString('base64');
/** The range of a prefix ends at its successor, and '0' follows '/'. */
const toRange = (parent) => ({ key: toBase64(`${parent}/`), range_end: toBase64(`${parent}0`) });

/** Each pattern matches the names of one kind of entry in the catalog. */
const NAMES = {
  instance: /\bi-\d+/g,
  service: /\bsmall-\d+/g,
  host: /\b10\.1\.\d+\.\d+/g,
  value: /\bv-\d+/g,
  lock: /\bheld-\d+/g,
};

/** Returns a call of a command whose output must name every entry of a kind. */
const listBy =
  (kind, ...args) =>
  async (run, { size }) =>
    strictEqual(new Set((await run(...args)).match(NAMES[kind])).size, size);

/** Returns a call whose result must have the length that `getLength` derives from the catalog. */
const withLength = (getLength) => (call) => async (api, catalog) =>
  strictEqual((await call(api, catalog)).length, getLength(catalog));
const expectEntries = withLength(({ size }) => size);
const expectValue = withLength(({ value }) => value.length);

const isSmall = (name) => name.startsWith('small-');

/** Returns the entries of all pages of a list in Rollcall's REST API. */
async function readPages(send, path, field) {
  const entries = [];
  for (let query = ''; ;) {
    const page = JSON.parse(await send('GET', path + query));
    entries.push(...page[field]);
    if (!page.nextAfter) return entries;
    query = `${path.includes('?') ? '&' : '?'}after=${encodeURIComponent(page.nextAfter)}`;
  }
}

const readJson = async (send, path) => JSON.parse(await send('GET', path));
const readRange = async (send, range) => JSON.parse(await send('POST', '/kv/range', range)).kvs;

/**
 * Returns the Python and Go calls of a feature. The programs of `../sdks` implement it under this
 * name, and return how many entries or bytes they have received.
 */
function inPrograms(name, { expected = (_) => 0, systems = ['rollcall', 'etcd'] } = {}) {
  const call = async (program, catalog) => {
    const { size } = catalog;
    const { count, elapsedMs } = await program.request('run_feature', { name, size });
    strictEqual(count, expected(catalog));
    return { elapsedMs };
  };
  const bySystem = Object.fromEntries(systems.map((system) => [system, call]));
  return { Python: bySystem, Go: bySystem };
}

const ALL_ENTRIES = { expected: ({ size }) => size };
const ONLY_ROLLCALL = { systems: ['rollcall'] };

/** Joins a group alone, waits until every key runs, and leaves. */
async function shareKeys(client, { size }) {
  const keys = Array.from({ length: size }, (_, i) => `key-${i}`);
  const [started, allStarted, leave] = [new Set(), Promise.withResolvers(), new AbortController()];
  const work = ({ key, signal }) => {
    if (started.add(key).size === size) allStarted.resolve();
    return once(signal, 'abort');
  };
  const shared = client.group('/groups/job').share(keys, work, { signal: leave.signal });
  await Promise.race([allStarted.promise, shared]);
  strictEqual(started.size, size);
  leave.abort();
  await shared;
}

/** What a feature needs besides the catalog. Each gets Rollcall's client, and returns a cleanup. */
export const PREPARATIONS = {
  async 'list holders'(client, { size }) {
    const held = [];
    await runConcurrently(size, async (i) =>
      held.push(await client.lock(`/locks/held-${i}`).acquire()),
    );
    return () => runConcurrently(size, (i) => held[i].release());
  },
};

export const FEATURES = {
  'register and deregister': {
    SDK: {
      rollcall: async (client) =>
        (await client.register('web', INSTANCE, { signals: false })).close(),
      etcd: async (client) => {
        await client.put('/services/web/new').value(INSTANCE_JSON);
        await client.delete().key('/services/web/new');
      },
    },
    REST: {
      rollcall: async (send) => {
        await send('PUT', '/services/web/instances/new?ttl=15s', INSTANCE_JSON);
        await send('DELETE', '/services/web/instances/new?address=10.9.9.9&port=80');
      },
      etcd: async (send) => {
        const key = toBase64('/services/web/new');
        await send('POST', '/kv/put', { key, value: toBase64(INSTANCE_JSON) });
        await send('POST', '/kv/deleterange', { key });
      },
    },
    ...inPrograms('register'),
  },
  'report a check': inPrograms('report_check', ONLY_ROLLCALL),
  'list instances': {
    SDK: {
      rollcall: expectEntries(async (client) => (await client.instances('web')).instances),
      etcd: expectEntries(async (client) =>
        Object.values(await client.getAll().prefix('/services/web/').json()),
      ),
    },
    CLI: {
      rollcall: listBy('instance', 'instances', 'web'),
      etcd: listBy('instance', 'get', '--prefix', '/services/web/'),
      consul: listBy('instance', 'catalog', 'nodes', '-service=web'),
    },
    REST: {
      rollcall: expectEntries((send) => readPages(send, '/services/web', 'instances')),
      etcd: expectEntries((send) => readRange(send, toRange('/services/web'))),
      consul: expectEntries((send) => readJson(send, '/health/service/web')),
    },
    ...inPrograms('list_instances', ALL_ENTRIES),
  },
  'list services': {
    SDK: {
      rollcall: expectEntries(async (client) =>
        (await client.services()).filter(({ service }) => isSmall(service)),
      ),
    },
    CLI: {
      rollcall: listBy('service', 'services'),
      consul: listBy('service', 'catalog', 'services'),
    },
    REST: {
      rollcall: expectEntries(async (send) =>
        (await readPages(send, '/services', 'services')).filter(({ service }) => isSmall(service)),
      ),
      consul: expectEntries(async (send) =>
        Object.keys(await readJson(send, '/catalog/services')).filter(isSmall),
      ),
    },
  },
  'list hosts': {
    SDK: { rollcall: expectEntries((client) => client.admin.hosts()) },
    CLI: { rollcall: listBy('host', 'hosts'), consul: listBy('host', 'catalog', 'nodes') },
    REST: {
      // A host can continue on the next page.
      rollcall: expectEntries(async (send) => [
        ...new Set((await readPages(send, '/hosts', 'hosts')).map(({ name }) => name)),
      ]),
      consul: expectEntries(async (send) =>
        (await readJson(send, '/catalog/nodes')).filter(({ Node }) => Node.startsWith('i-')),
      ),
    },
  },
  'explain an instance': {
    SDK: { rollcall: (client) => client.admin.explain('web', { id: 'i-0' }) },
    CLI: { rollcall: (run) => run('why', 'web/i-0') },
    REST: { rollcall: (send) => send('GET', '/services/web/explain?id=i-0') },
  },
  'drain and undrain': {
    SDK: {
      rollcall: async ({ admin }) => {
        await admin.drain('web', 'i-0', { reason: 'benchmark' });
        await admin.undrain('web', 'i-0');
      },
    },
    CLI: {
      rollcall: async (run) => {
        await run('drain', 'web/i-0', '--reason', 'benchmark');
        await run('undrain', 'web/i-0');
      },
    },
    REST: {
      rollcall: async (send) => {
        const path = '/services/web/instances/i-0/override';
        await send('PUT', path, { action: 'drain', reason: 'benchmark' });
        await send('DELETE', path);
      },
    },
  },
  'write a value': {
    SDK: {
      rollcall: (client, { value }) => client.set('/value', value),
      etcd: (client, { value }) => client.put('/value').value(value).exec(),
    },
    CLI: {
      rollcall: (run, { value }) => run('tree', 'set', '/value', value),
      etcd: (run, { value }) => run('put', '/value', value),
    },
    REST: {
      rollcall: (send, { value }) => send('PUT', '/nodes/value', value),
      etcd: (send, { value }) =>
        send('POST', '/kv/put', { key: toBase64('/value'), value: toBase64(value) }),
    },
    ...inPrograms('write_value'),
  },
  'read a value': {
    SDK: {
      rollcall: expectValue(async (client) => (await client.get('/value')).data),
      etcd: expectValue((client) => client.get('/value').buffer()),
    },
    CLI: {
      rollcall: expectValue(async (run) => (await run('tree', 'get', '/value')).trimEnd()),
      etcd: expectValue(async (run) =>
        (await run('get', '--print-value-only', '/value')).trimEnd(),
      ),
    },
    REST: {
      rollcall: expectValue((send) => send('GET', '/nodes/value')),
      etcd: expectValue(async (send) => {
        const [{ value }] = await readRange(send, { key: toBase64('/value') });
        return Buffer.from(value, 'base64');
      }),
    },
    ...inPrograms('read_value', { expected: ({ value }) => value.length }),
  },
  'list values': {
    SDK: {
      rollcall: expectEntries(
        async (client) => (await client.list('/config', { withData: true })).nodes,
      ),
      etcd: expectEntries(async (client) =>
        Object.values(await client.getAll().prefix('/config/').buffers()),
      ),
    },
    CLI: {
      rollcall: listBy('value', 'tree', 'list', '/config'),
      etcd: listBy('value', 'get', '--prefix', '--keys-only', '/config/'),
    },
    REST: {
      rollcall: expectEntries((send) =>
        readPages(send, '/nodes/config?list=true&withData=true', 'nodes'),
      ),
      etcd: expectEntries((send) => readRange(send, toRange('/config'))),
    },
    ...inPrograms('list_values', ALL_ENTRIES),
  },
  'start watching values': inPrograms('watch_values', ALL_ENTRIES),
  'create and delete a value': inPrograms('create_value'),
  'create and delete an ephemeral value': inPrograms('create_ephemeral'),
  'lock and unlock': {
    SDK: {
      rollcall: (client) => client.lock('/locks/job').run(() => {}),
      etcd: (client) => client.lock('/locks/job').do(() => {}),
    },
    CLI: {
      rollcall: (run) => run('lock', 'job', '--', 'true'),
      etcd: (run) => run('lock', 'job', 'true'),
    },
    ...inPrograms('lock'),
  },
  'take and return a permit': inPrograms('acquire_permit', ONLY_ROLLCALL),
  'campaign, read the leader and resign': inPrograms('campaign', ONLY_ROLLCALL),
  'join a group, run all keys and leave': {
    SDK: { rollcall: shareKeys },
    ...inPrograms('share_keys', { ...ALL_ENTRIES, ...ONLY_ROLLCALL }),
  },
  'list holders': { CLI: { rollcall: listBy('lock', 'holders') } },
  'list members': {
    SDK: {
      rollcall: (client) => client.members(),
      etcd: (client) => client.cluster.memberList({}),
    },
    CLI: {
      rollcall: (run) => run('members'),
      etcd: (run) => run('member', 'list'),
      consul: (run) => run('members'),
    },
    REST: {
      rollcall: (send) => send('GET', '/members'),
      etcd: (send) => send('POST', '/cluster/member/list', {}),
    },
  },
  'show the status': {
    CLI: {
      rollcall: (run) => run('status'),
      etcd: (run) => run('endpoint', 'status', '--cluster'),
    },
  },
  'print the version': {
    CLI: {
      rollcall: (run) => run('--version'),
      etcd: (run) => run('version'),
    },
  },
  'save a backup': {
    CLI: {
      rollcall: (run, { createPath }) => run('backup', 'save', createPath()),
      etcd: (run, { createPath }) => run('snapshot', 'save', createPath()),
    },
  },
  'export resources': { CLI: { rollcall: (run, { createPath }) => run('export', createPath()) } },
  'apply changed resources': {
    CLI: { rollcall: (run, { writeResources }) => run('apply', '-f', writeResources()) },
  },
};
