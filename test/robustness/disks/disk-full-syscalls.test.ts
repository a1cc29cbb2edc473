/** Goal: as disk-full.test.ts, where one call to the system finds no room: a leader's log, a follower's state. */
import { expect, test } from 'vitest';
import { filesOf, stateOf } from '../../support/byte-editor.js';
import {
  endOf,
  memberOf,
  proveNothingLost,
  startRig,
  untilWritten,
} from '../../support/fault-rig.js';
import { needs } from '../../support/needs.js';
import { logEvents } from '../../support/process-output.js';
import { afflicted, straceMissing, tamper } from '../../support/strace.js';

test(`C3: no room for a leader's write of the log: another leads, and the write is made once`, async (context) => {
  needs(context, straceMissing);
  const rig = await startRig();
  const { cluster, load } = rig;
  const leader = await memberOf(cluster, 'leader');
  await tamper(leader.pid!, {
    calls: 'pwrite64,pwritev',
    inject: 'error=ENOSPC',
    paths: filesOf(leader.dataDir, /^log-.*\.wal$/),
  });
  const { code, log } = await endOf(cluster, leader.name);
  expect(code).toBe(1);
  expect(log).toContain('ENOSPC');
  await untilWritten(load, 100);
  cluster.start(leader.name);
  await cluster.untilReady(leader.name);
  await proveNothingLost(rig);
});

test('C4: no room for a checkpoint: the member stops and comes back with the state before', async (context) => {
  needs(context, straceMissing);
  const launch = afflicted({ limits: { CHECKPOINT_ENTRIES: 100 } });
  const rig = await startRig({ launch });
  const { cluster, load } = rig;
  const { name, pid, dataDir } = await memberOf(cluster, 'follower');
  await untilWritten(load, 150);
  const paths = filesOf(stateOf(dataDir), /\.(log|ldb)$/);
  await tamper(pid!, { calls: 'write,fdatasync', inject: 'error=ENOSPC', paths });
  const { code, log } = await endOf(cluster, name);
  expect(code).toBe(1);
  expect(log).toMatch(/No space left/i);
  await untilWritten(load, 100);
  cluster.start(name);
  await cluster.untilReady(name);
  expect(logEvents(cluster.member(name).log)).not.toContain('quarantine.started');
  await proveNothingLost(rig);
});
