/**
 * Tests the `rollcall tree` commands against a real cluster: byte-exact data, every node kind,
 * removal of subtrees of any size, live watches, and enforcement of quotas and ACLs.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mentioning } from '../../support/assertions/errors.js';
import { normalizeOutput } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { MAIN, ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { Process, Processes, type ProcessResult } from '../../support/system/processes.js';

const processes = new Processes();
let cluster: ProcessCluster;
let closeCluster: () => Promise<void>;

beforeAll(async () => {
  const onEnd = (close: () => Promise<void>) => (closeCluster = close);
  cluster = await ProcessCluster.start({ members: 1, zookeeper: true, onEnd });
  processes.endpoints = cluster.endpoints;
});

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
});

const runTree = (...args: string[]): Promise<ProcessResult> => processes.run('tree', ...args);

async function outputLines(...args: string[]): Promise<string[]> {
  const { code, out, err } = await runTree(...args);
  expect(err).toBe('');
  expect(code).toBe(0);
  return out.split('\n').slice(0, -1);
}

function temporaryFile(data: Uint8Array): string {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-tree-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const file = join(dir, 'data');
  writeFileSync(file, data);
  return file;
}

describe('tree commands: node data', () => {
  it('tree set reads binary data from a file and tree get writes it to stdout byte for byte', async () => {
    const data = Buffer.from(Array.from({ length: 1000 }, (_, i) => i % 256));
    const file = temporaryFile(data);
    await outputLines('set', '/binary', `@${file}`, '--create');
    const out = `${file}.out`;
    const script = `"$0" "$1" tree get /binary > ${out}`;
    const env = { ...process.env, ROLLCALL_ENDPOINTS: processes.endpoints.join(',') };
    execFileSync('/bin/sh', ['-c', script, process.execPath, MAIN], { env, stdio: 'pipe' });
    expect(readFileSync(out).equals(data)).toBe(true);
    const { out: json } = await runTree('get', '/binary', '-o', 'json');
    expect(JSON.parse(json)).toMatchObject({ encoding: 'base64', data: data.toString('base64') });
  });

  it('tree set reads the value from standard input when the value is "-"', async () => {
    const env = { ...process.env, ROLLCALL_ENDPOINTS: processes.endpoints.join(',') };
    const set = new Process(['tree', 'set', '/stamp', '-', '--create'], env, { withInput: true });
    set.child.stdin!.end('now\n');
    expect((await set.ended).code).toBe(0);
    expect((await runTree('get', '/stamp')).out).toBe('now\n');
  });

  it('tree set and tree remove with --version fail unless the node has that version', async () => {
    await outputLines('create', '/counter', '0');
    const set = await outputLines('set', '/counter', '1', '--if-version', '0');
    expect(normalizeOutput(set.join('\n'))).toMatchInlineSnapshot(
      `"/counter version 1, revision <revision>"`,
    );
    const { code, err } = await runTree('set', '/counter', '2', '--if-version', '0');
    expect(code).toBe(1);
    expect(err).toContain('BAD_VERSION');
    expect((await runTree('remove', '/counter', '--if-version', '0', '--dry-run')).code).toBe(1);
    await outputLines('remove', '/counter', '--if-version', '1');
  });
});

describe('tree commands: node kinds', () => {
  it('tree create makes sequential nodes with their parents, and tree list lists them', async () => {
    await outputLines('create', '/jobs/open/j-', 'x', '--sequential', '--parents');
    await outputLines('create', '/jobs/open/j-', '--sequential', '--', '-5');
    expect((await runTree('get', '/jobs/open/j-0000000001')).out).toBe('-5');
    const names = ['j-0000000000', 'j-0000000001'];
    expect(await outputLines('list', '/jobs/open')).toEqual(names);
    expect(await outputLines('list', '-r', '/jobs')).toEqual([
      '/jobs',
      '/jobs/open',
      ...names.map((name) => `/jobs/open/${name}`),
    ]);
    const { out, err } = await runTree('list', '/jobs/open', '--limit', '1');
    expect(out).toBe('j-0000000000\n');
    expect(normalizeOutput(err)).toMatchInlineSnapshot(
      `"only the first 1 are shown: raise --limit to see more"`,
    );
    const long = await outputLines('list', '-l', '/jobs/open');
    expect(long[1]).toMatch(/^persistent +0 +1 +0 +\d+ +- +\S+ +j-0000000000$/);
  });

  it('tree create --ephemeral keeps the node while the wrapped command runs and exits with its exit code', async () => {
    const stopFile = `${temporaryFile(Buffer.alloc(0))}-over`;
    const script = `while [ ! -e ${stopFile} ]; do sleep 0.1; done; exit 7`;
    const ownerProcess = processes.start(
      'tree',
      'create',
      '/e',
      'x',
      '--ephemeral',
      '--',
      'sh',
      '-c',
      script,
    );
    await until(async () => (await runTree('get', '/e')).out === 'x', 'the node exists');
    const stat = await outputLines('get', '/e', '--stat');
    expect(stat.find((line) => line.startsWith('owner'))).toMatch(/session 0x/);
    writeFileSync(stopFile, '');
    expect((await ownerProcess.ended).code).toBe(7);
    expect(normalizeOutput((await runTree('get', '/e')).err)).toMatchInlineSnapshot(`
      "error: node /e not found
        hint: list the existing nodes with \`rollcall tree list /\`"
    `);
  });

  it('tree create --ephemeral without a command keeps the node until Ctrl-C', async () => {
    const ownerProcess = processes.start('tree', 'create', '/until', '--ephemeral');
    await ownerProcess.until(({ lines: printed }) => printed.find((line) => line === '/until'));
    expect((await runTree('get', '/until')).code).toBe(0);
    ownerProcess.kill('SIGINT');
    expect((await ownerProcess.ended).code).toBe(0);
    expect((await runTree('get', '/until')).code).toBe(1);
  });

  it.each([
    ['/at-once', ['tree', 'create', '/at-once', '--ephemeral']],
    ['/services/at-once/a', ['register', 'at-once', '--id', 'a', '--port', '80']],
  ])(
    'deletes the ephemeral node %s and exits with 0 when the CLI is signalled as it prints its first line',
    async (path, args) => {
      const preloadScript = new URL(
        '../../support/programs/sigterm-on-first-line.mjs',
        import.meta.url,
      );
      const env = {
        ROLLCALL_ENDPOINTS: cluster.endpoints.join(),
        NODE_OPTIONS: `--import=${preloadScript}`,
      };
      expect(await new Process(args, env).ended).toMatchObject({ code: 0 });
      await using client = connect(cluster.endpoints);
      expect(await client.get(path)).toBeUndefined();
    },
  );

  it('tree create --ephemeral stops the wrapped command and exits with 1 when the session is revoked', async () => {
    const ownerProcess = processes.start(
      'tree',
      'create',
      '/held',
      '--ephemeral',
      '--',
      'sleep',
      '60',
    );
    await until(async () => (await runTree('get', '/held')).code === 0, 'the node exists');
    const { out } = await runTree('get', '/held', '-o', 'json');
    const { owner } = (JSON.parse(out) as { stat: { owner: number } }).stat;
    await processes.run('sessions', 'remove', String(owner), '--reason', 'drill');
    const { code, err } = await ownerProcess.ended;
    expect(code).toBe(1);
    // The reported cause depends on whether the CLI first sees the node's deletion or the end of
    // the session.
    expect(normalizeOutput(err, { cause: /(?<=\/held[^:\n]*: ).*/g })).toMatchInlineSnapshot(`
      "rollcall: created /held; it exists until this command exits
      error: the ephemeral node /held was lost: <cause>"
    `);
  });

  it('tree get and tree list suggest a similar path when the node does not exist', async () => {
    expect((await runTree('get', '/stmp')).err).toEqual(mentioning('/stmp', '/stamp'));
    const { code, err } = await runTree('list', '/jops/open');
    expect(code).toBe(1);
    expect(normalizeOutput(err)).toMatchInlineSnapshot(`
      "error: node /jops/open not found: / has no child 'jops'; did you mean /jobs?
        hint: list the existing nodes with \`rollcall tree list /\`"
    `);
  });
});

