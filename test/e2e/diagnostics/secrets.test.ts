/**
 * G10: tests that no secret leaks. Members, CLI commands, the SDK and the protocol adapters are
 * exercised with known secrets, both valid and invalid, at the most verbose log level. All output
 * is then searched for the secrets in plain text, base64 and hex.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { inspect } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { TestCluster } from '../../support/cluster.js';
import { AUDIENCE, TestIssuer } from '../../support/issuer.js';
import { Processes } from '../../support/processes.js';
import { auth, create, ZooKeeperWireClient } from '../../support/protocols/zookeeper/talk.js';
import { findLeaks } from '../../support/search.js';

const JOIN_SECRET = 'join-secret-6f1c29d47be0a853';
const PASSWORD = 'swordfish-5d20c1f7';
const OWNER_FILE = 'owner.token';

const processes = new Processes();
/** The secrets to search for, keyed by description. */
const secrets = new Map<string, string | Uint8Array>();
/** All captured output, keyed by where it was written. */
const written = new Map<string, string | Uint8Array>();
let folder: string;
let cluster: TestCluster;
let issuer: TestIssuer;
let closeCluster: () => Promise<void>;

const at = (...names: string[]) => join(folder, ...names);
/**
 * Returns most of a token's secret part rather than all of it, because a leak that lacks one
 * character is still a leak.
 */
const secretOf = (token: string) => token.trim().split('.').at(-1)!.slice(0, 36);

/** Runs a CLI command and records its output for the search. */
async function run(...args: string[]): Promise<string> {
  const { out, err } = await processes.run(...args);
  written.set(`rollcall ${args.slice(0, 3).join(' ')} (${written.size})`, out + err);
  return out;
}

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'rollcall-secrets-'));
  issuer = await TestIssuer.start();
  writeFileSync(at('join'), JOIN_SECRET);
  await run('cert', 'init', '--dir', at('certs'));
  for (const name of ['r1', 'r2']) await run('cert', 'member', name, '--dir', at('certs'));
  await run('cert', 'client', 'ann', '--dir', at('certs'));
  for (const name of ['ca', 'r1', 'r2', 'ann']) {
    const line = readFileSync(at('certs', `${name}.key`), 'utf8').split('\n')[1]!;
    secrets.set(`key of ${name}`, line);
    secrets.set(`bytes of the key of ${name}`, Buffer.from(line, 'base64'));
  }
  secrets.set('join secret', JOIN_SECRET);
  secrets.set('password of a ZooKeeper client', PASSWORD);
  const tls = ['--tls-dir', at('certs'), '--tls', 'accept', '--join-secret-file', at('join')];
  cluster = await TestCluster.start({
    members: 2,
    zookeeper: true,
    logLevel: 'trace',
    flags: [...tls, '--backup-dir', at('backups')],
    launch: { prefix: ['sh', '-c', 'exec "$@" 2>>"$0"', at('log')] },
    onEnd: (close) => (closeCluster = close),
  });
  processes.endpoints = cluster.endpoints;
  process.env.ROLLCALL_CA = at('certs', 'ca.crt');
}, 90_000);

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
  await issuer.stop();
  rmSync(folder, { recursive: true });
});

/** Runs `action` with `token` set in `ROLLCALL_TOKEN`. */
async function as(token: string, act: () => Promise<unknown>): Promise<void> {
  process.env.ROLLCALL_TOKEN = token;
  await act();
  delete process.env.ROLLCALL_TOKEN;
}

async function tokenFor(name: string, role: string): Promise<string> {
  const { out } = await processes.run('access', 'token', 'create', name, '--role', role);
  secrets.set(`token ${name}`, secretOf(out));
  return out.trim();
}

async function operate(): Promise<string> {
  const owner = readFileSync(join(cluster.member('r1').dataDir, OWNER_FILE), 'utf8');
  secrets.set('token of a data directory', secretOf(owner));
  const admin = await tokenFor('root', 'admin');
  await run('access', 'issuer', 'corp', issuer.url, '--audience', AUDIENCE);
  await run('access', 'grant', 'jwt:corp:*', 'operator');
  await as(admin, async () => {
    await run('access', 'mode', 'enforce');
    await run('access', 'list', '-o', 'json');
    await run('tree', 'create', '/config', 'x');
    await run('backup', 'save', at('roll.backup'));
    await run('events', 'audit', '-o', 'json');
    await run('context', 'list');
  });
  await as(owner.trim(), () => run('--endpoints', cluster.endpoints[0]!, 'status', '-o', 'json'));
  return admin;
}

