/** What the registry needs from its host. The simulator replaces it with a host in memory. */

import { readdir, readFile, stat, utimes } from 'node:fs/promises';
import { uptime } from 'node:os';
import { CHECK_TIMERS, type Check, type CheckTimers } from '../../common/health/check-loop.js';
import { isDefaultTarget, type ProbeMemory } from '../../common/health/default-probe.js';
import type { Random } from '../../common/lib/environment.js';
import {
  removeFileDurably,
  renamePath,
  writeFileAtomic,
} from '../../common/lib/fs/atomic-write.js';
import {
  makeDirectory,
  PRIVATE_DIR_MODE,
  PRIVATE_FILE_MODE,
} from '../../common/lib/fs/directories.js';
import { systemRandom } from '../../common/lib/system-random.js';
import { startRunningTimer } from '../../common/lib/time/running-time.js';
import type { Probe } from '../../common/model/health-check.js';
import type { AgentContext } from '../context.js';
import { isLocalAddress } from './own-host.js';
import type { CommandProbe } from './service-definition.js';

/** Private text files. A write or removal is atomic, and durable when it resolves. */
export interface FileSystem {
  /** Creates the directory if it is missing, and returns the names in it. */
  list(directory: string): Promise<string[]>;
  read(path: string): Promise<string>;
  write(path: string, text: string): Promise<void>;
  /** Succeeds also if the file is missing. */
  remove(path: string): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  /** Returns the modification time in Unix milliseconds. */
  readModifiedMs(path: string): Promise<number>;
  setModifiedMs(path: string, timeMs: number): Promise<void>;
}

export interface RegistryDeps {
  readonly files: FileSystem;
  readonly random: Random;
  readonly checkTimers: CheckTimers;
  /** Returns an ID that changes when the host reboots. */
  readBootId(): Promise<string>;
  /** Returns whether an address or name belongs to this host, as opposed to a NAT gateway. */
  isLocalAddress(address: string): Promise<boolean>;
  /** Only a default probe uses `memory`, which all its runs for one server share. */
  loadCheck(probe: Probe | CommandProbe, memory?: ProbeMemory): Promise<Check>;
}

/**
 * Identifies the boot on systems without a boot ID. A change of the clock can look like a reboot,
 * which only makes the checks run again.
 */
function estimateBootMinute(): string {
  return String(Math.floor((Date.now() / 1_000 - uptime()) / 60));
}

export const systemRegistryDeps: RegistryDeps = {
  files: {
    list: (directory) => makeDirectory(directory, PRIVATE_DIR_MODE).then(() => readdir(directory)),
    read: (path) => readFile(path, 'utf8'),
    write: (path, text) => writeFileAtomic(path, PRIVATE_FILE_MODE, (file) => file.writeFile(text)),
    remove: removeFileDurably,
    rename: renamePath,
    readModifiedMs: async (path) => (await stat(path)).mtimeMs,
    setModifiedMs: (path, timeMs) => utimes(path, new Date(timeMs), new Date(timeMs)),
  },
  random: systemRandom,
  checkTimers: { ...CHECK_TIMERS, after: (ms, run) => startRunningTimer(CHECK_TIMERS, ms, run) },
  readBootId: () => readFile('/proc/sys/kernel/random/boot_id', 'utf8').catch(estimateBootMinute),
  isLocalAddress,
  // An agent that has only TTL checks does not load the probes.
  async loadCheck(probe, memory = {}) {
    if ('args' in probe)
      return (await import('../../common/health/probes/command-probe.js')).createCommandProbe(
        probe.args,
      );
    const { createDefaultProbe, createProbe } = await import('../../common/health/probes/probe.js');
    const { target } = probe;
    return isDefaultTarget(target) ? createDefaultProbe(target, memory) : createProbe(target);
  },
};

export type RegistryContext = AgentContext & RegistryDeps;
