/**
 * Tests the rendered Helm chart without Kubernetes. The first test runs its commands, environment
 * and probes as local processes, with addresses and names like those that Kubernetes assigns.
 */

import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, beforeEach, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { packChart } from '../../../scripts/release/chart.mjs';
import { MEMBER_ENVIRONMENT } from '../../../src/cli/member/process-tuning.js';
import { VERSION } from '../../../src/common/gen/version.js';
import { connect } from '../../support/client/connect.js';
import { CHART_DIR, findHelm, type Manifest, renderChart } from '../../support/clusters/helm.js';
import { Pods, type StatefulSet } from '../../support/clusters/pods.js';
import { findBlock } from '../../support/docs/blocks.js';
import { until } from '../../support/fault-injection/drill.js';
import { describeMissingLoopbackRange } from '../../support/network/loopback.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { issueMemberCertificate, mintAuthority } from '../../support/security/credentials.js';

const TOKEN = `rct_admin.${'a'.repeat(43)}`;
const read = (path: string) => readFileSync(join(CHART_DIR, path), 'utf8');
const RULES = read('../prometheus/rollcall.rules.yaml');
const AGENT = { enabled: true, image: { tag: VERSION }, allowedNetworks: ['10.244.0.0/16'] };
const EXTERNAL = { externalService: { enabled: true }, tls: { extraHosts: ['a.example'] } };
const ONLY_AGENT = { voters: 0, agent: { ...AGENT, endpoints: ['10.0.0.1:8655'] } };
const ALL_FEATURES = {
  learners: 2,
  agent: AGENT,
  mirror: { enabled: true },
  externalService: { enabled: true, ports: ['clients', 'dns'], sourceRanges: ['10.0.0.0/16'] },
  tls: { certManager: true, extraHosts: ['a.example', '10.0.0.9', 'fd00::9'] },
  backups: { enabled: true, className: 'slow' },
  networkPolicy: { enabled: true },
  prometheus: { podMonitor: true, rules: RULES, labels: { release: 'prometheus' } },
  members: {
    listen: '::',
    requireSeparateNodes: true,
    extraEnv: [{ name: 'ROLLCALL_DNS', value: 'true' }],
    extraPorts: [{ name: 'dns', port: 53, targetPort: 8600, protocol: 'UDP' }],
    extraVolumes: [{ name: 'corp', configMap: { name: 'corp' } }],
    extraVolumeMounts: [{ name: 'corp', mountPath: '/etc/corp' }],
  },
};

let helm: string | undefined;
beforeAll(async () => {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-helm-'));
  helm = await findHelm(dir);
  return () => rmSync(dir, { recursive: true });
}, 300_000);
beforeEach((context) => skipIfMissing(context, helm ? undefined : 'needs helm or micromamba'));

const render = (values = {}, release = 'rollcall', chart = CHART_DIR) =>
  renderChart(helm!, values, release, chart);

const findManifest = (manifests: readonly Manifest[], kind: string, name = 'rollcall') =>
  manifests.find((manifest) => manifest.kind === kind && manifest.metadata.name === name)!;

const renderMembers = (values = {}) =>
  (findManifest(render(values), 'StatefulSet') as StatefulSet).spec;

