/**
 * Runs a real three-server ZooKeeper ensemble from Debian's package on free ports. It is stopped
 * when the test finishes.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { until } from '../drill.js';
import { freePorts } from '../ports.js';
import type { Ensemble } from './ensemble.js';
import { classPath, QUICK_START } from './java.js';
import { askWord } from './words.js';

const SERVERS = [1, 2, 3];
const START_MS = 60_000;
const FLAGS = [
  '-Xmx256m',
  ...QUICK_START,
  '-Dreadonlymode.enabled=true',
  '-Dzookeeper.extendedTypesEnabled=true',
  '-Dznode.container.checkIntervalMs=1000',
];

export async function startZooKeeper(): Promise<Ensemble> {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-zookeeper-'));
  const free = await freePorts(SERVERS.length * 3);
  const ports = free.slice(0, SERVERS.length);
  const peers = SERVERS.map(
    (id) => `server.${id}=127.0.0.1:${free[id * 2 + 1]}:${free[id * 2 + 2]}`,
  );
  for (const id of SERVERS) writeConfig(folder, id, ports[id - 1]!, peers);
  const running = new Map<number, ChildProcess>();
  const kill = async (port: number): Promise<void> => {
    const child = running.get(port)!;
    if (child.exitCode !== null || child.signalCode !== null) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  };
  const launch = (port: number): void => {
    const config = join(folder, `${ports.indexOf(port) + 1}.cfg`);
    const main = 'org.apache.zookeeper.server.quorum.QuorumPeerMain';
    const args = [...FLAGS, '-cp', classPath(), main, config];
    running.set(port, spawn('java', args, { cwd: folder, stdio: 'ignore' }));
  };
  const serves = (port: number): Promise<unknown> =>
    until(async () => (await askWord(port, 'srvr')).includes('Mode: '), `${port} serves`, START_MS);
  onTestFinished(async () => {
    await Promise.all(ports.map(kill));
    rmSync(folder, { recursive: true, force: true });
  });
  for (const port of ports) launch(port);
  await Promise.all(ports.map(serves));
  const start = async (port: number): Promise<void> => {
    launch(port);
    await serves(port);
  };
  return { ports, kill, start, cluster: undefined };
}

function writeConfig(folder: string, id: number, port: number, peers: readonly string[]): void {
  const dataDir = join(folder, String(id));
  mkdirSync(dataDir);
  writeFileSync(join(dataDir, 'myid'), String(id));
  const lines = [
    'tickTime=500',
    'initLimit=40',
    'syncLimit=20',
    'maxSessionTimeout=600000',
    'maxClientCnxns=0',
    'admin.enableServer=false',
    '4lw.commands.whitelist=*',
    `dataDir=${dataDir}`,
    `clientPort=${port}`,
    'clientPortAddress=127.0.0.1',
    ...peers,
  ];
  writeFileSync(join(folder, `${id}.cfg`), `${lines.join('\n')}\n`);
}
