/**
 * The features that `features` times: for each, what a user of each system runs through each
 * interface. A function gets that interface and the catalog (see `features.mjs`), and a system
 * without the feature has none. A feature that adds something removes it again.
 */
import { strictEqual } from 'node:assert';

const INSTANCE = { address: '10.9.9.9', port: 80 };
const INSTANCE_JSON = JSON.stringify(INSTANCE);
const toBase64 = (text) => Buffer.from(text).toString('base64');
/** The range of a prefix ends at its successor, and '0' follows '/'. */
const toRange = (parent) => ({ key: toBase64(`${parent}/`), range_end: toBase64(`${parent}0`) });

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
  },
  'list instances': {
    SDK: {
      rollcall: async (client, { size }) =>
        strictEqual((await client.instances('web')).instances.length, size),
      etcd: async (client, { size }) =>
        strictEqual(
          Object.keys(await client.getAll().prefix('/services/web/').json()).length,
          size,
        ),
    },
    CLI: {
      rollcall: (run) => run('instances', 'web'),
      etcd: (run) => run('get', '--prefix', '/services/web/'),
      consul: (run) => run('catalog', 'nodes', '-service=web'),
    },
    REST: {
      rollcall: (send) => send('GET', '/services/web'),
      etcd: (send) => send('POST', '/kv/range', toRange('/services/web')),
      consul: (send) => send('GET', '/health/service/web'),
    },
  },
  'list services': {
    SDK: { rollcall: (client) => client.services() },
    CLI: { rollcall: (run) => run('services'), consul: (run) => run('catalog', 'services') },
    REST: {
      rollcall: (send) => send('GET', '/services'),
      consul: (send) => send('GET', '/catalog/services'),
    },
  },
  'list hosts': {
    SDK: { rollcall: (client) => client.admin.hosts() },
    CLI: { rollcall: (run) => run('hosts'), consul: (run) => run('catalog', 'nodes') },
    REST: {
      rollcall: (send) => send('GET', '/hosts'),
      consul: (send) => send('GET', '/catalog/nodes'),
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
  },
  'read a value': {
    SDK: {
      rollcall: (client) => client.get('/value'),
      etcd: (client) => client.get('/value').buffer(),
    },
    CLI: { rollcall: (run) => run('tree', 'get', '/value'), etcd: (run) => run('get', '/value') },
    REST: {
      rollcall: (send) => send('GET', '/nodes/value'),
      etcd: (send) => send('POST', '/kv/range', { key: toBase64('/value') }),
    },
  },
  'list values': {
    SDK: {
      rollcall: (client) => client.list('/config'),
      etcd: (client) => client.getAll().prefix('/config/').buffers(),
    },
    CLI: {
      rollcall: (run) => run('tree', 'list', '/config'),
      etcd: (run) => run('get', '--prefix', '--keys-only', '/config/'),
    },
    REST: {
      rollcall: (send) => send('GET', '/nodes/config?list=true'),
      etcd: (send) => send('POST', '/kv/range', toRange('/config')),
    },
  },
  'lock and unlock': {
    SDK: {
      rollcall: (client) => client.lock('/locks/job').run(() => {}),
      etcd: (client) => client.lock('/locks/job').do(() => {}),
    },
    CLI: {
      rollcall: (run) => run('lock', 'job', '--', 'true'),
      etcd: (run) => run('lock', 'job', 'true'),
    },
  },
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
