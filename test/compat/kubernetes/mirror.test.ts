/**
 * Tests that `rollcall mirror` keeps the pods behind Kubernetes Services registered, even when the
 * API server fails. Uses a real API server and etcd. The test writes the EndpointSlices by hand, as
 * the controllers of a full Kubernetes cluster were observed to write them.
 */
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSecureContext } from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { KubernetesSource } from '../../../src/cli/commands/mirror/kubernetes-source.js';
import { Mirror } from '../../../src/cli/commands/mirror/mirror.js';
import { fetchDirectly } from '../../../src/cli/direct-fetch.js';
import { startTestCluster } from '../../../src/testing/index.js';
import {
  type CommandOrReason,
  installFromConda,
  tryInstall,
} from '../../support/consul/programs.js';
import { issueMemberCertificate, mintAuthority } from '../../support/credentials.js';
import { until } from '../../support/drill.js';
import { Program } from '../../support/languages.js';
import { skipIfMissing } from '../../support/needs.js';
import { freePorts } from '../../support/ports.js';

const PREPARING_MS = 300_000;
const TEST_MS = 180_000;
const START_MS = 90_000;

const folder = mkdtempSync(join(tmpdir(), 'rollcall-kubernetes-'));
/** Directory with the service account files that a pod would have. */
const account = join(folder, 'account');

let etcd: CommandOrReason;
let server: CommandOrReason;
/** Certificate of the CA that signs the API server's certificate. */
let ca: string;
beforeAll(async () => {
  etcd = await tryInstall('micromamba', () => installFromConda(folder, 'etcd', '3.4.16'));
  server = await tryInstall('micromamba', () =>
    installFromConda(folder, 'kubernetes-server', '1.34.3', 'kube-apiserver'),
  );
  await writeCredentials();
}, PREPARING_MS);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function writeCredentials(): Promise<void> {
  const authority = await mintAuthority('kubernetes', 1);
  const { cert, key } = await issueMemberCertificate(authority, 'api');
  ca = authority.cert;
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const files = {
    'server.crt': cert,
    'server.key': key,
    'accounts.key': privateKey.export({ type: 'sec1', format: 'pem' }),
    tokens: 'admin,admin,1,system:masters\nmirror,mirror,2\n',
    'account/ca.crt': ca,
    'account/token': 'mirror\n',
  };
  mkdirSync(account);
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
}

function start(command: CommandOrReason, args: readonly string[]): Program {
  const program = new Program([...(command as readonly string[]), ...args], folder);
  onTestFinished(() => program.kill());
  return program;
}

/**
 * Starts etcd. The returned `run` starts the API server and can restart it after a kill, because
 * its state is in etcd.
 */
async function startStore(): Promise<{ readonly port: number; readonly run: () => Program }> {
  const [port, store, peer] = (await freePorts(3)) as [number, number, number];
  const url = `http://127.0.0.1:${store}`;
  const peers = ['--listen-peer-urls', `http://127.0.0.1:${peer}`];
  start(etcd, ['--listen-client-urls', url, '--advertise-client-urls', url, ...peers]);
  const run = () =>
    start(server, [
      `--etcd-servers=${url}`,
      '--bind-address=127.0.0.1',
      `--secure-port=${port}`,
      '--tls-cert-file=server.crt',
      '--tls-private-key-file=server.key',
      '--token-auth-file=tokens',
      '--authorization-mode=RBAC',
      '--service-account-issuer=https://here',
      '--service-account-key-file=accounts.key',
      '--service-account-signing-key-file=accounts.key',
      '--advertise-address=10.0.0.9',
      '--endpoint-reconciler-type=none',
      '--service-cluster-ip-range=10.96.0.0/16',
    ]);
  return { port, run };
}

/**
 * Returns a function that sends a request to the API server as its administrator and resolves with
 * the status code.
 */
function asking(port: number): (method: string, path: string, body?: object) => Promise<number> {
  const secureContext = createSecureContext({ ca });
  const headers = { authorization: 'Bearer admin', 'content-type': 'application/json' };
  return async (method, path, body) => {
    const signal = AbortSignal.timeout(START_MS);
    const text = body === undefined ? null : JSON.stringify(body);
    const terms = { method, headers, secureContext, signal, body: text };
    const response = await fetchDirectly(`https://127.0.0.1:${port}${path}`, terms);
    await response.text();
    return response.status;
  };
}

const SLICES = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices';
const RIGHTS = '/apis/rbac.authorization.k8s.io/v1/namespaces/default';

