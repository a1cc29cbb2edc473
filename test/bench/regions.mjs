/**
 * Runs two regions 80 ms apart, with one server each and without TLS: first Rollcall, then federated
 * Consul. Measures `?dc=west` lookups in east with the WAN up and cut, and the time from sending a
 * registration to west until a blocking query in east returns it.
 * Needs Linux, root, iproute2, iputils-ping, vde-switch and vde-wirefilter.
 * Usage: npm run build && node test/bench/regions.mjs CONSUL_BINARY [--seconds N]
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { readlinkSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { MEMBER_ENVIRONMENT } from '../../dist/cli/member/process-tuning.js';
import { root } from '../../scripts/staleness.mjs';
import { endEverything, endOnSignals, makeTempDir, start, until } from './processes.mjs';

const ROUND_TRIP_MS = 80;
const INSTANCES = 20;
const LOOKUPS_PER_SECOND = 50;
const TIMEOUT_MS = 15_000;
const START_TIMEOUT_MS = 90_000;
const P99_RATIO_MAX = 0.1;
const VISIBLE_MARGIN_MS = 100;
const ADDRESSES = { east: '10.66.0.1', west: '10.66.0.2' };
/** West's address on a second link without delay, through which this process writes. */
const WEST_DIRECT = '10.67.0.2';
const LOOKUP = '/v1/health/service/web?passing&dc=west';
const MAIN = join(root, 'dist', 'command', 'main.js');

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seconds: { type: 'string', default: '20' } },
});
const phaseMs = Number(values.seconds) * 1_000;

const getNetwork = (pid) => readlinkSync(`/proc/${pid}/ns/net`);

/** This process is in east's network namespace. Returns the arguments of `nsenter` for each region. */
async function createNetwork() {
  const [hub, west] = [0, 1].map(() => start('unshare', ['--net', 'cat']).pid);
  await until(
    () => [hub, west].every((pid) => getNetwork(pid) !== getNetwork('self')),
    'the namespaces exist',
  );
  const enter = (pid) => ['--net', `--target=${pid}`];
  const network = { east: enter(process.pid), west: enter(west) };
  runIp(enter(hub), 'link add br0 up type bridge');
  for (const [name, address] of Object.entries(ADDRESSES)) {
    runIp(
      network[name],
      'link set lo up',
      `link add wan up type veth peer name ${name} netns ${hub}`,
      `address add ${address}/24 dev wan`,
    );
    runIp(enter(hub), `link set ${name} master br0 up`);
  }
  runIp(
    network.east,
    `link add direct up type veth peer name direct netns ${west}`,
    'address add 10.67.0.1/24 dev direct',
  );
  runIp(network.west, `address add ${WEST_DIRECT}/24 dev direct`, 'link set direct up');
  const script = join(root, 'test/support/programs/delay-link.sh');
  const delay = ['sh', script, 'west', `${ROUND_TRIP_MS / 2}`, join(makeTempDir(), 'vde')];
  start('nsenter', [...enter(hub), 'unshare', '--pid', '--kill-child', ...delay]);
  await until(() => measureRoundTripMs(1) > ROUND_TRIP_MS / 2, 'wirefilter delays the packets');
  return network;
}

function runIp(enter, ...commands) {
  execFileSync('nsenter', [...enter, 'ip', '-batch', '-'], { input: commands.join('\n') });
}

/** Returns the mean, or NaN if there is no reply. */
function measureRoundTripMs(count) {
  const { stdout } = spawnSync('ping', ['-q', '-W1', '-i0.2', `-c${count}`, ADDRESSES.west]);
  return Number(/= [\d.]+\/([\d.]+)/.exec(`${stdout}`)?.[1]);
}

/** Sends all WAN packets to an unused MAC address, so that the sender gets no error. */
function cutWan({ east, west }) {
  const drop = (address) => `neighbour replace ${address} lladdr 02:00:00:00:00:01 dev wan`;
  runIp(east, drop(ADDRESSES.west));
  runIp(west, drop(ADDRESSES.east));
}

