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
import { MEMBER_ENVIRONMENT } from '../../../src/cli/member/process-tuning.js';
import { VERSION } from '../../../src/common/gen/version.js';
import { connect } from '../../support/client/connect.js';
import { Pods, readManifests, type StatefulSet } from '../../support/clusters/pods.js';
import { until } from '../../support/fault-injection/drill.js';
import { describeMissingLoopbackRange } from '../../support/network/loopback.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { issueMemberCertificate, mintAuthority } from '../../support/security/credentials.js';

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
const TIMEOUT_MS = 60_000;

async function untilReady(pods: Pods, names: readonly string[]): Promise<void> {
  for (const name of names) {
    const isReady = async () =>
      (await pods.probe(name, 'readinessProbe')) || sleep(PROBE_MS, false);
    await until(isReady, `${name} is ready`, TIMEOUT_MS);
  }
}

const connectTo = (pods: Pods, addresses: readonly string[]) =>
  connect(
    addresses.map((address) => `${address}:8655`),
    {
      learnMembers: false,
      tls: { ca: `${pods.certificates}/ca.crt`, serverName: 'localhost' },
    },
  );

/** Returns the IDs of all members, or only of the voters, keyed by member name. */
async function fetchMemberIds(
  pods: Pods,
  which: 'members' | 'voters',
): Promise<Map<string, string>> {
  const client = connectTo(pods, [pods.podAddress('rollcall-0')]);
  const members = await client.members();
  await client.close();
  const selected = members.filter(({ voter }) => voter || which === 'members');
  return new Map(selected.map(({ name, id }) => [name, id]));
}

test("the StatefulSet's pods bootstrap a cluster, replace a lost disk, and survive quorum loss and address changes", async (context) => {
  skipIfMissing(context, describeMissingLoopbackRange());
  const pods = await startPods();
  const initialMembers = pods.names();
  const allPods = pods.names(initialMembers.length + 1);
  for (const name of allPods) pods.start(name);
  await untilReady(pods, allPods);
  const initialIds = await fetchMemberIds(pods, 'voters');
  expect([...initialIds.keys()].sort()).toEqual(initialMembers);

  const lost = 'rollcall-1';
  await pods.kill(lost);
  pods.loseDisk(lost);
  pods.start(lost);
  await untilReady(pods, allPods);
  await until(
    async () => (await fetchMemberIds(pods, 'voters')).size === 3,
    'the cluster has three voters',
  );
  const idsAfterReplacement = await fetchMemberIds(pods, 'members');
  expect([...idsAfterReplacement.keys()].sort()).toEqual(allPods);
  expect(idsAfterReplacement.get(lost)).not.toBe(initialIds.get(lost));

  const [first, ...others] = allPods;
  const server = connectTo(pods, [pods.podAddress(first!)]);
  onTestFinished(() => server.close());
  await server.register('web', { address: '10.0.0.1', port: 80 });
  for (const name of others) await pods.kill(name);
  await until(async () => !(await pods.probe(first!, 'readinessProbe')), 'no majority');
  expect(await pods.probe(first!, 'livenessProbe')).toBe(true);
  // A caller that starts now receives the surviving member's instance list.
  const caller = connectTo(pods, pods.serviceEndpoints('rollcall'));
  const view = caller.discover('web');
  await until(() => view.instances.length === 1, 'the last known instance list', TIMEOUT_MS);
  expect(view.state).toBe('STALE');
  await caller.close();

  await pods.kill(first!);
  for (const name of allPods) pods.start(name);
  await untilReady(pods, allPods);
  expect(await fetchMemberIds(pods, 'members')).toEqual(idsAfterReplacement);
}, 240_000);

test('the StatefulSet sets the environment variables that a member needs', () => {
  const [statefulSet] = readManifests('members.yaml') as unknown as readonly [StatefulSet];
  const [{ env }] = statefulSet.spec.template.spec.containers;
  const environment = Object.fromEntries(env.map(({ name, value }) => [name, value]));
  expect(environment).toMatchObject(MEMBER_ENVIRONMENT);
});

const runTool = (tool: string, ...args: string[]) => spawnSync(tool, args, { encoding: 'utf8' });
const skipReasonFor = (tool: string, ...args: string[]) =>
  runTool(tool, ...args).status === 0 ? undefined : `needs ${tool}`;

const MANIFEST_DIR = fileURLToPath(new URL('../../../cluster/kubernetes', import.meta.url));

/**
 * Returns the manifests that `kubectl apply -k` would send for cluster/kubernetes or for one of its
 * subdirectories.
 */
