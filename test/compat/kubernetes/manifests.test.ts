/**
 * Tests that the manifests in cluster/kubernetes bootstrap a cluster and recover lost members
 * without an operator. Runs their commands, environment and probes as local processes, with
 * addresses and names like those that Kubernetes assigns.
 */

import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFailed, onTestFinished, test } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { MEMBER_ENVIRONMENT } from '../../../src/cli/member/process.js';
import { connect } from '../../../src/client/index.js';
import { VERSION } from '../../../src/gen/version.js';
import { issueMemberCertificate, mintAuthority } from '../../support/credentials.js';
import { until } from '../../support/drill.js';
import { describeMissingLoopbackRange } from '../../support/loopback.js';
import { skipIfMissing } from '../../support/needs.js';
import { Pods, readManifests, type StatefulSet } from '../../support/pods.js';

async function startPods(): Promise<Pods> {
  const pods = await Pods.create();
  onTestFinished(() => pods.close());
  onTestFailed(() => void process.stderr.write(pods.logs()));
  const authority = await mintAuthority('rollcall', 1);
  const pair = await issueMemberCertificate(authority, 'any', {
    cluster: 'rollcall',
    hosts: ['localhost'],
  });
  mkdirSync(pods.certificates);
  const files = { 'ca.crt': authority.cert, 'any.crt': pair.cert, 'any.key': pair.key };
  for (const [name, text] of Object.entries(files))
    writeFileSync(`${pods.certificates}/${name}`, text);
  return pods;
}

/**
 * Interval between readiness probes. It is long because the probes share the machine with the
 * members.
 */
const PROBE_MS = 200;
const PATIENCE_MS = 60_000;

async function untilReady(pods: Pods, names: readonly string[]): Promise<void> {
  for (const name of names) {
    const look = async () => (await pods.probe(name, 'readinessProbe')) || sleep(PROBE_MS, false);
    await until(look, `${name} is ready`, PATIENCE_MS);
  }
}

const clientAt = (pods: Pods, addresses: readonly string[]) =>
  connect(
    addresses.map((address) => `${address}:8655`),
    {
      learnMembers: false,
      tls: { ca: `${pods.certificates}/ca.crt`, serverName: 'localhost' },
    },
  );

/** Returns the IDs of all members, or only of the voters, keyed by member name. */
async function idsOf(pods: Pods, which: 'members' | 'voters'): Promise<Map<string, string>> {
  const client = clientAt(pods, [pods.podAddress('rollcall-0')]);
  const members = await client.members();
  await client.close();
  const chosen = members.filter(({ voter }) => voter || which === 'members');
  return new Map(chosen.map(({ name, id }) => [name, id]));
}

test("the StatefulSet's pods bootstrap a cluster, replace a lost disk, and survive quorum loss and address changes", async (context) => {
  skipIfMissing(context, describeMissingLoopbackRange());
  const pods = await startPods();
  const founders = pods.names();
  const all = pods.names(founders.length + 1);
  for (const name of all) pods.start(name);
  await untilReady(pods, all);
  const founded = await idsOf(pods, 'voters');
  expect([...founded.keys()].sort()).toEqual(founders);

  const lost = 'rollcall-1';
  await pods.kill(lost);
  pods.loseDisk(lost);
  pods.start(lost);
  await untilReady(pods, all);
  await until(async () => (await idsOf(pods, 'voters')).size === 3, 'the cluster has three voters');
  const replaced = await idsOf(pods, 'members');
  expect([...replaced.keys()].sort()).toEqual(all);
  expect(replaced.get(lost)).not.toBe(founded.get(lost));

  const [first, ...others] = all;
  const server = clientAt(pods, [pods.podAddress(first!)]);
  onTestFinished(() => server.close());
  await server.register('web', { address: '10.0.0.1', port: 80 });
  for (const name of others) await pods.kill(name);
  await until(async () => !(await pods.probe(first!, 'readinessProbe')), 'no majority');
  expect(await pods.probe(first!, 'livenessProbe')).toBe(true);
  // A caller that starts now receives the surviving member's instance list.
  const caller = clientAt(pods, pods.serviceEndpoints('rollcall'));
  const view = caller.discover('web');
  await until(() => view.instances.length === 1, 'the last known instance list', PATIENCE_MS);
  expect(view.state).toBe('STALE');
  await caller.close();

  await pods.kill(first!);
  for (const name of all) pods.start(name);
  await untilReady(pods, all);
  expect(await idsOf(pods, 'members')).toEqual(replaced);
}, 240_000);

test('the StatefulSet sets the environment variables that a member needs', () => {
  const [set] = readManifests('members.yaml') as unknown as readonly [StatefulSet];
  const [{ env }] = set.spec.template.spec.containers;
  const given = Object.fromEntries(env.map(({ name, value }) => [name, value]));
  expect(given).toMatchObject(MEMBER_ENVIRONMENT);
});

const runs = (tool: string, ...args: string[]) => spawnSync(tool, args, { encoding: 'utf8' });
const missing = (tool: string, ...args: string[]) =>
  runs(tool, ...args).status === 0 ? undefined : `needs ${tool}`;

const FOLDER = fileURLToPath(new URL('../../../cluster/kubernetes', import.meta.url));

