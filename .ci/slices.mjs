/**
 * The slices of the test suite, and the tools that each needs. A slice is a directory of slow tests,
 * which `.ci/run` runs only if it is named. `node .ci/slices.mjs [SLICE...|--release]` prints two
 * lines for that script: the Debian packages and the PyPI packages of the slices.
 */
import { fileURLToPath } from 'node:url';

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
  'libnetty-tcnative-java',
  'libnetty-tcnative-jni',
  'libperfmark-java',
  'libgeronimo-annotation-1.3-spec-java',
  'libgoogle-gson-java',
];
const PODMAN = ['iptables', 'podman', 'runc', 'netavark', 'busybox-static'];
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
 * The slices by their directory under test/. `.ci/run` always installs the packages of e2e/core and
 * compat/sdks/quick.
 *
 * @type {Record<string, { debian?: string[], pypi?: string[] }>}
 */
export const SLICES = {
  'e2e/agent': {},
  'e2e/cli': {},
  'e2e/cluster': { debian: [...ZOOKEEPER, ...JAVA, ...PYTHON_GRPC] },
  'e2e/diagnostics': { debian: ['iproute2'] },
  'e2e/examples': {
    debian: ['redis-server', 'iproute2', 'iputils-arping', 'bind9-dnsutils', 'zstd'],
  },
  'e2e/client': { debian: ['iproute2'] },
  'e2e/ui': { debian: ['nginx-light', 'libnss3-tools'] },
  'compat/agent': {
    debian: [...JAVA, 'iproute2', 'golang-go', 'nginx-light', 'redis-server', 'systemd'],
  },
  'compat/callers': {
    debian: [...JAVA, ...PODMAN, 'golang-go', 'iproute2', 'haproxy', 'nginx-light', 'curl'],
  },
  'compat/consul': { debian: ['golang-go'] },
  'compat/consul-locks': { debian: ['iproute2'] },
  'compat/consul-migration': { debian: ['iproute2', 'systemd', 'curl', 'jq'] },
  'compat/containers': {
    debian: [...PODMAN, 'iproute2', 'docker.io'],
  },
  'compat/eureka': { debian: [...JAVA, 'prometheus'] },
  'compat/frameworks': { debian: [...JAVA, 'golang-go', 'nginx-light', 'caddy', 'curl'] },
  'compat/guides': { debian: ['iproute2', 'systemd', 'curl', 'nginx-light', 'haproxy'] },
  'compat/keycloak': { debian: JAVA },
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
  'compat/platforms': { debian: ['wine', 'wine64', 'binutils-mingw-w64-x86-64'] },
  'compat/primaries': { debian: ['iproute2', 'redis-server', 'pgbouncer'] },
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
  'compat/client': { debian: ['nginx-light'] },
  'compat/sdks': { debian: ['iproute2', 'vde-switch', 'vde-wirefilter', 'curl'] },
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
  'compat/site': {},
  'compat/upgrade': { debian: ['curl'] },
  'compat/xds': { debian: ['golang-go', ...JAVA] },
  'compat/zookeeper': { debian: [...ZOOKEEPER, ...JAVA] },
  'robustness/coherence': {},
  'robustness/crash-points': {},
  'robustness/disks': { debian: ['iproute2'] },
  'robustness/feature-pairs': {},
  'robustness/fuzz': {},
  'robustness/links': { debian: ['iproute2', 'vde-switch', 'vde-wirefilter', 'curl'] },
  'robustness/load': {},
  'robustness/many-seeds': {},
  'robustness/model-check': { debian: ['spin', 'gcc'] },
  'robustness/network': { debian: ['iproute2'] },
  'robustness/planted-bugs': {},
  'robustness/processes': { debian: ['iproute2'] },
  'robustness/recovery': { debian: PYTHON_GRPC },
  'robustness/release-soak': {
    debian: ['iproute2', 'systemd', 'curl', 'golang-go', 'default-jdk-headless'],
  },
  'robustness/rollouts': {},
  'robustness/simulation': {},
  'robustness/soak': {},
  'robustness/storage': {},
};

/** The slices that `npm run test:release` runs whole. */
export const RELEASE_SLICES = [
  'compat/packages',
  'robustness/recovery',
  'compat/upgrade',
  'compat/sdks',
  'e2e/cli',
  'robustness/storage',
  'robustness/crash-points',
  'robustness/simulation',
  'robustness/feature-pairs',
];

/** By slice, the file in which `npm run test:release` runs real programs of a foreign protocol. */
export const RELEASE_PROGRAMS = {
  'compat/consul': 'clients.test.ts',
  'compat/eureka': 'clients.test.ts',
  'compat/proxies': 'dns.test.ts',
  'compat/xds': 'envoy.test.ts',
  'compat/zookeeper': 'clients.test.ts',
};

function printPackages(args) {
  const isRelease = args.join() === '--release';
  const names = isRelease ? [...RELEASE_SLICES, ...Object.keys(RELEASE_PROGRAMS)] : args;
  const unknown = names.find((name) => !Object.hasOwn(SLICES, name));
  if (unknown !== undefined) {
    const known = Object.keys(SLICES).join(', ');
    process.stderr.write(`ci: unknown slice "${unknown}": use one of ${known}\n`);
    return 2;
  }
  for (const source of ['debian', 'pypi'])
    process.stdout.write(`${names.flatMap((name) => SLICES[name][source] ?? []).join(' ')}\n`);
  return 0;
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  process.exitCode = printPackages(process.argv.slice(2));
