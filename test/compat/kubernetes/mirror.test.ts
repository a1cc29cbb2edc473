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
import { Mirror } from '../../../src/cli/commands/mirror/reconciler.js';
import { fetchDirectly } from '../../../src/common/security/direct-fetch.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import {
  type CommandOrReason,
  installFromConda,
  tryInstall,
} from '../../support/consul/programs.js';
import { until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { issueMemberCertificate, mintAuthority } from '../../support/security/credentials.js';
import { Program } from '../../support/system/languages.js';

const SETUP_TIMEOUT_MS = 300_000;
const TEST_MS = 180_000;
const START_MS = 90_000;

const dir = mkdtempSync(join(tmpdir(), 'rollcall-kubernetes-'));
/** Directory with the service account files that a pod would have. */
const serviceAccountDir = join(dir, 'account');

let etcd: CommandOrReason;
let server: CommandOrReason;
/** Certificate of the CA that signs the API server's certificate. */
let ca: string;
beforeAll(async () => {
  etcd = await tryInstall('micromamba', () => installFromConda(dir, 'etcd', '3.4.16'));
  server = await tryInstall('micromamba', () =>
    installFromConda(dir, 'kubernetes-server', '1.34.3', 'kube-apiserver'),
  );
  await writeCredentials();
}, SETUP_TIMEOUT_MS);
afterAll(() => rmSync(dir, { recursive: true, force: true }));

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
  mkdirSync(serviceAccountDir);
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
}

function start(command: CommandOrReason, args: readonly string[]): Program {
  const program = new Program([...(command as readonly string[]), ...args], dir);
  onTestFinished(() => program.kill());
  return program;
}

/**
 * Starts etcd as the store of a Kubernetes API server. Returns the API server's port and a `run`
 * function that starts the API server. Calling `run` again after a kill restarts it with the same
 * data.
 */
