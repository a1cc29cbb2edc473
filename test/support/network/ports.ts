/**
 * Allocates free ports for test members. The ports are below the ephemeral range, so a member that
 * is down for a while still finds them free when it restarts.
 *
 * A port looks free until its member listens on it, so each test process allocates from its own
 * block. It reserves the block by listening on the block's first port, which also isolates
 * concurrent test runs and needs no cleanup.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { BASE_PORT, checkPortsFree } from '../../../src/cli/local-cluster.js';
import { LISTENERS } from '../../../src/protocols/listener-definitions.js';

const BLOCKS = 20;
const XDS_PORT = LISTENERS.find(({ name }) => name === 'xds')!.port;
/** The ports below it are left to an agent or a local cluster with the default xDS port. */
const FIRST_PORT = XDS_PORT + 10;
const PORTS_PER_BLOCK = 600;
/** Base ports of local clusters. Their Consul, DNS and Eureka ports are nearby, ZooKeeper's below. */
const FIRST_BASE = 12_000;
const BASES_PER_BLOCK = 10;
/**
 * The distance between two bases. It covers three members, and the compatibility listeners of other
 * clusters fall into the gaps, since their offsets differ from those of a member's own ports.
 */
const BASE_STEP = 30;

let reservedBlock: Promise<number> | undefined;
/** Both counters only increase, so that a port is reused as late as possible. */
let portsDrawn = Math.floor(Math.random() * PORTS_PER_BLOCK);
let basesDrawn = Math.floor(Math.random() * BASES_PER_BLOCK);

async function tryListen(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1');
  return once(server, 'listening').then(
    () => server,
    () => undefined,
  );
}

async function reserveBlock(): Promise<number> {
  // A random start makes it unlikely to get the block of a process that has just exited.
  const start = Math.floor(Math.random() * BLOCKS);
  for (let i = 0; i < BLOCKS; i++) {
    const block = (start + i) % BLOCKS;
    const lock = await tryListen(FIRST_PORT + block * PORTS_PER_BLOCK);
    if (lock?.unref() !== undefined) return block;
  }
  throw new Error(`all ${BLOCKS} blocks of test ports are reserved: run fewer tests at once`);
}

function getOwnBlock(): Promise<number> {
  reservedBlock ??= reserveBlock();
  return reservedBlock;
}

/** Returns a base port at which all ports of a three-member local cluster are free. */
export async function freeBasePort(): Promise<number> {
  const block = await getOwnBlock();
  for (;;) {
    const slot = block * BASES_PER_BLOCK + (basesDrawn++ % BASES_PER_BLOCK);
    const base = FIRST_BASE + slot * BASE_STEP;
    const isFree = await checkPortsFree(3, base).then(
      () => true,
      () => false,
    );
    if (isFree) return base;
  }
}

/** The xDS ports of local clusters fall into the blocks, so they are never drawn. */
function isLocalClusterXdsPort(port: number): boolean {
  const offset = port - (XDS_PORT + FIRST_BASE - BASE_PORT);
  return offset >= 0 && offset % BASE_STEP < 3;
}

/** Returns `count` distinct ports that are currently free. */
export async function freePorts(count: number): Promise<number[]> {
  const first = FIRST_PORT + (await getOwnBlock()) * PORTS_PER_BLOCK;
  const servers: Server[] = [];
  while (servers.length < count) {
    const port = first + (portsDrawn++ % PORTS_PER_BLOCK);
    const server = isLocalClusterXdsPort(port) ? undefined : await tryListen(port);
    if (server !== undefined) servers.push(server);
  }
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}
