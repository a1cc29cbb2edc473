/** The callers or the registering servers of `notify`. Without the URL of an SDK, they use etcd3. */
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../processes.mjs';
import { monotonicMs } from '../usage.mjs';
import { serveSteps } from './generator.mjs';

const lastArrivalsMs = [];
const callers = [];
let arrivalCount = 0;
let registrars;

async function openRollcall(endpoint, { sdk, credentials }) {
  const options = { ...credentials, learnMembers: false, timeoutMs: 30_000 };
  const client = (await import(sdk)).connect(endpoint, options);
  const forward = async (events, onChange) => {
    for await (const { type } of events) if (type === 'join' || type === 'leave') onChange();
  };
  return {
    close: () => client.close(),
    async watchInstances(onChange) {
      const events = client.watchInstances('web');
      await events.next();
      void forward(events, onChange);
    },
    /** One instance stays, because a view confirms an empty list with a further read. */
    async discover(onChange) {
      const view = client.discover('web');
      await view.ready();
      let { length } = view.instances;
      view.subscribe(({ instances }) => {
        if (instances.length !== length) onChange();
        ({ length } = instances);
      });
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

async function openEtcd(endpoint, { credentials }) {
  const { Etcd3 } = await import('etcd3');
  // Without this option, all clients in a process share one connection.
  const grpcOptions = { 'grpc.use_local_subchannel_pool': 1 };
  const client = new Etcd3(
    credentials === undefined
      ? { hosts: endpoint, grpcOptions }
      : {
          hosts: `https://${endpoint}`,
          credentials: { rootCertificate: Buffer.from(credentials.tls.ca) },
          grpcOptions: { ...grpcOptions, 'grpc.ssl_target_name_override': 'localhost' },
        },
  );
  let lease;
  let watcher;
  return {
    async close() {
      await watcher?.cancel();
      client.close();
    },
    async watchInstances(onChange) {
      watcher = await client.watch().prefix('/services/web/').create();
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

const open = (endpoint, target) => (target.sdk ? openRollcall : openEtcd)(endpoint, target);

async function subscribe({ endpoints, count, api, ...target }) {
  if (api === 'discover') await (await open(endpoints[0], target)).register('web', 1);
  for (let i = 0; i < count; i++) {
    let changeNumber = 0;
    const client = await open(endpoints[i % endpoints.length], target);
    callers.push(client);
    await client[api](() => {
      lastArrivalsMs[changeNumber++] = monotonicMs();
      arrivalCount++;
    });
  }
}

async function collect({ total }) {
  await until(() => arrivalCount === total, 'every caller has every change');
  return { lastArrivalsMs };
}

async function closeCallers() {
  await Promise.all(callers.splice(0).map((client) => client.close()));
  lastArrivalsMs.length = 0;
  arrivalCount = 0;
}

/** Connects one client to each member, and opens its session. */
async function openRegistrars({ endpoints, ...target }) {
  registrars = await Promise.all(endpoints.map((endpoint) => open(endpoint, target)));
  await Promise.all(registrars.map((client, i) => client.register('other', 1 + i)));
}

async function change({ changes, pauseMs }) {
  const startsMs = [];
  let deregister;
  for (let i = 0; i < changes; i++) {
    startsMs.push(monotonicMs());
    if (i % 2 === 0) deregister = await registrars[i % registrars.length].register('web', 1024 + i);
    else await deregister();
    if (pauseMs > 0) await sleep(pauseMs);
  }
  return { startsMs };
}

serveSteps({ subscribe, collect, closeCallers, openRegistrars, change });