async function startEtcd(): Promise<{ readonly port: number; readonly run: () => Program }> {
  const [port, etcdPort, peer] = (await freePorts(3)) as [number, number, number];
  const url = `http://127.0.0.1:${etcdPort}`;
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
function createAdminClient(
  port: number,
): (method: string, path: string, body?: object) => Promise<number> {
  const secureContext = createSecureContext({ ca });
  const headers = { authorization: 'Bearer admin', 'content-type': 'application/json' };
  return async (method, path, body) => {
    const signal = AbortSignal.timeout(START_MS);
    const text = body === undefined ? null : JSON.stringify(body);
    const options = { method, headers, secureContext, signal, body: text };
    const response = await fetchDirectly(`https://127.0.0.1:${port}${path}`, options);
    await response.text();
    return response.status;
  };
}

const SLICES_PATH = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices';
const RBAC_PATH = '/apis/rbac.authorization.k8s.io/v1/namespaces/default';

/** Allows the mirror's user to read the EndpointSlices of one namespace, and nothing else. */
async function grant(request: ReturnType<typeof createAdminClient>): Promise<void> {
  const verbs = ['get', 'list', 'watch'];
  const rules = [{ apiGroups: ['discovery.k8s.io'], resources: ['endpointslices'], verbs }];
  const metadata = { name: 'mirror' };
  const roleRef = { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', ...metadata };
  const subjects = [{ kind: 'User', ...metadata }];
  expect(await request('POST', `${RBAC_PATH}/roles`, { metadata, rules })).toBe(201);
  expect(await request('POST', `${RBAC_PATH}/rolebindings`, { metadata, roleRef, subjects })).toBe(
    201,
  );
}

const UP = { ready: true, serving: true, terminating: false };
const TERMINATING = { ready: false, serving: true, terminating: true };

const createSlice = (name: string, pods: Readonly<Record<string, object>>, service = 'web') => ({
  metadata: { name, labels: { 'kubernetes.io/service-name': service } },
  addressType: 'IPv4',
  ports: [{ name: 'http', port: 8080 }],
  endpoints: Object.entries(pods).map(([pod, conditions]) => ({
    addresses: [`10.0.0.${pod.charCodeAt(0)}`],
    conditions,
    targetRef: { kind: 'Pod', name: pod, uid: 'one' },
  })),
});

/**
 * Starts mirroring Kubernetes pods into a new Rollcall test cluster. Returns helpers that wait for
 * an expected instance list, wait for the mirror's output, and list the IDs of deregistered
 * instances.
 */
async function startMirror(port: number) {
  let output = '';
  for (const stream of [process.stdout, process.stderr]) {
    const spy = vi.spyOn(stream, 'write').mockImplementation((text) => {
      output += text;
      return true;
    });
    onTestFinished(() => spy.mockRestore());
  }
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  const abortController = new AbortController();
  const source = new KubernetesSource(`127.0.0.1:${port}`, 'default', serviceAccountDir);
  // Scales the grace period, so that a slow machine does not exceed it.
  Object.assign(source, { graceMs: source.graceMs * 60 });
  const running = new Mirror(client, source, 'k8s').run(abortController.signal);
  onTestFinished(async () => {
    abortController.abort();
    await running;
  });
  const listInstances = async () =>
    (await client.instances('web')).instances.map(({ id, state }) => `${id} ${state}`).sort();
  const waitForInstances = (...expected: readonly string[]) =>
    until(async () => `${await listInstances()}` === `${expected}`, `${expected}`);
  const waitForOutput = (text: string, times = 1) =>
    until(() => output.split(text).length > times, text);
  const listDepartedIds = async () => (await client.admin.departures('web')).map(({ id }) => id);
  const waitForService = (name: string) =>
    until(async () => (await client.instances(name)).instances.length > 0, name);
  return { waitForInstances, waitForService, waitForOutput, listDepartedIds };
}

test(
  'the mirror follows pods that join, drain and leave on a real API server, and keeps them while it is down',
  async (context) => {
    skipIfMissing(
      context,
      [etcd, server].find((found) => typeof found === 'string') as string | undefined,
    );
    const { port, run } = await startEtcd();
    const request = createAdminClient(port);
    const readyStatus = () => request('GET', '/readyz').catch(() => 0);
    const waitUntilReady = () =>
      until(async () => (await readyStatus()) === 200, 'ready', START_MS);
    const first = run();
    await waitUntilReady();
    const { waitForInstances, waitForService, waitForOutput, listDepartedIds } =
      await startMirror(port);
    await waitForOutput('get, list and watch on endpointslices are required');
    await grant(request);
    expect(await request('POST', SLICES_PATH, createSlice('x', { a: UP, b: UP, c: {} }))).toBe(201);
    await waitForInstances('k8s-a-one UP', 'k8s-b-one UP', 'k8s-c-one UP');
    await waitForOutput('is reachable again');

    const replacePods = async (pods: Readonly<Record<string, object>>) =>
      expect(await request('PUT', `${SLICES_PATH}/x`, createSlice('x', pods))).toBe(200);
    await replacePods({ a: TERMINATING, b: UP, c: {} });
    await waitForInstances('k8s-a-one DRAINING', 'k8s-b-one UP', 'k8s-c-one UP');
    // When Kubernetes redistributes pods among EndpointSlices, all may briefly be in no slice.
    await replacePods({});
    // The watch is ordered: once the mirror has copied this service, it has seen the empty slice.
    expect(await request('POST', SLICES_PATH, createSlice('z', { z: UP }, 'marker'))).toBe(201);
    await waitForService('marker');
    const moved = createSlice('y', { a: TERMINATING, b: UP });
    expect(await request('POST', SLICES_PATH, moved)).toBe(201);
    await waitForInstances('k8s-a-one DRAINING', 'k8s-b-one UP');
    expect(await listDepartedIds()).toEqual(['k8s-c-one']);

    await first.kill();
    await waitForOutput('rollcall: cannot watch ', 2);
    await waitForInstances('k8s-a-one DRAINING', 'k8s-b-one UP');
    run();
    await waitUntilReady();
    await replacePods({ a: TERMINATING, d: UP });
    await waitForInstances('k8s-a-one DRAINING', 'k8s-b-one UP', 'k8s-d-one UP');
    expect(await request('DELETE', `${SLICES_PATH}/y`)).toBe(200);
    await waitForInstances('k8s-a-one DRAINING', 'k8s-d-one UP');
    // A terminating pod that still serves is the last resort of its service.
    await replacePods({ a: TERMINATING });
    await waitForInstances('k8s-a-one UP');
  },
  TEST_MS,
);
