/**
 * Tests the `rollcall tree` commands against a real cluster: byte-exact data, every node kind,
 * removal of subtrees of any size, live watches, and enforcement of quotas and ACLs.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../src/client/index.js';
import { MAIN, TestCluster } from '../../../support/cluster.js';
import { until } from '../../../support/drill.js';
import { mentioning } from '../../../support/errors.js';
import { normalizeOutput } from '../../../support/process-output.js';
import { Process, Processes, type ProcessResult } from '../../../support/processes.js';

const processes = new Processes();
let cluster: TestCluster;
let closeCluster: () => Promise<void>;

beforeAll(async () => {
  const onEnd = (close: () => Promise<void>) => (closeCluster = close);
  cluster = await TestCluster.start({ members: 1, zookeeper: true, onEnd });
  processes.endpoints = cluster.endpoints;
});

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
});

const tree = (...args: string[]): Promise<ProcessResult> => processes.run('tree', ...args);

async function lines(...args: string[]): Promise<string[]> {
  const { code, out, err } = await tree(...args);
  expect(err).toBe('');
  expect(code).toBe(0);
  return out.split('\n').slice(0, -1);
}

function temporaryFile(data: Uint8Array): string {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-tree-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const file = join(folder, 'data');
  writeFileSync(file, data);
  return file;
}

describe('tree commands: node data', () => {
  it('tree set reads binary data from a file and tree get writes it to stdout byte for byte', async () => {
    const data = Buffer.from(Array.from({ length: 1000 }, (_, i) => i % 256));
    const file = temporaryFile(data);
    await lines('set', '/binary', `@${file}`, '--create');
    const out = `${file}.out`;
    const script = `"$0" "$1" tree get /binary > ${out}`;
    const env = { ...process.env, ROLLCALL_ENDPOINTS: processes.endpoints.join(',') };
    execFileSync('/bin/sh', ['-c', script, process.execPath, MAIN], { env, stdio: 'pipe' });
    expect(readFileSync(out).equals(data)).toBe(true);
    const { out: json } = await tree('get', '/binary', '-o', 'json');
    expect(JSON.parse(json)).toMatchObject({ encoding: 'base64', data: data.toString('base64') });
  });

  it('tree set reads the value from standard input when the value is "-"', async () => {
    const env = { ...process.env, ROLLCALL_ENDPOINTS: processes.endpoints.join(',') };
    const set = new Process(['tree', 'set', '/stamp', '-', '--create'], env, { withInput: true });
    set.child.stdin!.end('now\n');
    expect((await set.ended).code).toBe(0);
    expect((await tree('get', '/stamp')).out).toBe('now\n');
  });

  it('tree set and tree rm with --version fail unless the node has that version', async () => {
    await lines('create', '/counter', '0');
    const set = await lines('set', '/counter', '1', '--version', '0');
    expect(normalizeOutput(set.join('\n'))).toMatchInlineSnapshot(
      `"/counter version 1, revision <revision>"`,
    );
    const { code, err } = await tree('set', '/counter', '2', '--version', '0');
    expect(code).toBe(1);
    expect(err).toContain('BAD_VERSION');
    expect((await tree('rm', '/counter', '--version', '0', '--dry-run')).code).toBe(1);
    await lines('rm', '/counter', '--version', '1');
  });
});

describe('tree commands: node kinds', () => {
  it('tree create makes sequential nodes with their parents, and tree ls lists them', async () => {
    await lines('create', '/jobs/open/j-', 'x', '--sequential', '--parents');
    await lines('create', '/jobs/open/j-', '--sequential', '--', '-5');
    expect((await tree('get', '/jobs/open/j-0000000001')).out).toBe('-5');
    const names = ['j-0000000000', 'j-0000000001'];
    expect(await lines('ls', '/jobs/open')).toEqual(names);
    expect(await lines('ls', '-r', '/jobs')).toEqual([
      '/jobs',
      '/jobs/open',
      ...names.map((name) => `/jobs/open/${name}`),
    ]);
    const { out, err } = await tree('ls', '/jobs/open', '--limit', '1');
    expect(out).toBe('j-0000000000\n');
    expect(normalizeOutput(err)).toMatchInlineSnapshot(
      `"only the first 1 are shown: raise --limit to see more"`,
    );
    const long = await lines('ls', '-l', '/jobs/open');
    expect(long[1]).toMatch(/^persistent +0 +1 +0 +\d+ +- +\S+ +j-0000000000$/);
  });

  it('tree create --ephemeral keeps the node while the wrapped command runs and exits with its exit code', async () => {
    const over = `${temporaryFile(Buffer.alloc(0))}-over`;
    const script = `while [ ! -e ${over} ]; do sleep 0.1; done; exit 7`;
    const holder = processes.start(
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
    await until(async () => (await tree('get', '/e')).out === 'x', 'the node exists');
    const stat = await lines('get', '/e', '--stat');
    expect(stat.find((line) => line.startsWith('owner'))).toMatch(/session 0x/);
    writeFileSync(over, '');
    expect((await holder.ended).code).toBe(7);
    expect(normalizeOutput((await tree('get', '/e')).err)).toMatchInlineSnapshot(`
      "error: no node /e
        hint: see what is there with \`rollcall tree ls /\`"
    `);
  });

  it('tree create --ephemeral without a command keeps the node until Ctrl-C', async () => {
    const holder = processes.start('tree', 'create', '/until', '--ephemeral');
    await holder.until(({ lines: shown }) => shown.find((line) => line === '/until'));
    expect((await tree('get', '/until')).code).toBe(0);
    holder.kill('SIGINT');
    expect((await holder.ended).code).toBe(0);
    expect((await tree('get', '/until')).code).toBe(1);
  });

  it.each([
    ['/at-once', ['tree', 'create', '/at-once', '--ephemeral']],
    ['/services/at-once/a', ['register', 'at-once', '--id', 'a', '--port', '80']],
  ])(
    'deletes the ephemeral node %s and exits with 0 when the CLI is signalled as it prints its first line',
    async (path, line) => {
      const first = new URL('../../../support/programs/told-at-first-line.mjs', import.meta.url);
      const env = {
        ROLLCALL_ENDPOINTS: cluster.endpoints.join(),
        NODE_OPTIONS: `--import=${first}`,
      };
      expect(await new Process(line, env).ended).toMatchObject({ code: 0 });
      await using client = connect(cluster.endpoints);
      expect(await client.get(path)).toBeUndefined();
    },
  );

  it('tree create --ephemeral stops the wrapped command and exits with 1 when the session is revoked', async () => {
    const holder = processes.start('tree', 'create', '/held', '--ephemeral', '--', 'sleep', '60');
    await until(async () => (await tree('get', '/held')).code === 0, 'the node exists');
    const { out } = await tree('get', '/held', '-o', 'json');
    const { owner } = (JSON.parse(out) as { stat: { owner: number } }).stat;
    await processes.run('sessions', 'revoke', String(owner), '--reason', 'drill');
    const { code, err } = await holder.ended;
    expect(code).toBe(1);
    // The reported cause depends on whether the CLI first sees the node's deletion or the end of
    // the session.
    expect(normalizeOutput(err, { cause: /(?<=\/held[^:\n]*: ).*/g })).toMatchInlineSnapshot(`
      "rollcall: created /held; it exists until this command exits
      error: /held is gone: <cause>"
    `);
  });

  it('tree get and tree ls suggest a similar path when the node does not exist', async () => {
    expect((await tree('get', '/stmp')).err).toEqual(mentioning('/stmp', '/stamp'));
    const { code, err } = await tree('ls', '/jops/open');
    expect(code).toBe(1);
    expect(normalizeOutput(err)).toMatchInlineSnapshot(`
      "error: no node /jops/open: / has no 'jops'; did you mean /jobs?
        hint: see what is there with \`rollcall tree ls /\`"
    `);
  });
});

