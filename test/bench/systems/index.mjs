/** The systems that can be benchmarked, by name. Each is started fresh in its own directory. */
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { makeTempDir } from '../processes.mjs';
import { consulVersion, startConsul } from './consul.mjs';
import { etcdVersion, startEtcd } from './etcd.mjs';
import { startRollcall } from './rollcall.mjs';
import { startZooKeeper, zooKeeperVersion } from './zookeeper.mjs';

/** The name of the Rollcall build that `--baseline` selects. */
export const BASELINE = 'baseline';

const STARTERS = {
  rollcall: startRollcall,
  [BASELINE]: startRollcall,
  consul: startConsul,
  etcd: startEtcd,
  zookeeper: startZooKeeper,
};
const VERSIONS = {
  etcd: etcdVersion,
  zookeeper: zooKeeperVersion,
  consul: consulVersion,
};

/** Names of the systems that `--beside` accepts. */
export const PEERS = Object.keys(VERSIONS);

/**
 * Returns a system's installed version. Throws an error that names what is missing if it cannot be
 * run.
 */
export const versionOf = (peer) => VERSIONS[peer]();

/**
 * Systems that support `--apart`. ZooKeeper does not, because its members listen on the same ports
 * that they advertise.
 */
const SUPPORTS_LATENCY = ['rollcall', BASELINE, 'etcd'];
const DELAY_PROXY_PROGRAM = fileURLToPath(new URL('../generators/links.mjs', import.meta.url));
let delayProxies;

/** Starts a system. `apart` adds that many milliseconds of one-way latency between members. */
export function startSystem(name, options) {
  const { dir, profile, marks, apart, baseline, listeners, memberCount, preload, isSecured } =
    options;
  if (apart !== undefined && !SUPPORTS_LATENCY.includes(name))
    throw new Error(`--apart is not supported for ${name}`);
  return STARTERS[name]({
    dir: makeTempDir(dir),
    profile,
    marks,
    listeners,
    memberCount,
    memoryBytes: options.memoryBytes,
    preload,
    isSecured,
    checkout: name === BASELINE ? baseline : undefined,
    reached: createPortMapper(apart),
  });
}

/**
 * Returns a function that maps the members' peer ports to the ports to advertise: those of delay
 * proxies if `delayMs` is set.
 */
function createPortMapper(delayMs) {
  if (delayMs === undefined) return async (ports) => ports;
  return async (ports) => {
    delayProxies ??= startGenerator(DELAY_PROXY_PROGRAM);
    return (await delayProxies.request({ step: 'open', ports, delayMs })).ports;
  };
}
