/**
 * Tests members that find each other by host name when the names stop resolving, or resolve to
 * other addresses, while the members run.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished, test } from 'vitest';
import { until } from '../../support/fault-injection/drill.js';
import {
  healAndVerify,
  startFaultCluster,
  startRun,
} from '../../support/fault-injection/scenario.js';

const HOOK = fileURLToPath(new URL('../../support/programs/names-hook.mjs', import.meta.url));
const hostOf = (member: string): string => `${member}.test`;

/**
 * Sets up a fake DNS for member processes. Returns the environment that enables it and a function
 * that replaces its records.
 */
function startFakeDns() {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-names-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const file = join(dir, 'names.json');
  const setRecords = (records: Readonly<Record<string, string>>) =>
    writeFileSync(file, JSON.stringify(records));
  return { setRecords, env: { ROLLCALL_TEST_NAMES: file, NODE_OPTIONS: `--import=${HOOK}` } };
}

test('B12 peer links recover after host names fail to resolve and then resolve to a new address', async () => {
  const dns = startFakeDns();
  const initialRecords = { 'r1.test': '127.0.0.1', 'r2.test': '127.0.0.1', 'r3.test': '127.0.0.1' };
  dns.setRecords(initialRecords);
  const fixture = await startFaultCluster({ getPeerHost: hostOf, launch: { env: dns.env } });
  const run = await startRun(fixture);

  dns.setRecords({});
  fixture.logAction('names', 'none');
  for (const a of fixture.names) for (const b of fixture.names) fixture.links.cut(a, b);
  await run.untilOperations(100);
  await fixture.untilReady();

  dns.setRecords({ ...initialRecords, 'r2.test': '127.0.0.2' });
  await fixture.move('r2', '127.0.0.2');
  const isLinked = async () => (await fixture.metric('r1', 'peer_connected{member="r2"}')) === 1;
  await until(isLinked, 'r1 is linked to r2 where it is now');
  await fixture.untilReady();
  await healAndVerify(fixture, run);
}, 120_000);
