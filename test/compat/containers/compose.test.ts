/** Runs cluster/compose and the guide's commands for it, with Docker, Compose and local images. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, type TestContext, test } from 'vitest';
import { ensureNodeInstalled } from '../../../scripts/node.mjs';
import { root } from '../../../scripts/staleness.mjs';
import { MAIN } from '../../support/clusters/processes.js';
import { installFromConda } from '../../support/consul/programs.js';
import { describeMissingEngine, RealEngine } from '../../support/containers/real-engine.js';
import { findShellBlock } from '../../support/docs/blocks.js';
import { Hosts } from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { hasCommand } from '../../support/system/languages.js';

const GUIDE = 'docs/guides/containers.md';
const NODE_VERSION = '26.10.0';
const TIMEOUT = { timeout: 900_000 };

const poll = <T>(read: () => T) => expect.poll(read, { timeout: 60_000, interval: 500 });

async function setUp(context: TestContext) {
  skipIfMissing(context, describeMissingEngine('docker'));
  skipIfMissing(context, hasCommand('micromamba') ? undefined : 'requires micromamba');
  const dir = temporaryDirectory();
  const [compose] = await installFromConda(dir, 'docker-compose', '2.40.1');
  const hosts = new Hosts();
  onTestFinished(() => hosts.close());
  hosts.add('h1', '10.79.0.1/24');
  const engine = new RealEngine('docker', hosts.getNamespaceName('h1'));
  await engine.setUp();
  const launcher = `#!/bin/sh\nexec '${process.execPath}' '${MAIN}' "$@"`;
  writeFileSync(join(dir, 'rollcall'), launcher, { mode: 0o755 });
  writeFileSync(join(dir, 'update.sh'), findShellBlock(GUIDE, '--no-recreate'));
  const shell = (script: string) =>
    engine.shell(`set -e; cd ${dir}; export HOME=$PWD TMPDIR=/run PATH=$PWD:$PATH\n${script}`);
  const build = (image: string, ...lines: string[]) =>
    shell(
      `DOCKER_BUILDKIT=0 docker build -t ${image} - <<'END'\nFROM node\n${lines.join('\n')}\nEND`,
    );
  const buildWeb = (version: string) =>
    build('web', `ENV VERSION=${version}`, 'CMD ["node", "web.mjs"]');
  /** Creates an image with a Node.js executable, its libraries and the test's programs. */
  const importNode = (image: string, version: string) => {
    const bin = join(ensureNodeInstalled(version), 'bin');
    return shell(`cp -a /run/image /run/node && cp ${root}/test/support/programs/compose/*.mjs /run/node
      cp -L --parents ${bin}/node $(ldd ${bin}/node | grep -o '/[^ ]*') /run/node
      tar -C /run/node -c . | docker import -c 'ENV PATH=${bin}:/bin' - ${image}; rm -r /run/node`);
  };
  await shell(`mkdir -p .docker/cli-plugins && ln -s ${compose} .docker/cli-plugins
    ln -s ${engine.socketPath} /run/docker.sock && cp ${root}/cluster/compose/compose.yaml .
    rollcall dev --members 1 --base-port 9655 >dev.log 2>&1 &`);
  await importNode('node', NODE_VERSION);
  await buildWeb('v1');
  await build('shop', 'CMD ["node", "shop.mjs"]');
  await poll(() => shell('cat dev.log')).toContain('ready');
  await shell(`exec 3>&2 >setup.log 2>&1; trap 'cat setup.log >&3' EXIT; {
    ${findShellBlock(GUIDE, 'docker network create')} } 3>&-`);
  return { shell, build, buildWeb, importNode };
}

test("the guide's rolling update fails no POST request", TIMEOUT, async (context) => {
  const { shell, build, buildWeb } = await setUp(context);
  const readCalls = async () => (await shell('docker logs shop-shop-1')).split('\n');
  const listIds = async (command: string) =>
    (await shell(command))
      .split('\n')
      .map((id) => id.slice(-12))
      .sort();
  const expectOnly = async (version: string) => {
    const replicas = await listIds('docker compose ps -q web | cut -c 1-12');
    expect(replicas).toHaveLength(2);
    await poll(() => listIds('rollcall instances web -o name')).toEqual(replicas);
    const { length } = await readCalls();
    await poll(async () => (await readCalls()).length).toBeGreaterThan(length + 50);
    const calls = await readCalls();
    expect(new Set(calls.slice(length))).toEqual(new Set([`fetch ${version}`, `http ${version}`]));
    expect(calls.filter((line) => line.includes('failed'))).toEqual([]);
  };
  await shell('docker compose run --detach --name one-off --env VERSION=one-off web');
  for (const version of ['v2', 'v3', 'v4']) {
    await buildWeb(version);
    await shell('sh update.sh');
    await expectOnly(version);
  }
  expect(await shell('docker inspect -f {{.State.Status}} one-off')).toBe('running');

  await build('web', 'CMD ["false"]');
  await expect(shell('sh update.sh')).rejects.toMatchObject({ code: 1 });
  await expectOnly('v4');
  console.log(`${(await readCalls()).length} calls, 0 failed`);

  // The same load detects an update without the recipe.
  await buildWeb('v5');
  await shell('docker compose up --detach web');
  await poll(async () => (await readCalls()).join()).toContain('failed');
});

test('NODE_USE_ENV_PROXY works in the versions that the guide names', TIMEOUT, async (context) => {
  const { shell, importNode } = await setUp(context);
  await shell('docker compose stop shop');
  const call = (flags = '', url = 'http://web.rollcall.internal/') =>
    shell(`docker compose run --rm -T ${flags} shop node shop.mjs ${url} </dev/null`);
  const unproxied = /^fetch failed: getaddrinfo.*\nhttp failed: getaddrinfo/;
  expect(await call()).toBe('fetch v1\nhttp v1');
  expect(await call('-e NODE_USE_ENV_PROXY=')).toMatch(unproxied);
  expect(await call('', 'https://web:3000/')).toMatch(/^fetch failed: .*403/);
  expect(await call('-e no_proxy=web', 'http://web:3000/')).toBe('fetch v1\nhttp v1');
  for (const [version, expected] of [
    ['20.20.2', unproxied],
    ['22.21.1', /^fetch v1\nhttp v1$/],
    ['24.4.1', /^fetch v1\nhttp failed: getaddrinfo/],
  ] as const) {
    await importNode('shop', version);
    expect(await call(), version).toMatch(expected);
  }
});
