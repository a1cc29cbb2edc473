/** The systems that can be measured, by name, each started afresh in a folder of its own. */
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { makeFolder } from '../processes.mjs';
import { etcdVersion, startEtcd } from './etcd.mjs';
import { startFloor } from './floor.mjs';
import { startRollcall } from './rollcall.mjs';
import { startZooKeeper, zooKeeperVersion } from './zookeeper.mjs';

const STARTS = {
  rollcall: startRollcall,
  etcd: startEtcd,
  zookeeper: startZooKeeper,
  'grpc-js': startFloor,
};
const VERSIONS = { etcd: etcdVersion, zookeeper: zooKeeperVersion };

/** Can be asked for with --beside. */
export const PEERS = Object.keys(VERSIONS);

/** Throws with what is missing when it cannot be run. */
export const versionOf = (peer) => VERSIONS[peer]();

/** ZooKeeper's members listen where the others reach them. */
const CAN_STAND_APART = ['rollcall', 'etcd'];
const LINKS = fileURLToPath(new URL('../generators/links.mjs', import.meta.url));
let links;

/** `apart`: what one member sends reaches another so many milliseconds later. */
export function startSystem(name, { dir, profile, marks, apart }) {
  if (apart !== undefined && !CAN_STAND_APART.includes(name))
    throw new Error(`--apart is not for ${name}`);
  return STARTS[name]({ folder: makeFolder(dir), profile, marks, reached: wayTo(apart) });
}

/** Gives the ports at which members reach each other's. */
function wayTo(delayMs) {
  if (delayMs === undefined) return async (ports) => ports;
  return async (ports) => {
    links ??= startGenerator(LINKS);
    return (await links.ask({ step: 'open', ports, delayMs })).ports;
  };
}