describe('tree commands: value history', () => {
  it('a typo that is corrected at once stays in the history', async () => {
    for (const value of ['1OO', '100']) await outputLines('set', '/typo', value, '--create');
    expect((await outputLines('history', '/typo')).join('\n')).toContain('1OO');
  });

  it('earlier values of a node can be listed with actor and reason, diffed, restored and purged', async () => {
    const path = '/settings/limits';
    const set = (...args: string[]) => outputLines('set', path, ...args);
    const client = connect(cluster.endpoints);
    onTestFinished(() => client.close());
    await set('{\n"rps": 1\n}', '--create', '--reason', 'first guess');
    const written = await client.set(path, '{\n"rps": 2\n}');
    const readHistory = async () => JSON.parse((await runTree('history', path, '-o', 'json')).out);
    const [current, previous] = await readHistory();
    expect(current).toMatchObject({ revision: written.revision, end: null, reason: '' });
    expect(previous).toMatchObject({ reason: 'first guess', end: { deleted: false } });
    expect((await outputLines('history', path))[2]).toMatch(
      / as ip:\S+ +first guess +{ "rps": 1 }$/,
    );
    const expectedDiff = ['@@ -1,3 +1,3 @@', ' {', '-"rps": 1', '+"rps": 2', ' }'];
    expect((await outputLines('diff', path)).slice(2)).toEqual(expectedDiff);
    await outputLines('remove', '-r', '/settings', '--reason', 'not used');
    const revision = String(previous.revision);
    await outputLines('restore', path, revision, '--reason', 'it was');
    expect((await client.get(path))?.data.toString()).toBe('{\n"rps": 1\n}');
    expect(
      normalizeOutput((await outputLines('restore', path, revision)).join('\n')),
    ).toMatchInlineSnapshot(`"/settings/limits already has that value, since revision <revision>"`);
    expect((await readHistory())[1]).toMatchObject({ end: { reason: 'not used', deleted: true } });
    expect(
      normalizeOutput((await outputLines('history', path, '--purge', revision))[0]),
    ).toMatchInlineSnapshot(`"/settings/limits: 1 previous value erased, revision <revision>"`);
    expect(
      normalizeOutput((await outputLines('history', path, '--purge'))[0]),
    ).toMatchInlineSnapshot(`"/settings/limits: 1 previous value erased, revision <revision>"`);
    expect(await readHistory()).toHaveLength(1);
    expect((await runTree('history', path, '--purge')).code).toBe(1);
    expect(
      normalizeOutput((await runTree('diff', path, '1')).err).split('\n')[0],
    ).toMatchInlineSnapshot(`"error: the value of revision <revision> is not in the history"`);
  });
});