describe('tree commands: value history', () => {
  it('earlier values of a node can be listed with actor and reason, diffed, restored and purged', async () => {
    const path = '/settings/limits';
    const set = (...args: string[]) => lines('set', path, ...args);
    const client = connect(cluster.endpoints);
    onTestFinished(() => client.close());
    // Overwrite the value from a different client, so that the test does not have to wait for the
    // old value to enter the value history.
    await set('{\n"rps": 1\n}', '--create', '--reason', 'first guess');
    const written = await client.set(path, '{\n"rps": 2\n}');
    const values = async () => JSON.parse((await tree('history', path, '-o', 'json')).out);
    const [now, before] = await values();
    expect(now).toMatchObject({ revision: written.revision, end: null, reason: '' });
    expect(before).toMatchObject({ reason: 'first guess', end: { deleted: false } });
    expect((await lines('history', path))[2]).toMatch(/ as ip:\S+ +first guess +{ "rps": 1 }$/);
    const difference = ['@@ -1,3 +1,3 @@', ' {', '-"rps": 1', '+"rps": 2', ' }'];
    expect((await lines('diff', path)).slice(2)).toEqual(difference);
    await lines('rm', '-r', '/settings', '--reason', 'not used');
    const revision = String(before.revision);
    await lines('restore', path, revision, '--reason', 'it was');
    expect((await client.get(path))?.data.toString()).toBe('{\n"rps": 1\n}');
    expect(
      normalizeOutput((await lines('restore', path, revision)).join('\n')),
    ).toMatchInlineSnapshot(`"/settings/limits has that value, since revision <revision>"`);
    expect((await values())[1]).toMatchObject({ end: { reason: 'not used', deleted: true } });
    expect(
      normalizeOutput((await lines('history', path, '--purge', revision))[0]),
    ).toMatchInlineSnapshot(`"/settings/limits: 1 earlier value erased, revision <revision>"`);
    expect(normalizeOutput((await lines('history', path, '--purge'))[0])).toMatchInlineSnapshot(
      `"/settings/limits: 1 earlier value erased, revision <revision>"`,
    );
    expect(await values()).toHaveLength(1);
    expect((await tree('history', path, '--purge')).code).toBe(1);
    expect(
      normalizeOutput((await tree('diff', path, '1')).err).split('\n')[0],
    ).toMatchInlineSnapshot(`"error: the value of revision <revision> is not in the history"`);
  });
});