function render(subdirectory = ''): readonly Manifest[] {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-manifests-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  cpSync(MANIFEST_DIR, dir, { recursive: true, filter: (path) => !path.endsWith('certs') });
  mkdirSync(join(dir, 'certs'));
  for (const name of ['ca.crt', 'ca.key', 'any.crt', 'any.key'])
    writeFileSync(join(dir, 'certs', name), name);
  const { status, stdout, stderr } = runTool('kubectl', 'kustomize', join(dir, subdirectory));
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

const findManifest = (manifests: readonly Manifest[], kind: string, name = 'rollcall') =>
  manifests.find((manifest) => manifest.kind === kind && manifest.metadata.name === name);

test("kubectl renders the manifests with the current image version and without the CA's private key", (context) => {
  skipIfMissing(context, skipReasonFor('kubectl', 'version', '--client'));
  const manifests = render();
  expect(JSON.stringify(findManifest(manifests, 'StatefulSet'))).toContain(
    `"image":"rollcall:${VERSION}"`,
  );
  expect(JSON.stringify(render('agent'))).toContain(`"image":"rollcall:${VERSION}"`);
  const secret = findManifest(manifests, 'Secret', 'rollcall-certificate');
  expect(Object.keys(secret?.data ?? {}).sort()).toEqual(['any.crt', 'any.key', 'ca.crt']);
});

test('the manifests pass strict Kubernetes schema validation', (context) => {
  skipIfMissing(context, skipReasonFor('kubectl', 'version', '--client'));
  skipIfMissing(context, skipReasonFor('kubernetes-validate', '--version'));
  const allManifests = [...render(), ...render('production'), ...render('agent')];
  // Skip cert-manager resources, which have their own schema.
  const builtInManifests = allManifests.filter(
    ({ apiVersion }) => !apiVersion.startsWith('cert-manager.io/'),
  );
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-manifests-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const file = join(dir, 'all.yaml');
  writeFileSync(file, builtInManifests.map((manifest) => JSON.stringify(manifest)).join('\n---\n'));
  const { status, stdout, stderr } = runTool('kubernetes-validate', '--strict', file);
  expect(status, stdout + stderr).toBe(0);
});

test("the production overlay mounts the cert-manager certificate, which has a member's URI and key usages", async (context) => {
  skipIfMissing(context, skipReasonFor('kubectl', 'version', '--client'));
  const manifests = render('production');
  const { spec: certificateSpec } = findManifest(manifests, 'Certificate') as {
    readonly spec: CertificateSpec;
  };
  const { volumes } = (findManifest(manifests, 'StatefulSet') as StatefulSet).spec.template.spec;
  const { secret } = volumes.find(({ name }) => name === 'certificate')!;
  expect(secret.secretName).toBe(certificateSpec.secretName);
  expect(secret.items?.map(({ path }) => path).sort()).toEqual(['any.crt', 'any.key', 'ca.crt']);
  expect(certificateSpec.usages).toEqual(['digital signature', 'server auth', 'client auth']);
  const authority = await mintAuthority('rollcall', 1);
  const memberCertificate = await issueMemberCertificate(authority, 'any', {
    cluster: 'rollcall',
    hosts: [],
  });
  const names = new X509Certificate(memberCertificate.cert).subjectAltName!.split(', ');
  expect(certificateSpec.uris.map((uri) => `URI:${uri}`)).toEqual(
    names.filter((name) => name.startsWith('URI:')),
  );
});

/**
 * Returns the host names that clients use for the Kubernetes Service and that members use to reach
 * each other.
 */
const serviceHostNames = (namespace: string) =>
  ['', `.${namespace}`, `.${namespace}.svc`, `.${namespace}.svc.cluster.local`]
    .map((suffix) => `rollcall${suffix}`)
    .concat(`*.rollcall-members.${namespace}.svc.cluster.local`);

test('the documented and cert-manager certificates cover every host name that clients use for the members', (context) => {
  const readme = readFileSync(join(MANIFEST_DIR, '..', 'README.md'), 'utf8');
  const [command = ''] = /rollcall cert member --any(?:.*\\\n)*.*/.exec(readme) ?? [];
  const documentedHosts = [...command.matchAll(/--host '?([^\s']+)/g)].map(([, host]) => host);
  expect(documentedHosts).toEqual(serviceHostNames('default'));
  skipIfMissing(context, skipReasonFor('kubectl', 'version', '--client'));
  const { spec } = findManifest(render('production'), 'Certificate') as {
    readonly spec: CertificateSpec;
  };
  expect(spec.dnsNames).toEqual(expect.arrayContaining(serviceHostNames('rollcall')));
});

test('the documented certificate renewal command applies only the Secret', (context) => {
  const readme = readFileSync(join(MANIFEST_DIR, '..', 'README.md'), 'utf8');
  const [, key, value] = /--renew && kubectl apply -k \. -l ([^=\s]+)=([a-z]+)/.exec(readme)!;
  skipIfMissing(context, skipReasonFor('kubectl', 'version', '--client'));
  const selected = render().filter(({ metadata }) => metadata.labels?.[key!] === value);
  expect(selected.map(({ kind }) => kind)).toEqual(['Secret']);
});

interface CertificateSpec {
  readonly secretName: string;
  readonly dnsNames: readonly string[];
  readonly usages: readonly string[];
  readonly uris: readonly string[];
}
