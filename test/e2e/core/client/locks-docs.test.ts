/**
 * Runs the example programs of `docs/guides/locks.md` as written, with a real database behind the
 * fenced-write example.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../../../src/client/index.js';
import { findBlock } from '../../../support/docs/blocks.js';
import { type DocsCluster, startDocsCluster } from '../../../support/docs/cluster.js';

const findExample = (marker: string) => findBlock('docs/guides/locks.md', marker, 'js');
const PLAIN_EXAMPLE = findExample('aborts if the lock is lost');
const FENCED_EXAMPLE = findExample('db.query(');
const SEMAPHORE_EXAMPLE = findExample('.semaphore(');
const COUNTER_EXAMPLE = findExample('/counters/');
const MANUAL_EXAMPLE = findExample('.acquire(');
const PERIODIC_EXAMPLE = findExample('.runOncePer(');
const SAVE_SQL = findBlock('docs/guides/locks.md', 'UPDATE', 'sql');

/** Python script that runs a query on SQLite, which ships with Python. */
const QUERY_SCRIPT = `
import json, re, sqlite3, sys
sql, values = re.sub(r"\\$(\\d)", r"?\\1", sys.argv[2]), json.loads(sys.argv[3])
with sqlite3.connect(sys.argv[1]) as db:
    found = db.execute(sql, values)
    print(json.dumps({"rowCount": found.rowcount, "rows": found.fetchall()}))
`;

interface QueryResult {
  readonly rowCount: number;
  readonly rows: readonly (readonly unknown[])[];
}

let dir: string;
let cluster: DocsCluster;
const db = {
  async query(sql: string, values: readonly unknown[] = []): Promise<QueryResult> {
    const args = ['-c', QUERY_SCRIPT, join(dir, 'reports.db'), sql, JSON.stringify(values)];
    return JSON.parse((await promisify(execFile)('python3', args)).stdout);
  },
};

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-locks-'));
  await db.query('CREATE TABLE reports (name TEXT, text TEXT, token BIGINT)');
  await db.query("INSERT INTO reports VALUES ('daily', '', 0)");
  cluster = await startDocsCluster();
});

afterAll(async () => {
  await cluster.close();
  rmSync(dir, { recursive: true, force: true });
});

type ReportGenerator = (signal: AbortSignal) => Promise<string>;
type Program = (
  client: Client,
  generateReport: ReportGenerator,
  database: typeof db,
  save: string,
  render: ReportGenerator,
) => Promise<void>;
const AsyncFunction = (async () => undefined).constructor as new (...texts: string[]) => Program;
const runExample = (text: string, client: Client, generateReport: ReportGenerator) =>
  new AsyncFunction('client', 'makeReport', 'db', 'SAVE', 'render', text)(
    client,
    generateReport,
    db,
    SAVE_SQL,
    generateReport,
  );

test('the lock examples in the locks guide run their work and release the lock', async () => {
  const client = await cluster.connectAs('service:web');
  const abortedFlags: boolean[] = [];
  const generateReport: ReportGenerator = async (signal) => {
    abortedFlags.push(signal.aborted);
    return '';
  };
  for (const text of [PLAIN_EXAMPLE, MANUAL_EXAMPLE, SEMAPHORE_EXAMPLE, SEMAPHORE_EXAMPLE])
    await runExample(text, client, generateReport);
  expect(abortedFlags).toEqual([false, false, false, false]);
  for (let i = 0; i < 2; i++) await runExample(PERIODIC_EXAMPLE, client, generateReport);
  expect(abortedFlags).toHaveLength(5);
  const counterRole = await cluster.createPathRole('/counters');
  await runExample(COUNTER_EXAMPLE, await cluster.connectAs(counterRole), generateReport);
  await client.close();
});

test('the fencing token stops a holder that unknowingly lost its lock from overwriting newer data', async () => {
  const a = await cluster.connectAs('service:web');
  const b = await cluster.connectAs('service:web');
  let resume!: (text: string) => void;
  const resumed = new Promise<string>((resolve) => {
    resume = resolve;
  });
  let staleWrite!: Promise<void>;
  await new Promise<void>((started) => {
    staleWrite = runExample(FENCED_EXAMPLE, a, () => {
      started();
      return resumed;
    });
  });
  const rejection = expect(staleWrite).rejects.toThrow('another process holds the lock');
  await cluster.admin.admin.revokeSession(a.describe().sessions[0]!.id);
  await runExample(FENCED_EXAMPLE, b, async () => 'new');
  resume('old');
  await rejection;
  expect((await db.query('SELECT text FROM reports')).rows).toEqual([['new']]);
  await Promise.all([a.close(), b.close()]);
});