async function startPods(values = {}): Promise<Pods> {
  const pods = await Pods.create(render(values));
  onTestFinished(() => pods.close());
  onTestFailed(() => void process.stderr.write(pods.logs()));
  const authority = await mintAuthority('rollcall', 1);
  const pair = await issueMemberCertificate(authority, 'any', {
    cluster: 'rollcall',
    hosts: ['localhost'],
  });
  mkdirSync(pods.credentials);
  const files = {
    'ca.crt': authority.cert,
    'tls.crt': pair.cert,
    'tls.key': pair.key,
    'admin.token': TOKEN,
  };
  for (const [name, text] of Object.entries(files))
    writeFileSync(`${pods.credentials}/${name}`, text);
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
      token: TOKEN,
      tls: { ca: `${pods.credentials}/ca.crt`, serverName: 'localhost' },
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

test('the first three pods do not bootstrap while another, which may have data, has no address', async (context) => {
  skipIfMissing(context, describeMissingLoopbackRange());
  const pods = await startPods({ learners: 1 });
  const members = pods.names(3).map((name) => pods.start(name));
  const hasStarted = () => members.some(({ lines }) => lines.length > 0);
  const isWaiting = () => members.every(({ err }) => err.includes('cannot resolve rollcall-3'));
  await until(() => hasStarted() || isWaiting(), 'the pods start or wait', TIMEOUT_MS);
  expect(hasStarted()).toBe(false);
  pods.start('rollcall-3');
  await untilReady(pods, pods.names());
}, 240_000);

test('the StatefulSet sets the environment variables that a member needs', () => {
  const [{ env }] = renderMembers().template.spec.containers;
  const environment = Object.fromEntries(env.map(({ name, value }) => [name, value]));
  expect(environment).toMatchObject(MEMBER_ENVIRONMENT);
});

test("the release's archive renders the same as the directory, with the current image and no Secret", () => {
  expect(parse(read('Chart.yaml'))).toMatchObject({ version: VERSION, appVersion: VERSION });
  const manifests = render({ agent: AGENT });
  const archive = packChart(temporaryDirectory(), VERSION);
  expect(render({ agent: AGENT }, 'rollcall', archive)).toEqual(manifests);
  const images = JSON.stringify(manifests).match(/(?<="image":")[^"]+/g);
  expect([...new Set(images)]).toEqual([`rollcall:${VERSION}`]);
  expect(manifests.map(({ kind }) => kind)).not.toContain('Secret');
});

test("members mount their certificate and the admin token, but not the CA's key", () => {
  const keys = JSON.stringify(renderMembers().template.spec.volumes).match(/(?<="key":")[^"]+/g);
  expect(keys).toEqual(['ca.crt', 'tls.crt', 'tls.key', 'token']);
});

test('the manifests pass strict Kubernetes schema validation', (context) => {
  const validate = (...args: string[]) =>
    spawnSync('kubernetes-validate', args, { encoding: 'utf8' });
  skipIfMissing(
    context,
    validate('--version').status === 0 ? undefined : 'needs kubernetes-validate',
  );
  // Custom resources have their own schemas.
  const examples = ['deployment', 'disk', 'claim'].flatMap((name) =>
    parseAllDocuments(read(`examples/${name}.yaml`)).map((document): Manifest => document.toJS()),
  );
  const builtInManifests = [...render(), ...render(ALL_FEATURES), ...examples].filter(
    ({ apiVersion }) => !/^(cert-manager|monitoring)\./.test(apiVersion),
  );
  const file = join(temporaryDirectory(), 'all.yaml');
  writeFileSync(file, builtInManifests.map((manifest) => JSON.stringify(manifest)).join('\n---\n'));
  const { status, stdout, stderr } = validate('--strict', file);
  expect(status, stdout + stderr).toBe(0);
}, 240_000);

test("members mount the cert-manager certificate, which has a member's URI and key usages", async () => {
  const spec = findManifest(render(ALL_FEATURES), 'Certificate').spec as CertificateSpec;
  const { volumes } = renderMembers(ALL_FEATURES).template.spec;
  expect(volumes[0]).toHaveProperty('projected.sources.0.secret.name', spec.secretName);
  expect(spec.usages).toEqual(['digital signature', 'server auth', 'client auth']);
  const authority = await mintAuthority('rollcall', 1);
  const { cert } = await issueMemberCertificate(authority, 'any', {
    cluster: 'rollcall',
    hosts: [],
  });
  const names = new X509Certificate(cert).subjectAltName!.split(', ');
  expect(spec.uris.map((uri) => `URI:${uri}`)).toEqual(
    names.filter((name) => name.startsWith('URI:')),
  );
});

test('the documented, generated and cert-manager certificates cover every host name of the members', () => {
  const hosts = ['', '.here', '.here.svc', '.here.svc.cluster.local']
    .map((suffix) => `rollcall${suffix}`)
    .concat('*.rollcall-members.here.svc.cluster.local');
  const commands = findBlock('docs/operations/kubernetes.md', 'cert member', 'sh');
  expect(commands.replaceAll('$NAMESPACE', 'here').match(/(?<=--host "?)[^\s"]+/g)).toEqual(hosts);
  const allHosts = ['localhost', ...hosts];
  expect(findManifest(render(ALL_FEATURES), 'Certificate')).toHaveProperty(
    'spec',
    expect.objectContaining({
      dnsNames: [...allHosts, 'a.example'],
      ipAddresses: ['10.0.0.9', 'fd00::9'],
    }),
  );
  expect(findManifest(render(), 'Job', 'rollcall-prepare')).toHaveProperty(
    'spec.template.spec.containers.0.env.0.value',
    expect.stringContaining(JSON.stringify(allHosts)),
  );
});

test('neither more members nor a renewed certificate restart a pod', () => {
  const grown = renderMembers({ voters: 5, learners: 2, tls: { extraHosts: ['a.example'] } });
  expect(grown).toEqual({ ...renderMembers(), replicas: 7 });
});

test('backups give each member a second volume', () => {
  const { template, volumeClaimTemplates } = renderMembers(ALL_FEATURES);
  const [{ env, volumeMounts }] = template.spec.containers;
  const { value } = env.find(({ name }) => name === 'ROLLCALL_BACKUP_DIR')!;
  expect(volumeMounts).toContainEqual({ name: 'backups', mountPath: value });
  expect(volumeClaimTemplates.map(({ metadata }) => metadata.name)).toEqual(['data', 'backups']);
});

test('the recovery pod has the volume, mount path, image and security context of the first member', () => {
  const { spec } = parse(read('examples/disk.yaml'));
  const { template, volumeClaimTemplates } = renderMembers();
  const claimName = `${volumeClaimTemplates[0]!.metadata.name}-rollcall-0`;
  expect(spec.volumes[0].persistentVolumeClaim).toEqual({ claimName });
  expect(parse(read('examples/claim.yaml'))).toMatchObject({
    ...volumeClaimTemplates[0],
    metadata: { name: claimName },
  });
  const [member] = template.spec.containers;
  const [container] = spec.containers;
  expect(container.volumeMounts).toEqual([member.volumeMounts[0]]);
  expect(container.image).toBe(`rollcall:${VERSION}`);
  expect(spec.securityContext).toEqual(template.spec.securityContext);
  expect(container.securityContext).toEqual(member.securityContext);
});

test('an empty list of network peers admits nobody, although an empty `from` would admit all', () => {
  const manifests = render({ networkPolicy: { enabled: true, clients: [], http: [] } });
  const ownPod = { podSelector: {} };
  expect(findManifest(manifests, 'NetworkPolicy').spec).toMatchObject({
    ingress: [{ from: [ownPod] }, { from: [ownPod, ownPod] }],
  });
});

test('the PrometheusRule has the rule file unchanged', () => {
  expect(findManifest(render(ALL_FEATURES), 'PrometheusRule').spec).toEqual(parse(RULES));
});

test('releases have valid and distinct names, and select only their own pods', () => {
  const releases = ['a', '1', 'a.b', 'a-b', 'x'.repeat(31), 'x'.repeat(52), 'x'.repeat(53)];
  const names = releases.flatMap((release) => {
    const manifests = render(ALL_FEATURES, release);
    for (const labels of JSON.stringify(manifests).match(/{"app\.kubernetes\.io[^}]+}/g)!)
      expect(JSON.parse(labels)['app.kubernetes.io/instance']).toBe(release);
    // The name of a role may be longer, and may contain a colon.
    return manifests.map(({ kind, metadata }) => `${kind}/${metadata.name.replace(/:here$/, '')}`);
  });
  // Kubernetes appends 11 characters to the name of a StatefulSet, in a label of at most 63.
  for (const name of names) expect(name).toMatch(/\/[a-z][a-z0-9-]{0,51}$/);
  expect(new Set(names).size).toBe(names.length);
});

test('without voters, the chart runs only the agent', () => {
  const manifests = render(ONLY_AGENT);
  const lasting = manifests.filter(({ metadata }) => metadata.name !== 'rollcall-prepare');
  expect(lasting.map(({ kind }) => kind)).toEqual(['DaemonSet']);
});

test('an upgrade of the members does not change the agents, which are replaced only on deletion', () => {
  const renderAgents = (values = {}) =>
    findManifest(render({ agent: AGENT, ...values }), 'DaemonSet', 'rollcall-agent');
  expect(renderAgents({ image: { tag: 'next' }, voters: 5 })).toEqual(renderAgents());
  expect(renderAgents()).toHaveProperty('spec.updateStrategy', { type: 'OnDelete' });
});

test("the Cluster Autoscaler does not evict an agent before its node's callers", () => {
  const agent = { ...AGENT, podAnnotations: { owner: 'platform' } };
  const annotations = { 'cluster-autoscaler.kubernetes.io/enable-ds-eviction': 'false' };
  expect(findManifest(render({ agent }), 'DaemonSet', 'rollcall-agent')).toMatchObject({
    spec: { template: { metadata: { annotations } } },
  });
});

test('the Service for DNS forwarders has the client ports of the ready members only', () => {
  const findSpec = (name: string) => findManifest(render(ALL_FEATURES), 'Service', name).spec;
  expect(findSpec('rollcall-ready')).not.toHaveProperty('publishNotReadyAddresses');
  expect(findSpec('rollcall')).toMatchObject(findSpec('rollcall-ready'));
});

test('the external Service is off by default, and it and its network policy have only the listed ports', () => {
  const findService = (values = {}) => findManifest(render(values), 'Service', 'rollcall-external');
  expect(findService()).toBeUndefined();
  expect(findService(EXTERNAL).spec).toMatchObject({ ports: [{ port: 8655 }] });
  expect(findService(ALL_FEATURES).spec).toMatchObject({
    ports: [{ port: 8655 }, { port: 53 }],
    loadBalancerSourceRanges: ['10.0.0.0/16'],
    publishNotReadyAddresses: true,
  });
  expect(findManifest(render(ALL_FEATURES), 'NetworkPolicy')).toHaveProperty('spec.ingress.2', {
    from: [{ ipBlock: { cidr: '10.0.0.0/16' } }],
    ports: [
      { port: 'clients', protocol: 'TCP' },
      { port: 8600, protocol: 'UDP' },
    ],
  });
});

test('members get an API token only for the issuer, and no role', () => {
  const pod = (enabled: boolean) =>
    renderMembers({ serviceAccountIssuer: { enabled } }).template.spec;
  expect(pod(true)).toMatchObject({
    serviceAccountName: 'rollcall',
    automountServiceAccountToken: true,
  });
  expect(pod(false)).toMatchObject({ automountServiceAccountToken: false });
  const bindings = render().filter(({ kind }) => kind.endsWith('RoleBinding'));
  expect(bindings).toMatchObject([{ subjects: [{ name: 'rollcall-prepare' }] }]);
});

test('a mirror of one namespace has a role only there, and needs no members in its release', () => {
  const mirror = { enabled: true, namespace: 'shop', endpoints: ['10.0.0.1:8655'] };
  const manifests = render({ voters: 0, mirror });
  expect(
    manifests.filter(({ metadata }) => metadata.name === 'rollcall-mirror:here'),
  ).toMatchObject([
    { kind: 'Role', metadata: { namespace: 'shop' } },
    { kind: 'RoleBinding', metadata: { namespace: 'shop' } },
  ]);
  expect(
    findManifest(render(ALL_FEATURES), 'ClusterRoleBinding', 'rollcall-mirror:here'),
  ).toBeDefined();
});

test('with an existing cert-manager issuer, the chart creates no CA', () => {
  const issuerRef = { kind: 'ClusterIssuer', name: 'corp' };
  const manifests = render({ tls: { certManager: true, issuerRef } });
  expect(manifests.filter(({ apiVersion }) => apiVersion.startsWith('cert-manager'))).toMatchObject(
    [{ kind: 'Certificate', spec: { issuerRef } }],
  );
});

test("every pod has its component's labels and annotations", () => {
  const own = (owner: string) => ({ podLabels: { owner }, podAnnotations: { owner } });
  const manifests = render({
    members: own('StatefulSet'),
    jobs: own('Job'),
    agent: { ...AGENT, ...own('DaemonSet') },
    mirror: { enabled: true, ...own('Deployment') },
  });
  const pods = manifests.filter(({ kind, spec }) => kind === 'Pod' || 'template' in (spec ?? {}));
  expect(pods).toHaveLength(6);
  for (const pod of pods) {
    const owner = pod.kind === 'Pod' ? 'Job' : pod.kind;
    const template = { metadata: { labels: { owner }, annotations: { owner } } };
    expect(pod).toMatchObject(pod.kind === 'Pod' ? template : { spec: { template } });
  }
});

test('without fsGroup, no pod but the agent names a user or a group', () => {
  const manifests = render({ podSecurityContext: { fsGroup: null }, mirror: { enabled: true } });
  expect(JSON.stringify(manifests)).not.toMatch(/"(runAsUser|runAsGroup|fsGroup)"/);
});

test('a parent chart can enable and disable the chart, and pass global values', () => {
  const parent = temporaryDirectory();
  cpSync(CHART_DIR, join(parent, 'charts/rollcall'), { recursive: true });
  const dependencies = [{ name: 'rollcall', version: '*', condition: 'rollcall.enabled' }];
  const chart = { apiVersion: 'v2', name: 'platform', version: '1.0.0', dependencies };
  writeFileSync(join(parent, 'Chart.yaml'), JSON.stringify(chart));
  const renderParent = (enabled: boolean) =>
    render({ global: { team: 'a' }, rollcall: { enabled } }, 'rollcall', parent);
  expect(renderParent(true)).toEqual(render());
  expect(renderParent(false)).toEqual([]);
});

test.each([
  [{ voters: 4 }, 'voters'],
  [{ voters: 0 }, 'agent.endpoints'],
  [{ replicas: 5 }, 'replicas'],
  [{ backups: { enable: true } }, 'enable'],
  [{ agent: { enabled: true } }, 'agent.allowedNetworks'],
  [{ tls: { certManager: true, existingSecret: 'own' } }, 'choose one'],
  [{ tls: { extraHosts: ['a'], existingSecret: 'own' } }, 'tls.extraHosts'],
  [{ members: { extraEnv: [{ name: 'ROLLCALL_LISTEN', value: '::' }] } }, '--listen'],
  [
    { agent: { ...AGENT, extraEnv: [{ name: 'ROLLCALL_AGENT_DATA_DIR', value: '/' }] } },
    '--data-dir',
  ],
  [{ ...ONLY_AGENT, backups: { enabled: true } }, 'apply only to members'],
  [{ ...ONLY_AGENT, networkPolicy: { enabled: true } }, 'apply only to members'],
  [{ ...ONLY_AGENT, tls: { existingSecret: 'own' } }, 'apply only to members'],
  [{ enabled: false }, 'condition: rollcall.enabled'],
  [{ agent: { ...AGENT, image: { tag: '' } } }, 'agent.image.tag'],
  [{ voters: 0, mirror: { enabled: true } }, 'mirror.endpoints'],
  [{ tls: { issuerRef: { name: 'corp' } } }, 'tls.certManager'],
  [{ tls: { certManager: true, issuerRef: { kind: 'Issuer' } } }, 'name'],
  [{ jobs: { podLabels: { 'app.kubernetes.io/component': 'member' } } }, 'podLabels'],
  [{ externalService: { enabled: true } }, 'tls.extraHosts'],
  [{ ...ONLY_AGENT, externalService: { enabled: true } }, 'apply only to members'],
  [{ ...EXTERNAL, networkPolicy: { enabled: true } }, 'externalService.sourceRanges'],
  [{ ...EXTERNAL, externalService: { enabled: true, ports: ['members'] } }, 'clients, http'],
  [
    {
      ...EXTERNAL,
      externalService: { enabled: true, type: 'NodePort', sourceRanges: ['10.0.0.0/8'] },
    },
    'nothing enforces',
  ],
  [{ prometheus: { rules: 'rules.yaml' } }, '--set-file'],
])('the values %j are refused', (values, message) => {
  expect(() => render(values)).toThrow(message);
});

interface CertificateSpec {
  readonly secretName: string;
  readonly dnsNames: readonly string[];
  readonly usages: readonly string[];
  readonly uris: readonly string[];
}

test.for([
  ['Job', 'rollcall-prepare'],
  ['Job', 'rollcall-configure'],
  ['Pod', 'rollcall-test'],
] as const)('the %s %s lists each member as an endpoint', ([kind, name]) => {
  const value = [0, 1, 2]
    .map((ordinal) => `rollcall-${ordinal}.rollcall-members.here.svc.cluster.local:8655`)
    .join();
  expect(findManifest(render(), kind, name)).toHaveProperty(
    `${kind === 'Job' ? 'spec.template.' : ''}spec.containers.0.env`,
    expect.arrayContaining([{ name: 'ROLLCALL_ENDPOINTS', value }]),
  );
});

test('spreading over nodes does not depend on zone labels', () => {
  // The scheduler ignores all constraints of a pod for a node that lacks the key of one.
  for (const requireSeparateNodes of [false, true]) {
    const { affinity, topologySpreadConstraints } = renderMembers({
      members: { requireSeparateNodes },
    }).template.spec as Record<string, unknown>;
    expect(JSON.stringify(affinity)).toContain('kubernetes.io/hostname');
    expect(topologySpreadConstraints).toHaveLength(1);
  }
});
