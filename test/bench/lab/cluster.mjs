/** A real three-member cluster, one process per member. All members can be killed and restarted. */
import { join } from 'node:path';
import { root } from '../../../scripts/staleness.mjs';
import { end, makeTempDir, removeTempDir, start, until } from '../processes.mjs';
import { freePorts } from './ports.mjs';

const MAIN = join(root, 'dist', 'command', 'main.js');
const NAMES = ['r1', 'r2', 'r3'];

export class Cluster {
  #members;
  #dir;

  constructor(members, dir) {
    this.#members = members;
    this.#dir = dir;
  }

  static async start() {
    const dir = makeTempDir();
    const cluster = new Cluster(await planMembers(dir), dir);
    await cluster.startAll();
    return cluster;
  }

  get endpoints() {
    return this.#members.map(({ address }) => address);
  }

  /** Starts the stopped members, and resolves when all of them are serving and have a leader. */
  async startAll() {
    for (const member of this.#members) {
      if (member.child === undefined) member.child = startMember(member);
    }
    await Promise.all(this.#members.map(untilReady));
  }

  async killAll() {
    await Promise.all(this.#members.map(({ child }) => end(child)));
    for (const member of this.#members) member.child = undefined;
  }

  async close() {
    for (const { child } of this.#members) if (child !== undefined) await end(child);
    removeTempDir(this.#dir);
  }
}

async function planMembers(dir) {
  const ports = await freePorts(NAMES.length * 3);
  const initialMembers = NAMES.map((name, i) => `${name}=127.0.0.1:${ports[i * 3 + 1]}`).join();
  return NAMES.map((name, i) => {
    const [client, peer, http] = ports.slice(i * 3, i * 3 + 3);
    const flags = {
      '--name': name,
      '--data-dir': join(dir, name),
      '--initial-members': initialMembers,
      '--client-port': client,
      '--peer-port': peer,
      '--http-port': http,
      '--log-level': 'warn',
    };
    const args = Object.entries(flags).flat().map(String);
    return { name, args, address: `127.0.0.1:${client}`, http, child: undefined };
  });
}

function startMember({ args }) {
  return start(process.execPath, [MAIN, 'serve', ...args, '--exit-with-parent']);
}

function untilReady({ name, http, child }) {
  return until(async () => {
    if (child.exitCode !== null) throw new Error(`${name} exited: ${child.errorText}`);
    const response = await fetch(`http://127.0.0.1:${http}/readyz`).catch(() => undefined);
    await response?.text();
    return response?.ok;
  }, `${name} is ready`);
}
