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

const FOLDER = join(root, 'cluster', 'docker');
const PATIENCE_MS = 120_000;

function build(folder) {
  npm(['pack', '--ignore-scripts', '--pack-destination', folder], { cwd: root });
  const dockerfile = join(FOLDER, 'Dockerfile');
  return buildImage({ dockerfile, context: folder, folder, node: ensureNodeInstalled('24') });
}

/**
 * Starts the members of the compose file and returns them by name. Each name resolves to its own
 * loopback address.
 */
function startMembers(image, folder) {
  const { services } = parse(readFileSync(join(FOLDER, 'compose.yaml'), 'utf8'), { merge: true });
  const members = Object.entries(services).filter(([, { image: of }]) =>
    of.startsWith('rollcall:'),
  );
  const network = `127.${16 + Math.floor(Math.random() * 200)}.${Math.floor(Math.random() * 250)}`;
  const hosts = members.map(([name], i) => `${network}.${i + 1} ${name}\n`);
  appendFileSync(join(image.root, 'etc/hosts'), hosts.join(''));
  const start = ([name, service]) => {
    const data = join(folder, `data-${name}`);
    mkdirSync(data, { mode: 0o700 });
    chownSync(data, ...image.user.split(':').map(Number));
    return [name, new Container(image, service, data)];
  };
  return new Map(members.map(start));
}

async function becomesTrue(look) {
  const deadline = performance.now() + PATIENCE_MS;
  while (!look()) {
    if (performance.now() > deadline) return false;
    await sleep(500);
  }
  return true;
}

let failed = 0;
function report(what, isSo, details = '') {
  if (!isSo) failed++;
  process.stdout.write(`${isSo ? 'yes' : 'NO '}  ${what}${isSo ? '' : `: ${details}`}\n`);
}

async function check(image, members) {
  const all = [...members.values()];
  const [one] = all;
  const status = () => one.exec('rollcall', 'status');
  report(
    `${all.length} containers form a cluster`,
    await becomesTrue(() => status().code === 0),
    status().out + all.map(({ log }) => log).join('\n'),
  );
  const ill = all.map((each) => each.exec(...image.healthcheck)).find(({ code }) => code !== 0);
  report('every container is healthy', ill === undefined, ill?.out);
  const first = one.exec('cat', '/proc/1/comm').out.trim();
  report('process 1 is tini', first === 'tini', first);
  const user = one.exec('id', '--user').out.trim();
  report('the container does not run as root', user === '10001', user);
  const { out } = one.exec('touch', '/usr/local/bin/x');
  report('only the data directory is writable', out.includes('Read-only file system'), out);
  one.exec('sh', '-c', '(sleep 0.1 &)');
  await sleep(1_000);
  const processes = one.exec('sh', '-c', 'cat /proc/[0-9]*/stat').out;
  report('exited processes are reaped and leave no zombies', !/\) Z /.test(processes), processes);
  const codes = await Promise.all(all.map((each) => each.stop()));
  report(
    'every container exits with code 0 on SIGTERM',
    codes.every((code) => code === 0),
    codes.join(),
  );
}

const folder = mkdtempSync(join(tmpdir(), 'rollcall-image-'));
let members = new Map();
try {
  const image = build(folder);
  const sizeOf = (path) => Number(run('du', ['--summarize', '--block-size=M', path]).split('M')[0]);
  const base = sizeOf(join(folder, 'bookworm'));
  process.stdout.write(`${base} MB of Debian, ${sizeOf(image.root) - base} MB on top\n`);
  members = startMembers(image, folder);
  await check(image, members);
} finally {
  for (const member of members.values()) await member.stop('SIGKILL').catch(() => {});
  rmSync(folder, { recursive: true, force: true });
}
process.exitCode = failed === 0 ? 0 : 1;