describe('tree remove', () => {
  it('tree remove -r previews a subtree with --dry-run and otherwise deletes it at one revision', async () => {
    await outputLines('create', '/old/a/b', 'data', '--parents');
    expect(await outputLines('remove', '-r', '/old', '--dry-run')).toMatchInlineSnapshot(`
      [
        "/old would be removed: 3 nodes, 4 B",
      ]
    `);
    expect((await runTree('remove', '/old')).err).toContain('-r');
    expect(
      normalizeOutput((await outputLines('remove', '-r', '/old')).join('\n')),
    ).toMatchInlineSnapshot(`"/old removed, 3 nodes, revision <revision>"`);
    expect((await runTree('list', '/old')).code).toBe(1);
  });

  it('`tree remove -r` deletes a subtree in batches, and says so, when it is too large to delete atomically', async () => {
    await using client = connect(processes.endpoints);
    await client.create('/large');
    for (let group = 0; group < 11; group++) {
      await client.transact((t) => {
        t.create(`/large/${group}`);
        for (let i = 0; i < 1_000; i++) t.create(`/large/${group}/${i}`);
      });
    }
    const { code, out, err } = await runTree('remove', '-r', '/large');
    expect(code).toBe(0);
    expect(err.split('\n')[0]).toMatchInlineSnapshot(
      `"too large to remove atomically: removing it in batches"`,
    );
    expect(err).toMatch(/rollcall tree restore -r \/large \d+ --until \d+/);
    expect(normalizeOutput(out, { n: /\b(?!11012\b)\d+\b/g })).toMatchInlineSnapshot(
      `"/large removed, 11012 nodes in <n> writes, revision <n>"`,
    );
    expect(await client.get('/large')).toBeUndefined();
  });
});