/**
 * Returns the manifests that `kubectl apply -k` would send for cluster/kubernetes or for one of its
 * subdirectories.
 */
function render(within = ''): readonly Manifest[] {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-manifests-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  cpSync(FOLDER, folder, { recursive: true, filter: (path) => !path.endsWith('certs') });
  mkdirSync(join(folder, 'certs'));
  for (const name of ['ca.crt', 'ca.key', 'any.crt', 'any.key'])
    writeFileSync(join(folder, 'certs', name), name);
  const { status, stdout, stderr } = runs('kubectl', 'kustomize', join(folder, within));
  expect(status, stderr).toBe(0);
  return parseAllDocuments(stdout).map((document) => document.toJS());
}

interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly labels?: Readonly<Record<string, string>> };
  readonly data?: object;
  readonly spec: object;
}

const find = (manifests: readonly Manifest[], kind: string, name = 'rollcall') =>
  manifests.find((each) => each.kind === kind && each.metadata.name === name);

test("kubectl renders the manifests with the current image version and without the CA's private key", (context) => {
  skipIfMissing(context, missing('kubectl', 'version', '--client'));
  const manifests = render();
  expect(JSON.stringify(find(manifests, 'StatefulSet'))).toContain(`"image":"rollcall:${VERSION}"`);
  const secret = find(manifests, 'Secret', 'rollcall-certificate');
  expect(Object.keys(secret?.data ?? {}).sort()).toEqual(['any.crt', 'any.key', 'ca.crt']);
});

test('the manifests pass strict Kubernetes schema validation', (context) => {
  skipIfMissing(context, missing('kubectl', 'version', '--client'));
  skipIfMissing(context, missing('kubernetes-validate', '--version'));
  const all = [...render(), ...render('production')];
  // Skip cert-manager resources, which have their own schema.
  const known = all.filter(({ apiVersion }) => !apiVersion.startsWith('cert-manager.io/'));
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-manifests-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'all.yaml');
  writeFileSync(file, known.map((each) => JSON.stringify(each)).join('\n---\n'));
  const { status, stdout, stderr } = runs('kubernetes-validate', '--strict', file);
  expect(status, stdout + stderr).toBe(0);
});

test("the production overlay mounts the cert-manager certificate, which has a member's URI and key usages", async (context) => {
  skipIfMissing(context, missing('kubectl', 'version', '--client'));
  const manifests = render('production');
  const { spec: issued } = find(manifests, 'Certificate') as { readonly spec: CertificateSpec };
  const { volumes } = (find(manifests, 'StatefulSet') as StatefulSet).spec.template.spec;
  const { secret } = volumes.find(({ name }) => name === 'certificate')!;
  expect(secret.secretName).toBe(issued.secretName);
  expect(secret.items?.map(({ path }) => path).sort()).toEqual(['any.crt', 'any.key', 'ca.crt']);
  expect(issued.usages).toEqual(['digital signature', 'server auth', 'client auth']);
  const authority = await mintAuthority('rollcall', 1);
  const ours = await issueMemberCertificate(authority, 'any', { cluster: 'rollcall', hosts: [] });
  const names = new X509Certificate(ours.cert).subjectAltName!.split(', ');
  expect(issued.uris.map((uri) => `URI:${uri}`)).toEqual(
    names.filter((name) => name.startsWith('URI:')),
  );
});

/**
 * Returns the host names that clients use for the Kubernetes Service and that members use to reach
 * each other.
 */
const hostsIn = (namespace: string) =>
  ['', `.${namespace}`, `.${namespace}.svc`, `.${namespace}.svc.cluster.local`]
    .map((ending) => `rollcall${ending}`)
    .concat(`*.rollcall-members.${namespace}.svc.cluster.local`);

test('the documented and cert-manager certificates cover every host name that clients use for the members', (context) => {
  const readme = readFileSync(join(FOLDER, '..', 'README.md'), 'utf8');
  const [command = ''] = /rollcall cert member --any(?:.*\\\n)*.*/.exec(readme) ?? [];
  const named = [...command.matchAll(/--host '?([^\s']+)/g)].map(([, host]) => host);
  expect(named).toEqual(hostsIn('default'));
  skipIfMissing(context, missing('kubectl', 'version', '--client'));
  const { spec } = find(render('production'), 'Certificate') as { readonly spec: CertificateSpec };
  expect(spec.dnsNames).toEqual(expect.arrayContaining(hostsIn('rollcall')));
});

test('the documented certificate renewal command applies only the Secret', (context) => {
  const readme = readFileSync(join(FOLDER, '..', 'README.md'), 'utf8');
  const [, key, value] = /--renew && kubectl apply -k \. -l ([^=\s]+)=([a-z]+)/.exec(readme)!;
  skipIfMissing(context, missing('kubectl', 'version', '--client'));
  const chosen = render().filter(({ metadata }) => metadata.labels?.[key!] === value);
  expect(chosen.map(({ kind }) => kind)).toEqual(['Secret']);
});

interface CertificateSpec {
  readonly secretName: string;
  readonly dnsNames: readonly string[];
  readonly usages: readonly string[];
  readonly uris: readonly string[];
}
