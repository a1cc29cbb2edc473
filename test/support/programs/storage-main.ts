/**
 * Child process for storage crash tests. It writes to a data directory, or holds its lock, until it
 * is killed.
 */

import { writeSync } from 'node:fs';
import { initialEpoch } from '../../../src/common/model/cluster-epoch.js';
import { asClusterId } from '../../../src/common/model/id-types.js';
import { generateMemberId } from '../../../src/server/storage/member-identity.js';
import {
  createCryptoRandom,
  type OpenedLog,
  openStorage,
} from '../../../src/server/storage/open-storage.js';
import { createMeta, createRow } from '../contract/state-database.js';
import {
  INITIAL_MEMBERS,
  makeBatch,
  makeHardState,
  makeSnapshotMeta,
} from '../storage/wal-support.js';

const STDOUT = 1;
const printLine = (line: string): void => {
  writeSync(STDOUT, `${line}\n`);
};

async function initializeAndWrite(directory: string): Promise<void> {
  const storage = await openStorage(directory, { segmentBytes: 32 * 1024, allocateBytes: 8192 });
  await storage.writeIdentity({
    memberId: generateMemberId(createCryptoRandom()),
    clusterEpoch: initialEpoch(asClusterId('c'.repeat(32))),
    initialConfiguration: INITIAL_MEMBERS,
    boot: 1,
  });
  await writeForever(await storage.openLog());
}

async function writeForever({ log, checkpoints }: OpenedLog): Promise<void> {
  for (let i = 1; ; i++) {
    await log.append({ runs: [makeBatch(i, 1)], hardState: makeHardState(i) });
    printLine(`log ${i}`);
    if (i % 20 !== 0) continue;
    await checkpoints.save(createMeta(i), [{ puts: [createRow([1], i & 0xff)], deletes: [] }]);
    printLine(`state ${i}`);
    await log.trim(makeSnapshotMeta(i - 10));
  }
}

async function holdLock(directory: string): Promise<void> {
  const storage = await openStorage(directory);
  printLine(`held ${storage.identity?.memberId}`);
  setInterval(() => {}, 1000);
}

// Run during module evaluation (top-level await), so that the module runner can still resolve later
// dynamic imports.
const [mode, directory] = process.argv.slice(2) as [string, string];
await (mode === 'hold' ? holdLock(directory) : initializeAndWrite(directory));