describe('tree watch', () => {
  it('tree watch prints a snapshot, then each change with its data and revision', async () => {
    await outputLines('create', '/watched', 'one');
    const watch = processes.start('tree', 'watch', '/watched', '--scope', 'subtree', '-o', 'json');
    const rows = () => watch.lines.map((line) => JSON.parse(line) as Record<string, unknown>);
    const waitForEvent = (type: string) =>
      watch.until(() => rows().find((row) => row.type === type));
    expect(await waitForEvent('snapshot')).toMatchObject({
      nodes: [{ path: '/watched', data: 'one' }],
    });
    await outputLines('set', '/watched', 'two');
    const changed = await waitForEvent('changed');
    expect(changed).toMatchObject({ path: '/watched', data: 'two', cause: 'client' });
    await outputLines('create', '/watched/child');
    expect(await waitForEvent('created')).toMatchObject({ path: '/watched/child' });
    await outputLines('remove', '-r', '/watched');
    await waitForEvent('deleted');
    const from = String(Number(changed.revision) - 1);
    const resumedWatch = processes.start('tree', 'watch', '/watched', '--from', from);
    await resumedWatch.until(({ lines: printed }) =>
      printed.find((line) => line.includes('changed  /watched')),
    );
    await resumedWatch.until(({ lines: printed }) =>
      printed.find((line) => line.includes('deleted')),
    );
  });
});

describe('tree commands: quotas and ACLs', () => {
  it('a subtree quota can be set, is shown by tree du, rejects an oversized write, and can be removed', async () => {
    await outputLines('create', '/team/a', 'x'.repeat(2048), '--parents');
    const set = await outputLines('quota', 'set', '/team', '--nodes', '3', '--bytes', '4K');
    expect(normalizeOutput(set[0])).toMatchInlineSnapshot(
      `"/team quota set, revision <revision>: 2 of 3 nodes, 2.0 KiB of 4.0 KiB"`,
    );
    const overQuota = await runTree('set', '/team/a', 'y'.repeat(5000));
    expect(overQuota.code).toBe(1);
    expect(overQuota.err).toContain('QUOTA_EXCEEDED');
    const { out } = await runTree('du', '/', '-o', 'json');
    const usage = JSON.parse(out) as {
      path: string;
      nodes: number;
      bytes: number;
      quota: unknown;
    }[];
    expect(usage.find(({ path }) => path === '/team')).toMatchObject({ nodes: 2, bytes: 2048 });
    expect(usage.find(({ path }) => path === '/team')!.quota).toMatchObject({ maxNodes: 3 });
    expect((await outputLines('du', '/team/a')).at(-1)).toMatchInlineSnapshot(
      `"within the quota of /team: 2 of 3 nodes, 2.0 KiB of 4.0 KiB"`,
    );
    await outputLines('quota', 'remove', '/team');
    await outputLines('set', '/team/a', 'y'.repeat(5000));
  });

  it('a node ACL rejects a write with DENIED until the ACL grants write permission', async () => {
    await outputLines('create', '/closed', 'x', '--acl', 'world:anyone:ra');
    expect(await outputLines('acl', '/closed')).toEqual(['world:anyone:ra']);
    expect((await runTree('set', '/closed', 'y')).err).toContain('DENIED');
    const set = await outputLines(
      'acl',
      '/closed',
      '--set',
      'world:anyone:cdrwa',
      '--if-version',
      '0',
    );
    expect(normalizeOutput(set[0])).toMatchInlineSnapshot(
      `"/closed ACL version 1, revision <revision>"`,
    );
    await outputLines('set', '/closed', 'y');
    expect(await outputLines('acl', '/stamp')).toEqual(['world:anyone:cdrwa']);
  });
});

describe('copying a subtree into itself', () => {
  it('importing a subtree into itself terminates, both from an export pipe and through the ZooKeeper adapter', async () => {
    await outputLines('set', '/self/a', 'x', '--create');
    // Create more nodes than fit in one listing page or in one write batch.
    await using client = connect(cluster.endpoints);
    for (const half of ['x', 'y']) {
      await client.transact((t) => {
        for (let i = 0; i < 1_000; i++) t.create(`/self/a/${half}${i}`);
      });
    }
    const command = `'${process.execPath}' '${MAIN}' --endpoints ${cluster.endpoints}`;
    const pipe = `${command} tree export /self | ${command} tree import - --to /self/copy`;
    const copied = execFileSync('sh', ['-c', pipe], {
      encoding: 'utf8',
      stdio: 'pipe',
      timeout: 40_000,
    });
    expect(normalizeOutput(copied)).toMatchInlineSnapshot(`"2002 nodes created"`);
    const zookeeperUrl = `zk://127.0.0.1:${cluster.member('r1').zookeeperPort}/self`;
    const zookeeperImport = await processes.run(
      'tree',
      'import',
      '--from',
      zookeeperUrl,
      '--to',
      '/self/again',
    );
    expect(normalizeOutput(zookeeperImport.out)).toMatchInlineSnapshot(`"4004 nodes created"`);
  });
});
