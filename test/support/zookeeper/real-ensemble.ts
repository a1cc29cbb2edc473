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
import { until } from '../fault-injection/drill.js';
import { freePorts } from '../network/ports.js';
import type { Ensemble } from './ensemble.js';
import { sendFourLetterCommand } from './four-letter.js';
import { classPath, FAST_STARTUP_FLAGS } from './java.js';

const SERVERS = [1, 2, 3];
const START_TIMEOUT_MS = 60_000;
const FLAGS = [
  '-Xmx256m',
  ...FAST_STARTUP_FLAGS,
  '-Dreadonlymode.enabled=true',
  '-Dzookeeper.extendedTypesEnabled=true',
  '-Dznode.container.checkIntervalMs=1000',
];

export async function startZooKeeper(): Promise<Ensemble> {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-zookeeper-'));
  const allocatedPorts = await freePorts(SERVERS.length * 3);
  const ports = allocatedPorts.slice(0, SERVERS.length);
  const peers = SERVERS.map(
    (id) => `server.${id}=127.0.0.1:${allocatedPorts[id * 2 + 1]}:${allocatedPorts[id * 2 + 2]}`,
  );
  for (const id of SERVERS) writeConfig(dir, id, ports[id - 1]!, peers);
  const running = new Map<number, ChildProcess>();
  const kill = async (port: number): Promise<void> => {
    const child = running.get(port)!;
    if (child.exitCode !== null || child.signalCode !== null) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  };
  const launch = (port: number): void => {
    const config = join(dir, `${ports.indexOf(port) + 1}.cfg`);
    const main = 'org.apache.zookeeper.server.quorum.QuorumPeerMain';
    const args = [...FLAGS, '-cp', classPath(), main, config];
    running.set(port, spawn('java', args, { cwd: dir, stdio: 'ignore' }));
  };
  const waitUntilServing = (port: number): Promise<unknown> =>
    until(
      async () => (await sendFourLetterCommand(port, 'srvr')).includes('Mode: '),
      `${port} serves`,
      START_TIMEOUT_MS,
    );
  onTestFinished(async () => {
    await Promise.all(ports.map(kill));
    rmSync(dir, { recursive: true, force: true });
  });
  for (const port of ports) launch(port);
  await Promise.all(ports.map(waitUntilServing));
  const start = async (port: number): Promise<void> => {
    launch(port);
    await waitUntilServing(port);
  };
  return { ports, kill, start, cluster: undefined };
}

function writeConfig(dir: string, id: number, port: number, peers: readonly string[]): void {
  const dataDir = join(dir, String(id));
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
  writeFileSync(join(dir, `${id}.cfg`), `${lines.join('\n')}\n`);
}