async function fail(admin: string): Promise<void> {
  const jwt = await issuer.sign({});
  secrets.set('a JWT', secretOf(jwt));
  await as(jwt, () => run('status'));
  const forged = await issuer.sign({ aud: 'somebody else' });
  secrets.set('a JWT check another identity', secretOf(forged));
  await as(forged, () => run('status'));
  // A mistyped token is still secret, because all but one character of it is correct.
  const slips = [`${admin}x`, admin.slice(0, -1), admin.replace('root', 'toor'), `${admin} `];
  for (const slip of slips) await as(slip, () => run('status'));
  const source = `zk://ann:${PASSWORD}@127.0.0.1:${cluster.member('r1').zookeeperPort}/absent`;
  await as(admin, () => run('tree', 'import', '--from', source));
  await run('tree', 'import', '--from', source.replace(/:\d+\/absent/, ':1/'));
  await run('tree', 'import', '--from', source.replace('/absent', '//'));
}

async function useSdk(admin: string): Promise<void> {
  const note = (...said: unknown[]) =>
    void written.set(`log of the SDK (${written.size})`, inspect(said, { depth: 20 }));
  const logger = { debug: note, info: note, warn: note, error: note };
  const tls = {
    ca: at('certs', 'ca.crt'),
    certificate: at('certs', 'ann.crt'),
    key: at('certs', 'ann.key'),
  };
  for (const token of [admin, `${admin.slice(0, -4)}AAAA`]) {
    const client = connect(cluster.endpoints, { tls, token, logger, failFast: true });
    const found = await client.session().catch((error: unknown) => error);
    const depths = { depth: 20, showHidden: true };
    written.set(`what the SDK shows (${written.size})`, inspect([client, found], depths));
    written.set(`the SDK as JSON (${written.size})`, `${JSON.stringify(found)} ${found}`);
    await client.close();
  }
}

async function useZooKeeper(): Promise<void> {
  const talk = await ZooKeeperWireClient.begin(`127.0.0.1:${cluster.member('r2').zookeeperPort}`);
  secrets.set('password of a ZooKeeper session', talk.connectResponse.password);
  await talk.do(...auth('digest', `ann:${PASSWORD}`));
  await talk.do(...create('/ann', 'x', 0, [{ permissions: 31, scheme: 'auth', id: '' }]));
  talk.close();
}

function readAll(path: string): void {
  if (statSync(path).isDirectory())
    return readdirSync(path).forEach((name) => void readAll(join(path, name)));
  if (basename(path) !== OWNER_FILE) written.set(path, readFileSync(path));
}

test('G10: no secret appears in logs, command output, metrics, backups or data directories', async () => {
  const admin = await operate();
  await fail(admin);
  await useSdk(admin);
  await useZooKeeper();
  await as(admin, () => run('backup', 'save', at('late.backup')));
  await as(admin, () => run('doctor', '--bundle', at('bundle.json.gz')));
  written.set('bundle', gunzipSync(readFileSync(at('bundle.json.gz'))));
  await as(admin, () => run('tree', 'export', '/'));
  for (const { httpAddress } of cluster.members)
    written.set(
      `metrics of ${httpAddress}`,
      await (await fetch(`http://${httpAddress}/metrics`)).text(),
    );
  for (const name of ['r1', 'r2']) await cluster.stop(name);
  for (const path of ['log', 'backups', 'roll.backup', 'late.backup']) readAll(at(path));
  for (const { dataDir } of cluster.members) readAll(dataDir);
  // Sanity check of the search: a non-secret string is found in the state and in the log.
  expect(findLeaks('token root', written).length).toBeGreaterThan(3);
  expect(secrets.size).toBeGreaterThan(10);
  const found = [...secrets].map(([what, secret]) => [what, findLeaks(secret, written)]);
  expect(Object.fromEntries(found.filter(([, places]) => places!.length > 0))).toEqual({});
}, 120_000);

test('the owner token file in a data directory has mode 0600', () => {
  const path = join(cluster.member('r1').dataDir, OWNER_FILE);
  expect(statSync(path).mode & 0o777).toBe(0o600);
});

test('a member excludes all its memory from core dumps', async () => {
  cluster.start('r1');
  const { pid } = cluster.member('r1');
  const filter = () => readFileSync(`/proc/${pid}/coredump_filter`, 'utf8').trim();
  await expect.poll(filter, { timeout: 20_000 }).toBe('00000000');
});
