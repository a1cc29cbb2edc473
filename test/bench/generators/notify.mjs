/** The callers or the registering servers of `notify`. Without the URL of an SDK, they use etcd3. */
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../processes.mjs';
import { monotonicMs } from '../usage.mjs';
import { serveSteps } from './generator.mjs';

const lastArrivalsMs = [];
let arrivalCount = 0;
let registrars;

async function openRollcall(endpoint, sdk) {
  const client = (await import(sdk)).connect(endpoint, { learnMembers: false, timeoutMs: 30_000 });
  const forward = async (events, onChange) => {
    for await (const { type } of events) if (type === 'join' || type === 'leave') onChange();
  };
  return {
    async watch(onChange) {
      const events = client.watchInstances('web');
      await events.next();
      void forward(events, onChange);
    },
    async register(service, port) {
      const registration = await client.register(
        service,
        { address: '127.0.0.1', port },
        { signals: false },
      );
      return () => registration.close();
    },
  };
}

async function openEtcd(hosts) {
  const { Etcd3 } = await import('etcd3');
  // Without this option, all clients in a process share one connection.
  const client = new Etcd3({ hosts, grpcOptions: { 'grpc.use_local_subchannel_pool': 1 } });
  let lease;
  return {
    async watch(onChange) {
      const watcher = await client.watch().prefix('/services/web/').create();
      watcher.on('put', ({ value }) => onChange(JSON.parse(String(value)))).on('delete', onChange);
    },
    async register(service, port) {
      const key = `/services/${service}/${port}`;
      lease ??= client.lease(10);
      await lease
        .put(key)
        .value(JSON.stringify({ address: '127.0.0.1', port }))
        .exec();
      return () => client.delete().key(key).exec();
    },
  };
}

const open = (endpoint, sdk) => (sdk ? openRollcall(endpoint, sdk) : openEtcd(endpoint));

async function subscribe({ sdk, endpoints, count }) {
  for (let i = 0; i < count; i++) {
    let changeNumber = 0;
    const client = await open(endpoints[i % endpoints.length], sdk);
    await client.watch(() => {
      lastArrivalsMs[changeNumber++] = monotonicMs();
      arrivalCount++;
    });
  }
}

async function collect({ total }) {
  await until(() => arrivalCount === total, 'every caller has every change');
  return { lastArrivalsMs };
}

/** Connects one client to each member, and opens its session. */
async function openRegistrars({ sdk, endpoints }) {
  registrars = await Promise.all(endpoints.map((endpoint) => open(endpoint, sdk)));
  await Promise.all(registrars.map((client, i) => client.register('other', 1 + i)));
}

async function change({ changes, pauseMs }) {
  const startsMs = [];
  let deregister;
  for (let i = 0; i < changes; i++) {
    startsMs.push(monotonicMs());
    if (i % 2 === 0) deregister = await registrars[i % registrars.length].register('web', 1024 + i);
    else await deregister();
    await sleep(pauseMs);
  }
  return { startsMs };
}

serveSteps({ subscribe, collect, openRegistrars, change });
