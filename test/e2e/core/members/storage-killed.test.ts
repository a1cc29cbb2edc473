/**
 * Tests a data directory whose process is killed: its lock is released and synced writes survive.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openStorage } from '../../../../src/server/storage/open-storage.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { temporaryDirectory } from '../../../support/runner/temporary-directory.js';
import { expectedEntries, formatEntries } from '../../../support/storage/wal-support.js';

describe('storage in a real directory', () => {
  let directory: string;
  let children: ChildProcess[];
  beforeEach(() => {
    children = [];
    directory = temporaryDirectory();
  });
  afterEach(async () => {
    for (const child of children) await kill(child);
  });

  function start(mode: 'hold' | 'write'): ChildProcess {
    const script = fileURLToPath(new URL('../../../support/programs/storage.mjs', import.meta.url));
    const child = spawn(process.execPath, [script, mode, directory], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    children.push(child);
    return child;
  }

  async function kill(child: ChildProcess): Promise<void> {
    if (child.exitCode !== null || child.signalCode !== null) return;
    const exited = once(child, 'exit');
    child.kill('SIGKILL');
    await exited;
  }

  /**
   * Returns the lines that the child prints, and kills it mid-operation as soon as `shouldKill`
   * accepts a line.
   */
  async function readLinesUntilKilled(
    child: ChildProcess,
    shouldKill: (line: string) => boolean,
  ): Promise<string[]> {
    const lines: string[] = [];
    for await (const line of createInterface({ input: child.stdout! })) {
      lines.push(line);
      if (shouldKill(line)) child.kill('SIGKILL');
    }
    return lines;
  }

  it('only one process can open a data directory, and the lock is released when that process is killed', async () => {
    const child = start('hold');
    await once(child.stdout!, 'data');
    const rejection = expect(openStorage(directory)).rejects;
    await rejection.toThrow(errorWith('EBUSY', directory, ` ${child.pid}`));
    await kill(child);
    const storage = await openStorage(directory);
    await expect(openStorage(directory)).rejects.toThrow(errorWith('EBUSY', ` ${process.pid}`));
    await storage.close();
    await (await openStorage(directory)).close();
  });

  it('all log entries and checkpoints acknowledged as durable survive kill -9', async () => {
    const lines = await readLinesUntilKilled(start('write'), (line) => line === 'log 150');
    const highestAcknowledged = (kind: string): number =>
      Math.max(
        ...lines.filter((line) => line.startsWith(kind)).map((line) => +line.split(' ')[1]!),
      );
    const storage = await openStorage(directory);
    expect(storage.identity!.boot).toBe(2);
    const { recovered, checkpoint, stateDamage } = await storage.openLog();
    await storage.close();
    expect([recovered.damage, stateDamage]).toEqual([undefined, undefined]);
    const last = recovered.base.index + recovered.runs.length;
    expect(last).toBeGreaterThanOrEqual(highestAcknowledged('log'));
    expect(recovered.hardState.term).toBe(last);
    expect(formatEntries(recovered.runs)).toEqual(expectedEntries(recovered.base.index + 1, last));
    expect(checkpoint!.snapshot.index).toBeGreaterThanOrEqual(highestAcknowledged('state'));
    expect(checkpoint!.snapshot.index).toBeGreaterThan(recovered.base.index);
  });
});
