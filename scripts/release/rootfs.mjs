/**
 * Builds the root file system of a container image from its Dockerfile, without a Docker engine.
 * Base images are recreated from Debian packages and conda-forge's Node.js; all other instructions
 * run as written. The image configuration (ENV, USER, ENTRYPOINT and so on) is returned to the
 * caller. Requires root and `debootstrap`.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const CA_BUNDLE = '/etc/ssl/certs/ca-certificates.crt';
/** Directories that Debian's slim images omit. */
const SLIM_EXCLUDED_PATHS = [
  'var/cache/apt',
  'var/lib/apt/lists',
  'usr/share/doc',
  'usr/share/man',
  'usr/share/locale',
];

/** The apt configuration of Docker's base images, which disables all package caching. */
const APT_NO_CACHE_CONFIG = [
  'Dir::Cache::pkgcache "";',
  'Dir::Cache::srcpkgcache "";',
  'Binary::apt-get::APT::Keep-Downloaded-Packages "false";',
  'DPkg::Post-Invoke { "rm -f /var/cache/apt/archives/*.deb || true"; };\n',
].join('\n');

/** Runs a command and returns its stdout. Throws if the command fails. */
export function run(command, args, env = process.env) {
  const { status, stdout, stderr, error } = spawnSync(command, args, {
    encoding: 'utf8',
    env,
    maxBuffer: 64 * 1024 * 1024,
  });
  if (status === 0) return stdout;
  throw error ?? new Error(`${command} ${args.join(' ')}:\n${stdout}${stderr}`.slice(-4_000));
}

/**
 * Builds all stages of a Dockerfile and returns the last one: its `root` directory and its image
 * configuration.
 *
 * In `options`, `context` is the build context for COPY, `folder` receives the root directories of
 * the stages, and `node` is a directory whose bin and lib contain Node.js and npm for the base
 * image.
 */
export function buildImage(options) {
  const stages = [];
  for (const [name, rest] of parseInstructions(readFileSync(options.dockerfile, 'utf8'))) {
    process.stderr.write(`${name} ${rest}\n`);
    if (name === 'FROM') stages.push(beginStage(rest, options));
    else applyInstruction(name, rest, stages, options);
  }
  return stages.at(-1);
}

/**
 * Parses a Dockerfile into [instruction, arguments] pairs. Joins continuation lines and drops
 * comments.
 */
