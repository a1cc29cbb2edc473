/** Runs the agent for `rollcall agent`: prints one line when it is ready, and handles signals. */

import { join } from 'node:path';
import { Agent, type AgentOptions } from '../../../agent/agent.js';
import { createRepeatSignalDetector, SHUTDOWN_SIGNALS } from '../../../client/lifecycle/signals.js';
import {
  makeDirectory,
  PRIVATE_DIR_MODE,
  restrictToOwner,
} from '../../../common/lib/fs/directories.js';
import { InheritedSockets } from '../../../common/rpc/inherited-sockets.js';
import { lockDirectory } from '../../../server/storage/data-dir-lock.js';
import { EXIT, Failure } from '../../errors.js';
import { keepAliveUntilAbort, onSignals } from '../../exec/signals.js';
import type { LogLevel } from '../../member/config/settings.js';
import { createLogger } from '../../member/logger.js';
import { excludeMemoryFromCoreDumps } from '../../member/process-tuning.js';
import { printLine } from '../../output.js';
import { describeError, listenForControl } from './control-socket.js';

export async function runAgent(
  options: Omit<AgentOptions, 'logger'>,
  logLevel: LogLevel,
): Promise<void> {
  excludeMemoryFromCoreDumps();
  const { dataDir, host } = options.settings;
  const logger = createLogger({ name: host, logLevel }, 'agent');
  const lock = await openDataDir(dataDir);
  const stopSignal = createStopSignal();
  // A request that arrives during startup waits for it.
  let starting: Promise<Agent> | undefined;
  const start = async () =>
    Agent.start({ ...options, logger, inheritedSockets: InheritedSockets.take() });
  const getAgent = () => (starting ??= start());
  const control = await listenForControl(dataDir, async (action) => (await getAgent())[action]());
  onSignals(['SIGHUP'], () => {
    getAgent()
      .then((agent) => agent.reload())
      .catch((error) => logger.error({ event: 'agent.reload_failed' }, describeError(error)));
  });
  try {
    const agent = await getAgent().catch((error) => {
      throw new Failure(describeError(error));
    });
    const listeners = Object.entries(agent.addresses).map((entry) => `  ${entry.join(' ')}`);
    if (options.network !== undefined) listeners.push(`  also on ${options.network.host}`);
    printLine(`ready  agent ${host}${listeners.join('')}`);
    await keepAliveUntilAbort(stopSignal);
    logger.info({ cause: stopSignal.reason }, 'stopping');
    await agent.close();
  } finally {
    control?.close();
    await lock.release();
  }
}

/** Throws if Node.js's `--permission` would keep the agent from storing its state. */
function checkPermissions(dataDir: string): void {
  const { permission } = process;
  if (permission === undefined) return;
  const files = join(dataDir, '*');
  const missing = [
    !permission.has('fs.read', files) && `--allow-fs-read=${files}`,
    !permission.has('fs.write', files) && `--allow-fs-write=${files}`,
    // LevelDB's native module locks the directory.
    !permission.has('addon') && '--allow-addons',
  ].filter(Boolean);
  if (missing.length === 0) return;
  throw new Failure(
    `under --permission, the agent cannot store its state in ${dataDir}`,
    `start Node.js with ${missing.join(' ')}`,
  );
}

async function openDataDir(dataDir: string) {
  checkPermissions(dataDir);
  try {
    await makeDirectory(dataDir, PRIVATE_DIR_MODE);
    await restrictToOwner(dataDir);
    return await lockDirectory(dataDir);
  } catch (error) {
    throw new Failure(describeError(error), 'give each agent a writable --data-dir of its own');
  }
}

/** Aborts at the first stop signal. The second one exits immediately. */
function createStopSignal(): AbortSignal {
  const controller = new AbortController();
  const isRepeatedSignal = createRepeatSignalDetector();
  onSignals(SHUTDOWN_SIGNALS, (signal) => {
    if (isRepeatedSignal()) process.exit(EXIT.failure);
    controller.abort(signal);
  });
  return controller.signal;
}
