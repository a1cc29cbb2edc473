/**
 * Checks, without a Docker engine, that the image of cluster/docker is complete and that its
 * containers behave as the compose file specifies. Run it with `node test/tools/check-image.mjs`.
 * It needs root and `debootstrap`, and takes several minutes.
 */
import '../../scripts/setup.mjs';
import { appendFileSync, chownSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parse } from 'yaml';
import { ensureNodeInstalled } from '../../scripts/node.mjs';
import { npm } from '../../scripts/npm.mjs';
import { buildImage, run } from '../../scripts/release/rootfs.mjs';
import { root } from '../../scripts/staleness.mjs';
import { Container } from './container.mjs';

const DOCKER_DIR = join(root, 'cluster', 'docker');
const TIMEOUT_MS = 120_000;

function build(dir) {
  npm(['pack', '--ignore-scripts', '--pack-destination', dir], { cwd: root });
  const dockerfile = join(DOCKER_DIR, 'Dockerfile');
  return buildImage({ dockerfile, context: dir, folder: dir, node: ensureNodeInstalled('26') });
}

/**
 * Starts the members of the compose file and returns them by name. Each name resolves to its own
 * loopback address.
 */
function startMembers(image, dir) {
  const { services } = parse(readFileSync(join(DOCKER_DIR, 'compose.yaml'), 'utf8'), {
    merge: true,
  });
  const members = Object.entries(services).filter(([, { image: imageName }]) =>
    imageName.startsWith('rollcall:'),
  );
  const network = `127.${16 + Math.floor(Math.random() * 200)}.${Math.floor(Math.random() * 250)}`;
  const hosts = members.map(([name], i) => `${network}.${i + 1} ${name}\n`);
  appendFileSync(join(image.root, 'etc/hosts'), hosts.join(''));
  const [uid, gid] = image.user.split(':').map(Number);
  const containers = new Map();
  for (const [name, service] of members) {
    const data = join(dir, `data-${name}`);
    mkdirSync(data, { mode: 0o700 });
    chownSync(data, uid, gid);
    containers.set(name, new Container(image, service, data));
  }
  return containers;
}

async function waitUntil(condition) {
  const deadline = performance.now() + TIMEOUT_MS;
  while (!condition()) {
    if (performance.now() > deadline) return false;
    await sleep(500);
  }
  return true;
}

let failed = 0;
function report(description, isPassed, details = '') {
  if (!isPassed) failed++;
  process.stdout.write(
    `${isPassed ? 'yes' : 'NO '}  ${description}${isPassed ? '' : `: ${details}`}\n`,
  );
}

async function check(image, members) {
  const containers = [...members.values()];
  const [firstContainer] = containers;
  const status = () => firstContainer.exec('rollcall', 'status');
  report(
    `${containers.length} containers form a cluster`,
    await waitUntil(() => status().code === 0),
    status().out + containers.map(({ log }) => log).join('\n'),
  );
  const unhealthy = containers
    .map((container) => container.exec(...image.healthcheck))
    .find(({ code }) => code !== 0);
  report('every container is healthy', unhealthy === undefined, unhealthy?.out);
  const initProcess = firstContainer.exec('cat', '/proc/1/comm').out.trim();
  report('process 1 is tini', initProcess === 'tini', initProcess);
  const user = firstContainer.exec('id', '--user').out.trim();
  report('the container does not run as root', user === '10001', user);
  const { out } = firstContainer.exec('touch', '/usr/local/bin/x');
  report('only the data directory is writable', out.includes('Read-only file system'), out);
  firstContainer.exec('sh', '-c', '(sleep 0.1 &)');
  await sleep(1_000);
  const processes = firstContainer.exec('sh', '-c', 'cat /proc/[0-9]*/stat').out;
  report('exited processes are reaped and leave no zombies', !/\) Z /.test(processes), processes);
  const codes = await Promise.all(containers.map((container) => container.stop()));
  report(
    'every container exits with code 0 on SIGTERM',
    codes.every((code) => code === 0),
    codes.join(),
  );
}

const workDir = mkdtempSync(join(tmpdir(), 'rollcall-image-'));
let members = new Map();
try {
  const image = build(workDir);
  const sizeOf = (path) => Number(run('du', ['--summarize', '--block-size=M', path]).split('M')[0]);
  const base = sizeOf(join(workDir, 'bookworm'));
  process.stdout.write(`${base} MB of Debian, ${sizeOf(image.root) - base} MB on top\n`);
  members = startMembers(image, workDir);
  await check(image, members);
} finally {
  for (const member of members.values()) await member.stop('SIGKILL').catch(() => {});
  rmSync(workDir, { recursive: true, force: true });
}
process.exitCode = failed === 0 ? 0 : 1;
