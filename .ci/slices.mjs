/**
 * The slices of the test suite that CI runs in rotation, one for each commit, and the tools that
 * each needs. `node .ci/slices.mjs [SLICE]` prints the slice of this commit, or the named one, as
 * three lines for .ci/run: the arguments of the test runner, Debian packages, and PyPI packages.
 */
import { fileURLToPath } from 'node:url';
import { commitSeed } from '../test/tiers.mjs';

const PYTHON_GRPC = ['python3-grpcio', 'python3-grpc-tools'];
const GO_GRPC = [
  'golang-go',
  'protoc-gen-go',
  'protoc-gen-go-grpc',
  'golang-google-grpc-dev',
  'golang-google-protobuf-dev',
  'golang-github-golang-protobuf-1-5-dev',
];
const JAVA = ['default-jdk-headless', 'maven'];
const JAVA_GRPC = [
  'protobuf-compiler-grpc-java-plugin',
  'libgrpc-java',
  'libprotobuf-java',
  'libnetty-java',
  'libnetty-tcnative-jni',
  'libperfmark-java',
  'libgeronimo-annotation-1.3-spec-java',
  'libgoogle-gson-java',
];
const ZOOKEEPER = [
  'zookeeper',
  'libzookeeper-java',
  'libcurator-recipes-java',
  'libcurator-discovery-java',
  'python3-kazoo',
  'libzookeeper-mt-dev',
  'gcc',
];

/**
 * The CI slices. Each is a directory under test/ and takes at most about eight minutes; a slower
 * directory is split into `shards`. The packages for the e2e core tests (.ci/run) are always
 * installed.
 */
export const SLICES = {
  'e2e/agent': {},
  'e2e/cli': {},
  'e2e/cluster': { debian: [...ZOOKEEPER, ...JAVA, ...PYTHON_GRPC] },
  'e2e/diagnostics': { debian: ['iproute2'] },
  'e2e/examples': {
    debian: ['redis-server', 'iproute2', 'iputils-arping', 'bind9-dnsutils', 'zstd'],
  },
  'e2e/sdk': { debian: ['iproute2'] },
  'e2e/ui': { debian: ['nginx-light'] },
  'compat/agent': {
    debian: ['iproute2', 'golang-go', 'default-jdk-headless', 'redis-server', 'systemd'],
  },
  'compat/consul': { debian: ['golang-go'] },
  'compat/consul-locks': { debian: ['iproute2'] },
  'compat/consul-migration': { debian: ['iproute2', 'systemd', 'curl', 'jq'] },
  'compat/containers': {
    debian: ['iproute2', 'iptables', 'podman', 'runc', 'netavark', 'docker.io', 'busybox-static'],
  },
  'compat/eureka': { debian: [...JAVA, 'prometheus'] },
  'compat/frameworks': { debian: [...JAVA, 'golang-go', 'nginx-light', 'caddy', 'curl'] },
  'compat/guides': { debian: ['iproute2', 'systemd', 'curl', 'nginx-light', 'haproxy'] },
  'compat/kubernetes': { debian: ['iproute2'], pypi: ['kubernetes-validate==1.37.0'] },
  'compat/languages': {
    debian: ['zsh', 'fish', 'protobuf-compiler', ...PYTHON_GRPC, ...GO_GRPC, ...JAVA, ...JAVA_GRPC],
  },
  'compat/monitoring': {
    debian: ['prometheus', 'prometheus-alertmanager', 'prometheus-node-exporter'],
  },
  'compat/node': {},
  'compat/operations': { debian: ['iproute2', 'systemd', 'curl'] },
  'compat/packages': {},
  'compat/production': {
    debian: [
      'iproute2',
      'systemd',
      'curl',
      'jq',
      'zstd',
      'bind9-dnsutils',
      'prometheus',
      'prometheus-alertmanager',
    ],
  },
  'compat/proxies': { debian: ['haproxy', 'nginx-light', 'caddy', 'curl', 'bind9-dnsutils'] },
  'compat/regions': {
    debian: [
      'iproute2',
      'iputils-ping',
      'vde-switch',
      'vde-wirefilter',
      'systemd',
      'curl',
      'golang-go',
      ...JAVA,
    ],
  },
  'compat/rollouts': { debian: ['golang-go'] },
  'compat/secured': {
    debian: [
      'bind9-dnsutils',
      'zstd',
      'protobuf-compiler',
      ...PYTHON_GRPC,
      ...GO_GRPC,
      ...JAVA,
      ...JAVA_GRPC,
    ],
  },
  'compat/xds': { debian: ['golang-go', ...JAVA] },
  'compat/zookeeper': { debian: [...ZOOKEEPER, ...JAVA] },
  'robustness/disks': { debian: ['iproute2'] },
  'robustness/fuzz': {},
  'robustness/load': {},
  'robustness/model-check': { debian: ['spin', 'gcc'] },
  'robustness/network': { debian: ['iproute2'] },
  'robustness/processes': { debian: ['iproute2'] },
  'robustness/recovery': { debian: PYTHON_GRPC },
  'robustness/rollouts': {},
  'robustness/simulation': {},
  'robustness/soak': {},
  'robustness/storage': {},
};

/**
 * Test directories that are not in the CI rotation. CI always runs the first one, and a sample of
 * each of the next two.
 */
export const NOT_SLICED = [
  'e2e/core',
  'robustness/crash-points',
  'robustness/planted-bugs',
  'robustness/release-soak',
];

/** Lists the slices in the CI rotation, with a separate entry for each shard of a directory. */
function listSlices() {
  return Object.entries(SLICES).flatMap(([folder, { shards = 1, debian = [], pypi = [] }]) =>
    Array.from({ length: shards }, (_, i) => ({
      name: shards === 1 ? folder : `${folder}:${i + 1}`,
      args: [`test/${folder}/`, ...(shards === 1 ? [] : ['--shard', `${i + 1}/${shards}`])],
      debian,
      pypi,
    })),
  );
}

function printSlice(sliceName) {
  const slices = listSlices();
  const slice =
    sliceName === undefined
      ? slices[commitSeed() % slices.length]
      : slices.find(({ name }) => name === sliceName);
  if (slice === undefined) {
    const names = slices.map(({ name }) => name).join(', ');
    process.stderr.write(`ci: unknown slice "${sliceName}": use one of ${names}\n`);
    return 2;
  }
  for (const values of [slice.args, slice.debian, slice.pypi])
    process.stdout.write(`${values.join(' ')}\n`);
  return 0;
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  process.exitCode = printSlice(process.argv[2]);