/** Allows the mirror's user to read the EndpointSlices of one namespace, and nothing else. */
async function grant(ask: ReturnType<typeof asking>): Promise<void> {
  const verbs = ['get', 'list', 'watch'];
  const rules = [{ apiGroups: ['discovery.k8s.io'], resources: ['endpointslices'], verbs }];
  const metadata = { name: 'mirror' };
  const roleRef = { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', ...metadata };
  const subjects = [{ kind: 'User', ...metadata }];
  expect(await ask('POST', `${RIGHTS}/roles`, { metadata, rules })).toBe(201);
  expect(await ask('POST', `${RIGHTS}/rolebindings`, { metadata, roleRef, subjects })).toBe(201);
}

const UP = { ready: true, serving: true, terminating: false };
const ENDS = { ready: false, serving: true, terminating: true };

const sliceOf = (name: string, pods: Readonly<Record<string, object>>) => ({
  metadata: { name, labels: { 'kubernetes.io/service-name': 'web' } },
  addressType: 'IPv4',
  ports: [{ name: 'http', port: 8080 }],
  endpoints: Object.entries(pods).map(([pod, conditions]) => ({
    addresses: [`10.0.0.${pod.charCodeAt(0)}`],
    conditions,
    targetRef: { kind: 'Pod', name: pod, uid: 'one' },
  })),
});

/**
 * Mirrors into a new test cluster. Returns helpers that wait for its instance list, wait for the
 * mirror's output, and list departures.
 */
async function mirror(port: number) {
  let said = '';
  for (const stream of [process.stdout, process.stderr]) {
    const spy = vi.spyOn(stream, 'write').mockImplementation((text) => {
      said += text;
      return true;
    });
    onTestFinished(() => spy.mockRestore());
  }
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const roll = cluster.connect();
  const over = new AbortController();
  const source = new KubernetesSource(`127.0.0.1:${port}`, 'default', account);
  const running = new Mirror(roll, source, 'k8s').run(over.signal);
  onTestFinished(async () => {
    over.abort();
    await running;
  });
  const seen = async () =>
    (await roll.instances('web')).instances.map(({ id, state }) => `${id} ${state}`).sort();
  const shows = (...wanted: readonly string[]) =>
    until(async () => `${await seen()}` === `${wanted}`, `${wanted}`);
  const says = (text: string, times = 1) => until(() => said.split(text).length > times, text);
  const left = async () => (await roll.admin.departures('web')).map(({ id }) => id);
  return { shows, says, left };
}

test(
  'the mirror follows pods that join, drain and leave on a real API server, and keeps them while it is down',
  async (context) => {
    skipIfMissing(
      context,
      [etcd, server].find((found) => typeof found === 'string') as string | undefined,
    );
    const { port, run } = await startStore();
    const ask = asking(port);
    const isReady = () => ask('GET', '/readyz').catch(() => 0);
    const isRunning = () => until(async () => (await isReady()) === 200, 'ready', START_MS);
    const first = run();
    await isRunning();
    const { shows, says, left } = await mirror(port);
    await says('the rights get, list and watch for endpointslices');
    await grant(ask);
    expect(await ask('POST', SLICES, sliceOf('x', { a: UP, b: UP, c: {} }))).toBe(201);
    await shows('k8s-a-one UP', 'k8s-b-one UP', 'k8s-c-one UP');
    await says('answers again');

    // When Kubernetes redistributes pods among EndpointSlices, some pods are briefly in no slice.
    expect(await ask('PUT', `${SLICES}/x`, sliceOf('x', { a: ENDS }))).toBe(200);
    await shows('k8s-a-one DRAINING', 'k8s-b-one UP', 'k8s-c-one UP');
    expect(await ask('POST', SLICES, sliceOf('y', { b: UP }))).toBe(201);
    await shows('k8s-a-one DRAINING', 'k8s-b-one UP');
    expect(await left()).toEqual(['k8s-c-one']);

    await first.kill();
    await says('cannot be followed: ', 2);
    await shows('k8s-a-one DRAINING', 'k8s-b-one UP');
    run();
    await isRunning();
    expect(await ask('PUT', `${SLICES}/x`, sliceOf('x', { a: ENDS, d: UP }))).toBe(200);
    await shows('k8s-a-one DRAINING', 'k8s-b-one UP', 'k8s-d-one UP');
    expect(await ask('DELETE', `${SLICES}/y`)).toBe(200);
    await shows('k8s-a-one DRAINING', 'k8s-d-one UP');
  },
  TEST_MS,
);
