/**
 * Runs one real ZooKeeper server on a free port and removes all its files afterwards. It accepts
 * the same range of session timeouts as Rollcall and does not fsync.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  SESSION_TIMEOUT_MS_MIN,
  ZOOKEEPER_SESSION_TIMEOUT_MS_MAX,
} from '../../../src/common/model/limits.js';
import { until } from '../fault-injection/drill.js';
import { freePorts } from '../network/ports.js';
import { sendFourLetterCommand } from './four-letter.js';
import { classPath, FAST_STARTUP_FLAGS } from './java.js';

const START_TIMEOUT_MS = 60_000;
const FLAGS = [
  '-Xmx256m',
  ...FAST_STARTUP_FLAGS,
  '-Dzookeeper.extendedTypesEnabled=true',
  '-Dzookeeper.forceSync=no',
  '-Dznode.container.checkIntervalMs=500',
];

export interface StandaloneZooKeeper {
  readonly port: number;
  /** Kills the server with SIGKILL. The data that it has written is kept. */
  kill(): Promise<void>;
  /** Restarts the server after `kill`. Resolves once it is serving. */
  start(): Promise<void>;
  stop(): Promise<void>;
}

/** Starts a standalone ZooKeeper server. Resolves once it is serving. */
export async function startStandalone(): Promise<StandaloneZooKeeper> {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-zookeeper-'));
  const [port] = (await freePorts(1)) as [number];
  const config = join(dir, 'zoo.cfg');
  writeFileSync(config, buildConfig(port, dir));
  const main = 'org.apache.zookeeper.server.quorum.QuorumPeerMain';
  const java = ['java', ...FLAGS, '-cp', classPath(), main, config];
  // `setpriv` kills the server when this process exits for any reason.
  const launch = () => spawn('setpriv', ['--pdeathsig', 'KILL', ...java], { stdio: 'ignore' });
  let child = launch();
  const kill = async (): Promise<void> => {
    if (child.exitCode !== null || child.signalCode !== null) return;
    const exited = once(child, 'exit');
    child.kill('SIGKILL');
    await exited;
  };
  const stop = async (): Promise<void> => {
    await kill();
    rmSync(dir, { recursive: true, force: true });
  };
  const isServing = async (): Promise<boolean> =>
    (await sendFourLetterCommand(port, 'srvr')).includes('Mode: standalone');
  const start = async (): Promise<void> => {
    child = launch();
    await until(isServing, 'ZooKeeper serves again', START_TIMEOUT_MS);
  };
  try {
    await until(isServing, 'ZooKeeper serves', START_TIMEOUT_MS);
  } catch (error) {
    await stop();
    throw error;
  }
  return { port, kill, start, stop };
}

function buildConfig(port: number, dir: string): string {
  const lines = [
    'tickTime=500',
    `dataDir=${dir}`,
    `clientPort=${port}`,
    'clientPortAddress=127.0.0.1',
    'maxClientCnxns=0',
    'admin.enableServer=false',
    `minSessionTimeout=${SESSION_TIMEOUT_MS_MIN}`,
    `maxSessionTimeout=${ZOOKEEPER_SESSION_TIMEOUT_MS_MAX}`,
  ];
  return `${lines.join('\n')}\n`;
}