describe('tree rm', () => {
  it('tree rm -r previews a subtree with --dry-run and otherwise deletes it at one revision', async () => {
    await lines('create', '/old/a/b', 'data', '--parents');
    expect(await lines('rm', '-r', '/old', '--dry-run')).toMatchInlineSnapshot(`
      [
        "/old would be removed: 3 nodes, 4 B",
      ]
    `);
    expect((await tree('rm', '/old')).err).toContain('-r');
    expect(normalizeOutput((await lines('rm', '-r', '/old')).join('\n'))).toMatchInlineSnapshot(
      `"/old removed, 3 nodes, revision <revision>"`,
    );
    expect((await tree('ls', '/old')).code).toBe(1);
  });

  it('tree rm -r deletes a subtree too large for one revision in parts and reports that it does so', async () => {
    await using client = connect(processes.endpoints);
    await client.create('/large');
    for (let folder = 0; folder < 11; folder++) {
      await client.transact((t) => {
        t.create(`/large/${folder}`);
        for (let i = 0; i < 1_000; i++) t.create(`/large/${folder}/${i}`);
      });
    }
    const { code, out, err } = await tree('rm', '-r', '/large');
    expect(code).toBe(0);
    expect(err.split('\n')[0]).toMatchInlineSnapshot(
      `"too large to remove atomically: removing it in batches"`,
    );
    expect(normalizeOutput(out, { n: /\b(?!11012\b)\d+\b/g })).toMatchInlineSnapshot(
      `"/large removed, 11012 nodes in <n> changes, revision <n>"`,
    );
    expect(await client.get('/large')).toBeUndefined();
  });
});

