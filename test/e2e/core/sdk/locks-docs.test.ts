/**
 * Runs the example programs of `docs/guides/locks.md` as written, with a real database behind the
 * fenced-write example.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../../../src/client/index.js';
import { startTestCluster, type TestCluster } from '../../../../src/testing/index.js';

const TEXT = readFileSync(new URL('../../../../docs/guides/locks.md', import.meta.url), 'utf8');
const BLOCKS = [...TEXT.matchAll(/^```(js|sql)\n([\s\S]*?)^```$/gm)];
const [PLAIN, FENCED, FEW, , COUNTER, BY_HAND] = BLOCKS.filter(([, kind]) => kind === 'js').map(
  ([, , s]) => s!,
);
const SAVE = BLOCKS.find(([, kind]) => kind === 'sql')![2]!;

/** Python script that runs a query on SQLite, which ships with Python. */
const QUERY = `
import json, re, sqlite3, sys
sql, values = re.sub(r"\\$(\\d)", r"?\\1", sys.argv[2]), json.loads(sys.argv[3])
with sqlite3.connect(sys.argv[1]) as db:
    found = db.execute(sql, values)
    print(json.dumps({"rowCount": found.rowcount, "rows": found.fetchall()}))
`;

interface Answer {
  readonly rowCount: number;
  readonly rows: readonly (readonly unknown[])[];
}

let folder: string;
let cluster: TestCluster;
const db = {
  async query(sql: string, values: readonly unknown[] = []): Promise<Answer> {
    const args = ['-c', QUERY, join(folder, 'reports.db'), sql, JSON.stringify(values)];
    return JSON.parse((await promisify(execFile)('python3', args)).stdout);
  },
};

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'rollcall-locks-'));
  await db.query('CREATE TABLE reports (name TEXT, text TEXT, token BIGINT)');
  await db.query("INSERT INTO reports VALUES ('daily', '', 0)");
  cluster = await startTestCluster({ members: 1 });
});

afterAll(async () => {
  await cluster.close();
  rmSync(folder, { recursive: true, force: true });
});

type Make = (signal: AbortSignal) => Promise<string>;
type Program = (
  client: Client,
  make: Make,
  database: typeof db,
  save: string,
  render: Make,
) => Promise<void>;
const AsyncFunction = (async () => undefined).constructor as new (...texts: string[]) => Program;
const run = (text: string, client: Client, make: Make) =>
  new AsyncFunction('client', 'makeReport', 'db', 'SAVE', 'render', text)(
    client,
    make,
    db,
    SAVE,
    make,
  );

test('the lock examples in the locks guide run their work and release the lock', async () => {
  const client = cluster.connect();
  const seen: boolean[] = [];
  const make: Make = async (signal) => {
    seen.push(signal.aborted);
    return '';
  };
  for (const text of [PLAIN!, BY_HAND!, FEW!, FEW!]) await run(text, client, make);
  expect(seen).toEqual([false, false, false, false]);
  await run(COUNTER!, client, make);
  await client.close();
});

test('the fencing token stops a holder that unknowingly lost its lock from overwriting newer data', async () => {
  const [a, b] = [cluster.connect(), cluster.connect()];
  let wake!: (text: string) => void;
  const woken = new Promise<string>((resolve) => {
    wake = resolve;
  });
  let late!: Promise<void>;
  await new Promise<void>((started) => {
    late = run(FENCED!, a, () => {
      started();
      return woken;
    });
  });
  const refused = expect(late).rejects.toThrow('another process holds the lock');
  await b.admin.revokeSession(a.describe().sessions[0]!.id);
  await run(FENCED!, b, async () => 'new');
  wake('old');
  await refused;
  expect((await db.query('SELECT text FROM reports')).rows).toEqual([['new']]);
  await Promise.all([a.close(), b.close()]);
});