async function call(host, path, body) {
  const options = {
    host,
    port: 8500,
    path,
    method: body ? 'PUT' : 'GET',
    signal: AbortSignal.timeout(TIMEOUT_MS),
  };
  const response = await new Promise((resolve, reject) => {
    request(options, resolve).on('error', reject).end(JSON.stringify(body));
  });
  const content = await text(response);
  if (response.statusCode !== 200) throw new Error(`${path}: ${response.statusCode} ${content}`);
  return { index: response.headers['x-consul-index'], body: JSON.parse(content) };
}

const lookUp = (query = '') => call('127.0.0.1', LOOKUP + query);

function register(n, tag) {
  const Service = { ID: `web-${n}`, Service: 'web', Port: 9000 + n, Tags: [tag] };
  return call(WEST_DIRECT, '/v1/catalog/register', {
    Node: 'web-host',
    Address: ADDRESSES.west,
    Service,
  });
}

async function untilNamed(servers) {
  for (const [name, host] of [
    ['east', '127.0.0.1'],
    ['west', WEST_DIRECT],
  ]) {
    const isReady = () =>
      call(host, `/v1/catalog/services?consistent&dc=${name}`).catch(() => false);
    await until(isReady, `${name} has a leader`, START_TIMEOUT_MS).catch((error) => {
      throw new Error([error.message, ...servers.map(({ errorText }) => errorText)].join('\n'));
    });
  }
}

async function startRollcall(network) {
  const env = { ...process.env, ...MEMBER_ENVIRONMENT };
  const servers = Object.entries(ADDRESSES).map(([name, address]) => {
    const flags = `--name r1 --region ${name} --initial-members r1=${address}:8656 --listen 0.0.0.0 --insecure --consul`;
    const args = ['serve', ...flags.split(' '), '--data-dir', makeTempDir(), '--exit-with-parent'];
    return start('nsenter', [...network[name], process.execPath, MAIN, ...args], { env });
  });
  await untilNamed(servers);
  const link = `regions add west --from ${ADDRESSES.west}:8655 --services web`;
  execFileSync(process.execPath, [MAIN, ...link.split(' '), '--endpoints', '127.0.0.1:8655']);
}

function startConsul(network) {
  const servers = Object.entries(ADDRESSES).map(([name, address]) => {
    const dir = makeTempDir();
    const config = {
      datacenter: name,
      server: true,
      bootstrap_expect: 1,
      data_dir: join(dir, 'data'),
      bind_addr: address,
      client_addr: '0.0.0.0',
      retry_join_wan: Object.values(ADDRESSES).filter((other) => other !== address),
      retry_interval_wan: '1s',
      disable_update_check: true,
      performance: { raft_multiplier: 1 },
      limits: { http_max_conns_per_client: 20_000 },
    };
    const file = join(dir, 'consul.json');
    writeFileSync(file, JSON.stringify(config));
    return start('nsenter', [...network[name], positionals[0], 'agent', `-config-file=${file}`]);
  });
  return untilNamed(servers);
}

function summarize(samples, failed = 0) {
  const sorted = samples.toSorted((a, b) => a - b);
  const at = (share) => Number(sorted[Math.ceil(share * sorted.length) - 1].toFixed(2));
  return { count: sorted.length, failed, p50Ms: at(0.5), p99Ms: at(0.99) };
}

const isComplete = (query) =>
  lookUp(query).then(
    ({ body }) => body.length === INSTANCES,
    () => false,
  );

/** A lookup starts without waiting for earlier ones. A failed lookup counts with the time it took. */
async function measureLookups(durationMs, query = '') {
  const lookups = [];
  let failed = 0;
  const timeLookup = async () => {
    const startMs = performance.now();
    if (!(await isComplete(query))) failed++;
    return performance.now() - startMs;
  };
  for (const endMs = performance.now() + durationMs; performance.now() < endMs;) {
    lookups.push(timeLookup());
    await sleep(1_000 / LOOKUPS_PER_SECOND);
  }
  return summarize(await Promise.all(lookups), failed);
}

