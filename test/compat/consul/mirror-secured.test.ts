/** Tests `rollcall mirror` against a real Consul that requires mutual TLS and filters by ACLs. */
import { randomUUID } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, type TestContext, test } from 'vitest';
import { MIRROR_MASS_LOSS_GRACE_MS } from '../../../src/common/model/client-limits.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import type { CommandOrReason } from '../../support/consul/programs.js';
import { installConsul, startConsul } from '../../support/consul/server.js';
import { until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { createAuthority } from '../../support/security/certificates.js';
import { Process } from '../../support/system/processes.js';

const TEST_MS = 180_000;
const MANAGEMENT_TOKEN = randomUUID();
const READ_ALL =
  'acl = "read" node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }';
const DENY_WEB = 'service "web" { policy = "deny" }';

const dir = mkdtempSync(join(tmpdir(), 'rollcall-consul-secured-'));
let consul: CommandOrReason;
beforeAll(async () => {
  mkdirSync(join(dir, 'cas'));
  consul = await installConsul(dir);
}, 600_000);
afterAll(() => rmSync(dir, { recursive: true, force: true }));

function write(name: string, text: string): string {
  writeFileSync(join(dir, name), text);
  return join(dir, name);
}

async function startSecuredConsul(context: TestContext) {
  skipIfMissing(context, typeof consul === 'string' ? consul : undefined);
  const authority = createAuthority('consul');
  const { certificate, key } = authority.issue('server.dc1.consul', { includeLoopbackIp: false });
  const [https] = await freePorts(1);
  const config = {
    ca_file: write('cas/ca.pem', authority.certificate),
    cert_file: write('cert.pem', certificate),
    key_file: write('key.pem', key),
    verify_incoming_https: true,
    ports: { https },
    acl: {
      enabled: true,
      default_policy: 'deny',
      tokens: { agent: MANAGEMENT_TOKEN },
    },
  };
  const flags = [
    '-node=c1',
    `-hcl=acl { tokens { master = "${MANAGEMENT_TOKEN}" } }`,
    `-config-file=${write('consul.json', JSON.stringify(config))}`,
  ];
  const { address } = await startConsul(consul as readonly string[], dir, flags);
  const headers = { 'x-consul-token': MANAGEMENT_TOKEN };
  await until(async () => (await fetch(`http://${address}/v1/acl/tokens`, { headers })).ok, 'ACLs');
  const send = async (path: string, body: object = {}, method = 'PUT') => {
    const response = await fetch(`http://${address}/v1/${path}`, {
      method,
      headers,
      body: JSON.stringify(body),
    });
    const text = await response.text();
    expect(response.status, text).toBe(200);
    return JSON.parse(text || '{}');
  };
  const env = {
    CONSUL_HTTP_ADDR: `https://127.0.0.1:${https}`,
    CONSUL_CACERT: config.ca_file,
    CONSUL_CLIENT_CERT: config.cert_file,
    CONSUL_CLIENT_KEY: config.key_file,
    CONSUL_TLS_SERVER_NAME: 'server.dc1.consul',
    CONSUL_HTTP_TOKEN: MANAGEMENT_TOKEN,
  };
  const start = (args: string, overrides: NodeJS.ProcessEnv = {}) => {
    const child = new Process(['mirror', ...args.split(' '), '--as', 'old'], {
      ...env,
      ...overrides,
    });
    onTestFinished(() => child.kill('SIGKILL'));
    return child;
  };
  await send('agent/service/register', { Name: 'web', Port: 1 });
  return { send, start, endpoint: `127.0.0.1:${https}` };
}

/** Starts a mirror whose token has a role with one policy, and waits for its copy of `web`. */
async function startMirror(context: TestContext) {
  const { send, start } = await startSecuredConsul(context);
  const policy = await send('acl/policy', { Name: 'read', Rules: READ_ALL });
  const role = await send('acl/role', { Name: 'mirror', Policies: [{ ID: policy.ID }] });
  const token = await send('acl/token', { Roles: [{ ID: role.ID }] });
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  const run = (args: string, file = write('token', token.SecretID)) =>
    start(args, {
      ROLLCALL_ENDPOINTS: cluster.endpoints.join(),
      CONSUL_HTTP_TOKEN: '',
      CONSUL_HTTP_TOKEN_FILE: file,
    });
  const isCopied = async (service: string) =>
    (await client.instances(service)).instances.length > 0;
  /** The second copy shows that the pass that made the first has also done its removals. */
  const synchronize = async () => {
    for (const Name of [randomUUID(), randomUUID()]) {
      // These have no port, which Consul allows.
      await send('agent/service/register', { Name });
      await until(() => isCopied(Name), 'a new service is copied');
    }
  };
  const mirror = run('consul://');
  await until(() => isCopied('web'), 'web is copied');
  return { send, run, mirror, isCopied, synchronize, policy, role, token };
}

const waitForNote = (child: Process, text: string) =>
  child.until(({ err }) => err.includes(text) || undefined);

test(
  'a mirror whose token is rejected or missing keeps its copies until an operator confirms',
  async (context) => {
    const { send, run, mirror, isCopied, token } = await startMirror(context);
    await send(`acl/token/${token.AccessorID}`, {}, 'DELETE');
    await send('agent/service/register', { Name: 'other', Port: 2 });
    await waitForNote(mirror, 'status 403');
    mirror.kill('SIGTERM');
    const withoutFile = run('consul://', join(dir, 'missing'));
    await waitForNote(withoutFile, 'ENOENT');
    withoutFile.kill('SIGTERM');
    await waitForNote(run('consul://', ''), 'removals are paused');
    await sleep(MIRROR_MASS_LOSS_GRACE_MS + 3_000);
    expect(await isCopied('web')).toBe(true);
    expect(await run('confirm').ended).toMatchObject({
      code: 0,
      out: expect.stringContaining('anonymous'),
    });
    await until(async () => !(await isCopied('web')), 'the copy is removed');
  },
  TEST_MS,
);

test(
  'a mirror removes nothing while the policy, the role or the links of its token differ',
  async (context) => {
    const { send, mirror, isCopied, synchronize, policy, role, token } = await startMirror(context);
    const deny = { ID: (await send('acl/policy', { Name: 'deny', Rules: DENY_WEB })).ID };
    for (const [path, original, change] of [
      [`acl/policy/${policy.ID}`, policy, { Rules: `${READ_ALL} ${DENY_WEB}` }],
      [`acl/role/${role.ID}`, role, { Policies: [...role.Policies, deny] }],
      [`acl/token/${token.AccessorID}`, token, { Policies: [deny] }],
    ]) {
      await send(path, { ...original, ...change });
      await synchronize();
      expect(await isCopied('web'), path).toBe(true);
      await send(path, original);
      await synchronize();
    }
    await send('agent/service/deregister/web');
    await until(async () => !(await isCopied('web')), 'the copy is removed');
    expect(mirror.err.match(/removals are paused/g)).toHaveLength(3);
    expect(mirror.err).not.toContain(token.SecretID);
  },
  TEST_MS,
);

test(
  "the mirror follows Consul's TLS variables, and refuses to send its own token",
  async (context) => {
    const { start, endpoint } = await startSecuredConsul(context);
    const success = 'would mirror 1 instance';
    for (const [env, expected] of [
      [{ CONSUL_HTTP_ADDR: '', CONSUL_HTTP_SSL: '1' }, success],
      [{ CONSUL_CACERT: '', CONSUL_CAPATH: join(dir, 'cas') }, success],
      [{ CONSUL_CACERT: '', CONSUL_HTTP_SSL_VERIFY: 'false' }, success],
      [{ CONSUL_CACERT: '' }, 'unable to get local issuer'],
      [{ CONSUL_TLS_SERVER_NAME: '' }, 'does not match'],
      [{ CONSUL_CLIENT_CERT: '', CONSUL_CLIENT_KEY: '' }, 'no response'],
      [{ CONSUL_HTTP_ADDR: '' }, 'CONSUL_HTTP_SSL=true'],
      [{ CONSUL_HTTP_SSL: 'yes' }, 'true or false'],
      [{ ROLLCALL_TOKEN: MANAGEMENT_TOKEN }, 'own cluster'],
    ] as const) {
      const { code, out, err } = await start(`consul://${endpoint} --dry-run`, env).ended;
      expect(out + err, JSON.stringify(env)).toContain(expected);
      expect(code).toBe(expected === success ? 0 : 1);
    }
  },
  TEST_MS,
);

test(
  'a dry run lists what will not carry over',
  async (context) => {
    const { send, start, endpoint } = await startSecuredConsul(context);
    await send('agent/service/register', { Name: 'mesh', Port: 2, Connect: { Native: true } });
    await send('agent/service/register', {
      Name: 'alias',
      Port: 3,
      Check: { AliasService: 'web' },
    });
    await send('agent/service/register', { Name: 'portless' });
    await send('catalog/register', {
      Node: 'rds',
      Address: '127.0.0.2',
      Service: { Service: 'db', Port: 4 },
    });
    await send('session/create', { Name: 'patroni' });
    await send('agent/check/register', { Name: 'disk', TTL: '1h' });
    await send('query', { Name: 'nearest', Service: { Service: 'web' } }, 'POST');
    await send(
      'connect/intentions',
      { SourceName: 'web', DestinationName: 'mesh', Action: 'allow' },
      'POST',
    );
    await send('config', { Kind: 'service-resolver', Name: 'mesh' });
    await send(
      'txn',
      ['a//b', 'a/b'].map((Key) => ({ KV: { Verb: 'set', Key } })),
    );
    const { out } = await start('consul:// --dry-run').ended;
    const lines = out
      .replace(endpoint, 'ADDRESS')
      .replace(/[0-9a-f-]{12,}/g, 'ID')
      .trim()
      .split('\n');
    expect(lines.sort().reverse().join('\n')).toMatchInlineSnapshot(`
      "would mirror 5 instances from consul://ADDRESS, read as token ID with rules ID
      will not carry over:
        token ID (Master Token): not copied; give its programs a Rollcall token
        token ID (Anonymous Token): not copied; give its programs a Rollcall token
        session patroni on c1: locks are not shared; move all users of a lock together
        service-resolver mesh: Connect is not supported
        service mesh on c1: Connect is not supported
        service db on rds: its node has no agent; send its catalog/register request to Rollcall
        prepared query nearest: not supported; look up the service
        node check disk on c1: its program needs "register _hosts"; remove it from Consul when the host moves
        key a//b: it would be stored as a/b; rename it
        intention web to mesh: Connect is not supported
        check service:alias on c1: alias checks are not supported; use an HTTP, TCP, gRPC, TTL or script check"
    `);
  },
  TEST_MS,
);