function parseInstructions(dockerfile) {
  const lines = dockerfile.replaceAll(/^\s*#.*\n/gm, '').replaceAll('\\\n', ' ');
  return [...lines.matchAll(/^([A-Z]+)\s+(.*)$/gm)].map(([, name, rest]) => [name, rest.trim()]);
}

function beginStage(from, { folder, node }) {
  const [base, , name = 'last'] = from.split(' ');
  const [, suite] = /^(?:debian:|node:\d+-)(\w+)-slim$/.exec(base) ?? [];
  if (suite === undefined) throw new Error(`unsupported base image: ${base}`);
  const root = join(folder, name);
  run('cp', ['--archive', bootstrapDebian(suite, folder), root]);
  addLibraries(join(root, 'usr/local/lib'), node);
  if (base.startsWith('node:')) addNode(join(root, 'usr/local'), node);
  const defaultConfig = { env: {}, user: '0:0', entrypoint: [], cmd: [], healthcheck: [] };
  return { root, name, ...defaultConfig, checks: {}, ports: [], volumes: [] };
}

/**
 * Returns the root directory of a minimal Debian system. It is created once and shared by all
 * stages.
 */
function bootstrapDebian(suite, folder) {
  const root = join(folder, suite);
  if (existsSync(root)) return root;
  run('debootstrap', ['--variant=minbase', suite, root]);
  for (const path of SLIM_EXCLUDED_PATHS) rmSync(join(root, path), { recursive: true });
  writeFileSync(join(root, 'etc/apt/apt.conf.d/docker-clean'), APT_NO_CACHE_CONFIG);
  return root;
}

/**
 * Copies the shared libraries of conda-forge's Node.js into a stage. Docker's Node.js is a single
 * file that a Dockerfile may copy to any stage, so every stage gets the libraries.
 */
function addLibraries(target, node) {
  const libraries = run('ldd', [join(node, 'bin/node')]).matchAll(/=> (\S+)/g);
  for (const [, library] of libraries)
    if (library.startsWith(node)) run('cp', ['--dereference', library, target]);
}

function addNode(local, node) {
  for (const part of ['bin/node', 'bin/npm', 'lib'])
    run('cp', ['--archive', join(node, part), join(local, dirname(part))]);
}

function applyInstruction(name, rest, stages, { context }) {
  const stage = stages.at(-1);
  if (name === 'RUN') runStep(rest, stage);
  else if (name === 'COPY') copy(rest, stage, stages, context);
  else if (name === 'ENV') stage.env = parseEnvVariables(rest);
  else if (name === 'USER') stage.user = rest;
  else if (name === 'ENTRYPOINT') stage.entrypoint = JSON.parse(rest);
  else if (name === 'CMD') stage.cmd = JSON.parse(rest);
  else if (name === 'HEALTHCHECK') {
    stage.healthcheck = JSON.parse(rest.replace(/^.*?CMD /, ''));
    stage.checks = parseHealthcheckDurations(rest);
  } else if (name === 'EXPOSE') stage.ports = rest.split(' ');
  else if (name === 'VOLUME') stage.volumes = rest.split(' ');
  else throw new Error(`unsupported Dockerfile instruction: ${name}`);
}

/**
 * Converts HEALTHCHECK flags to image config fields. For example, `--start-period=1m` becomes
 * StartPeriod, in nanoseconds.
 */
function parseHealthcheckDurations(rest) {
  const matches = rest.matchAll(/--([a-z-]+)=(\d+)([sm])\b/g);
  const toPascalCase = (name) =>
    name.replace(/(?:^|-)([a-z])/g, (_, letter) => letter.toUpperCase());
  const toNanoseconds = (count, unit) => Number(count) * (unit === 'm' ? 60 : 1) * 1e9;
  return Object.fromEntries(
    [...matches].map(([, name, count, unit]) => [toPascalCase(name), toNanoseconds(count, unit)]),
  );
}

const parseEnvVariables = (text) =>
  Object.fromEntries([...text.matchAll(/(\w+)=(\S+)/g)].map(([, name, value]) => [name, value]));

/** Executes a RUN instruction in a chroot, with the host's network and CA certificates. */
function runStep(command, { root }) {
  for (const path of [CA_BUNDLE, '/etc/resolv.conf']) {
    const hostFileCopy = join(root, 'run', path);
    mkdirSync(dirname(hostFileCopy), { recursive: true });
    cpSync(path, hostFileCopy, { dereference: true });
  }
  const env = {
    PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
    HOME: '/root',
    DEBIAN_FRONTEND: 'noninteractive',
    NODE_EXTRA_CA_CERTS: `/run${CA_BUNDLE}`,
    STEP: command,
  };
  const steps = [
    `mount -t proc proc ${root}/proc`,
    `mount --bind ${root}/run/etc/resolv.conf ${root}/etc/resolv.conf`,
    `exec chroot ${root} /bin/sh -c "$STEP"`,
  ];
  run('/usr/bin/unshare', ['--mount', '/bin/sh', '-ec', steps.join('\n')], env);
  rmSync(join(root, 'run/etc'), { recursive: true });
}

/** Executes a COPY instruction. As in Docker, copying a directory copies its contents. */
function copy(rest, { root }, stages, context) {
  const [, from, source, target] = /^(?:--from=(\w+) )?(\S+) (\S+)$/.exec(rest);
  const base = from === undefined ? context : stages.find(({ name }) => name === from).root;
  const contents = source.endsWith('/') ? `${source}.` : source;
  run('/bin/sh', ['-c', `cp --archive ${join(base, '/')}${contents} ${join(root, target)}`]);
}