async function untilTagged(tag, index) {
  const next = await lookUp(`&index=${index}`);
  const hasTag = next.body.some(({ Service }) => Service.Tags.includes(tag));
  return hasTag ? { index: next.index, seenAtMs: performance.now() } : untilTagged(tag, next.index);
}

async function measureChanges() {
  const samples = [];
  let { index } = await lookUp();
  for (const endMs = performance.now() + phaseMs; performance.now() < endMs;) {
    const tag = `change-${samples.length}`;
    const query = untilTagged(tag, index);
    // Consul's query must first reach west. The random part avoids a fixed phase with any timer.
    await sleep(ROUND_TRIP_MS * (1 + Math.random()));
    const startMs = performance.now();
    const [result] = await Promise.all([query, register(0, tag)]);
    samples.push(result.seenAtMs - startMs);
    index = result.index;
  }
  return summarize(samples);
}

/** With `cached`, a Consul agent also responds from a local copy, once the first lookup has made it. */
async function measureBothLookups(durationMs) {
  const cached = sleep(500 / LOOKUPS_PER_SECOND).then(() => measureLookups(durationMs, '&cached'));
  return Promise.all([measureLookups(durationMs), cached]);
}

async function measure(name, startRegions) {
  try {
    const network = await createNetwork();
    await startRegions(network);
    for (let n = 0; n < INSTANCES; n++) await register(n, 'initial');
    await until(isComplete, "east lists west's instances", START_TIMEOUT_MS);
    const roundTripMs = measureRoundTripMs(10);
    await measureBothLookups(phaseMs / 4);
    const [up, cachedUp] = await measureBothLookups(phaseMs);
    const change = await measureChanges();
    cutWan(network);
    const [cut, cachedCut] = await measureBothLookups(phaseMs);
    runIp(network.east, 'link del wan', 'link del direct');
    console.log(`${name}: round trip ${roundTripMs} ms; a lookup fails after ${TIMEOUT_MS} ms`);
    console.table({
      'lookup, WAN up': up,
      'lookup, WAN cut': cut,
      '?cached, WAN up': cachedUp,
      '?cached, WAN cut': cachedCut,
      'change visible': change,
    });
    return { roundTripMs, up, cut, change };
  } finally {
    await endEverything();
  }
}

async function compare() {
  const { roundTripMs, up, cut, change } = await measure('Rollcall', startRollcall);
  const consul = await measure('Consul', startConsul);
  const goals = [
    ["p99 with the WAN up, × Consul's", up.p99Ms / consul.up.p99Ms, P99_RATIO_MAX],
    ["p99 in a cut, × Consul's with the WAN up", cut.p99Ms / consul.up.p99Ms, P99_RATIO_MAX],
    ['failed lookups', up.failed + cut.failed, 0],
    [
      'p99 until a change is visible, ms',
      change.p99Ms,
      Math.round(roundTripMs) + VISIBLE_MARGIN_MS,
    ],
  ];
  for (const [name, value, max] of goals)
    console.log(`${name}: ${Math.round(Number(value) * 1_000) / 1_000} (goal: at most ${max})`);
  return goals.every(([, value, max]) => value <= max) ? 0 : 1;
}

if (positionals.length !== 1) throw new Error('pass the path of a Consul binary');
if (!(phaseMs > 0)) throw new Error(`--seconds must be a positive number, got ${values.seconds}`);
endOnSignals();
if (process.env.ROLLCALL_BENCH_NAMESPACE === undefined) {
  const env = { ...process.env, ROLLCALL_BENCH_NAMESPACE: 'east' };
  process.exitCode =
    spawnSync('unshare', ['--net', ...process.argv], { env, stdio: 'inherit' }).status ?? 1;
} else process.exitCode = await compare();