describe('tree watch', () => {
  it('tree watch prints a snapshot, then each change with its data and revision', async () => {
    await lines('create', '/watched', 'one');
    const watch = processes.start('tree', 'watch', '/watched', '--scope', 'subtree', '-o', 'json');
    const rows = () => watch.lines.map((line) => JSON.parse(line) as Record<string, unknown>);
    const seen = (type: string) => watch.until(() => rows().find((row) => row.type === type));
    expect(await seen('snapshot')).toMatchObject({ nodes: [{ path: '/watched', data: 'one' }] });
    await lines('set', '/watched', 'two');
    const changed = await seen('changed');
    expect(changed).toMatchObject({ path: '/watched', data: 'two', cause: 'client' });
    await lines('create', '/watched/child');
    expect(await seen('created')).toMatchObject({ path: '/watched/child' });
    await lines('rm', '-r', '/watched');
    await seen('deleted');
    const from = String(Number(changed.revision) - 1);
    const again = processes.start('tree', 'watch', '/watched', '--from', from);
    await again.until(({ lines: shown }) =>
      shown.find((line) => line.includes('changed  /watched')),
    );
    await again.until(({ lines: shown }) => shown.find((line) => line.includes('deleted')));
  });
});

describe('tree commands: quotas and ACLs', () => {
  it('a subtree quota can be set, is shown by tree du, rejects an oversized write, and can be removed', async () => {
    await lines('create', '/team/a', 'x'.repeat(2048), '--parents');
    const set = await lines('quota', '/team', '--nodes', '3', '--bytes', '4K');
    expect(normalizeOutput(set[0])).toMatchInlineSnapshot(
      `"/team quota set, revision <revision>: 2 of 3 nodes, 2.0 KiB of 4.0 KiB"`,
    );
    const over = await tree('set', '/team/a', 'y'.repeat(5000));
    expect(over.code).toBe(1);
    expect(over.err).toContain('QUOTA_EXCEEDED');
    const { out } = await tree('du', '/', '-o', 'json');
    const usage = JSON.parse(out) as {
      path: string;
      nodes: number;
      bytes: number;
      quota: unknown;
    }[];
    expect(usage.find(({ path }) => path === '/team')).toMatchObject({ nodes: 2, bytes: 2048 });
    expect(usage.find(({ path }) => path === '/team')!.quota).toMatchObject({ maxNodes: 3 });
    expect((await lines('du', '/team/a')).at(-1)).toMatchInlineSnapshot(
      `"within the quota of /team: 2 of 3 nodes, 2.0 KiB of 4.0 KiB"`,
    );
    await lines('quota', '/team', '--remove');
    await lines('set', '/team/a', 'y'.repeat(5000));
  });

  it('a node ACL rejects a write with DENIED until the ACL grants write permission', async () => {
    await lines('create', '/closed', 'x', '--acl', 'world:anyone:ra');
    expect(await lines('acl', '/closed')).toEqual(['world:anyone:ra']);
    expect((await tree('set', '/closed', 'y')).err).toContain('DENIED');
    const set = await lines('acl', '/closed', '--set', 'world:anyone:cdrwa', '--version', '0');
    expect(normalizeOutput(set[0])).toMatchInlineSnapshot(
      `"/closed ACL version 1, revision <revision>"`,
    );
    await lines('set', '/closed', 'y');
    expect(await lines('acl', '/stamp')).toEqual(['world:anyone:cdrwa']);
  });
});

describe('copying a subtree into itself', () => {
  it('importing a subtree into itself terminates, both from an export pipe and through the ZooKeeper adapter', async () => {
    await lines('set', '/self/a', 'x', '--create');
    // Create more nodes than fit in one listing page or in one write batch.
    await using client = connect(cluster.endpoints);
    for (const half of ['x', 'y']) {
      await client.transact((t) => {
        for (let i = 0; i < 1_000; i++) t.create(`/self/a/${half}${i}`);
      });
    }
    const command = `'${process.execPath}' '${MAIN}' --endpoints ${cluster.endpoints}`;
    const pipe = `${command} export /self | ${command} import - --to /self/copy`;
    const copied = execFileSync('sh', ['-c', pipe], {
      encoding: 'utf8',
      stdio: 'pipe',
      timeout: 40_000,
    });
    expect(normalizeOutput(copied)).toMatchInlineSnapshot(`"2002 nodes created"`);
    const self = `zk://127.0.0.1:${cluster.member('r1').zookeeperPort}/self`;
    const again = await processes.run('tree', 'import', '--from', self, '--to', '/self/again');
    expect(normalizeOutput(again.out)).toMatchInlineSnapshot(`"4004 nodes created"`);
  }, 90_000);
});
