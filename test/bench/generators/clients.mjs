/**
 * Load generator of closed-loop writers, each with its own connection, using the Rollcall SDK or
 * etcd3.
 */
import { connect } from '../../../dist/client/index.js';
import { VALUE } from '../settings.mjs';
import { ownCpu, quantile, serveSteps } from './generator.mjs';

const OPENERS = { rollcall: openRollcall, etcd: openEtcd };

let writers;

async function open({ system, endpoints, count, id }) {
  const members = endpoints.length;
  writers = await Promise.all(
    Array.from({ length: count }, (_, i) =>
      OPENERS[system](endpoints[i % members], `/bench-clients-${id}-${i}`),
    ),
  );
}

async function openRollcall(endpoint, path) {
  const client = connect(endpoint, { learnMembers: false });
  await client.create(path, VALUE);
  return () => client.set(path, VALUE);
}

async function openEtcd(endpoint, path) {
  const { Etcd3 } = await import('etcd3');
  // Without this option, all clients in a process share one connection.
  const grpcOptions = { 'grpc.use_local_subchannel_pool': 1 };
  const client = new Etcd3({ hosts: endpoint, grpcOptions });
  const write = () => client.put(path).value(VALUE).exec();
  await write();
  return write;
}

async function run({ seconds }) {
  const latencies = [];
  let failed = 0;
  const cpu = ownCpu();
  const startMs = performance.now();
  const endMs = startMs + seconds * 1000;
  const keepWriting = async (write) => {
    for (let atMs = startMs; atMs < endMs;) {
      await write().catch(() => failed++);
      const nowMs = performance.now();
      latencies.push(nowMs - atMs);
      atMs = nowMs;
    }
  };
  await Promise.all(writers.map(keepWriting));
  const elapsedSeconds = (performance.now() - startMs) / 1000;
  latencies.sort((a, b) => a - b);
  const [p50Ms, p99Ms] = [quantile(latencies, 0.5), quantile(latencies, 0.99)];
  const perSecond = (latencies.length - failed) / elapsedSeconds;
  return { perSecond, failed, p50Ms, p99Ms, generatorCpu: cpu() };
}

serveSteps({ open, run });
