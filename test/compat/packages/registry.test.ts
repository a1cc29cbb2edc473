/**
 * Publishes a scoped release to a private registry as the guide says, and follows the documents
 * that install it. Like npm, the registry has an unrelated package named `rollcall`.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { findInlineCommand, findShellBlock } from '../../support/docs/blocks.js';
import { describeSecured } from '../../support/docs/cluster.js';
import { Project } from '../../support/docs/installation.js';
import { expectGuideToWork, runScript, SCRIPT_TIMEOUT_MS } from '../../support/docs/sdk-guide.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { install } from '../../support/system/install.js';
import {
  type NpmRegistry,
  startNpmRegistry,
  VERDACCIO,
} from '../../support/system/npm-registry.js';
import {
  getBinDir,
  installPackageManagers,
  PACKAGE_MANAGERS,
} from '../../support/system/package-managers.js';

/** Only root builds the container image, which takes minutes. */
const RELEASE = `node --import 'data:text/javascript,process.getuid = () => 1000' '${join(root, 'scripts/release.mjs')}'`;
const INSTALL_PAGE = 'docs/guides/install.md';
/** The commands that install from the registry. The other files run the rest. */
const INSTALL_COMMANDS = new Set(
  ['README.md', INSTALL_PAGE, 'scripts/release/client/README.md'].flatMap(
    (page) => readFileSync(join(root, page), 'utf8').match(/(?<=`)p?npm \w+ rollcall@npm:[^`]+/g)!,
  ),
);
const INSTALLATIONS = PACKAGE_MANAGERS.flatMap((manager) =>
  [...INSTALL_COMMANDS]
    .filter((command) => command.startsWith(`${manager.command} `))
    .map((command) => [manager.name, command, manager] as const),
);

let dir: string;
let registry: NpmRegistry;
let skipReason: string | undefined;
vi.setConfig({ testTimeout: 2 * SCRIPT_TIMEOUT_MS, hookTimeout: 2 * SCRIPT_TIMEOUT_MS });

/** Runs a script as a company with the scope `@initech` would, and returns its output. */
async function run(script: string, cwd = mkdtempSync(join(dir, 'project-'))): Promise<string> {
  const text = script
    .replace(/\bacme\b/g, 'initech')
    .replaceAll('https://npm.example.com', registry.url);
  return runScript(text, cwd, { ...registry.env, TMPDIR: dir });
}

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-registry-'));
  const [home, clone] = [join(dir, 'verdaccio'), join(dir, 'rollcall')];
  for (const path of [join(home, 'lib'), clone]) mkdirSync(path, { recursive: true });
  writeFileSync(join(home, 'package.json'), '{}');
  skipReason = (await install(home, [VERDACCIO])) ?? (await installPackageManagers(dir));
  if (skipReason !== undefined) return;
  const names = ['rollcall', '@initech/rollcall', '@initech/rollcall-client'];
  registry = await startNpmRegistry(home, names);
  await run(`echo '{ "name": "rollcall", "version": "9.0.0", "bin": "main.sh" }' > package.json
    printf '#!/bin/sh\\necho unrelated' > main.sh
    npm publish`);
  await run(
    findShellBlock(INSTALL_PAGE, 'npm publish').replace('npm run release --', RELEASE),
    clone,
  );
  // Publishing fills npm's cache, which would hide later downloads.
  rmSync(registry.env.npm_config_cache!, { recursive: true });
  for (const name of names) registry.backdate(name);
});

afterAll(async () => {
  await registry?.close();
  rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
});

beforeEach((context) => skipIfMissing(context, skipReason));

test.for(['initech', '@Initech', '@a/b', ''])('a release rejects the scope "%s"', (scope) =>
  expect(run(`${RELEASE} --scope '${scope}'`)).rejects.toThrow(`invalid --scope "${scope}"`),
);

test.for(INSTALLATIONS)(
  "with %s, `%s` runs the README's programs, also after an update and from the lock file",
  async ([, command, manager]) => {
    const cwd = mkdtempSync(join(dir, 'project-'));
    const output = await run(
      `export PATH=${getBinDir(dir, manager)}:$PATH
      echo {} > package.json
      ${command}
      ${manager.command} update rollcall
      rm -r node_modules
      ${manager.frozenInstall}
      node -p "'connect is a ' + typeof require('rollcall').connect"
      cat node_modules/rollcall/README.md`,
      cwd,
    );
    expect(output).toContain('connect is a function');
    expect(output).not.toContain('acme');
    expect(registry.wasDownloaded('rollcall')).toBe(false);
    await new Project(cwd, registry.env).expectReadmeToWorkWithTestCluster();
  },
);

test("the release's file of the SDK alone provides the SDK, also after an update", async () => {
  const command = findInlineCommand(INSTALL_PAGE, 'npm install rollcall@file:');
  const output = await run(`echo {} > package.json
    ${command.replace('../rollcall/', '../rollcall/release/')}
    npm update rollcall
    node -p "'connect is a ' + typeof require('rollcall').connect"`);
  expect(output).toContain('connect is a function');
  expect(registry.wasDownloaded('rollcall')).toBe(false);
});

describeSecured('the guide "Write a service"', async () => {
  test('works from top to bottom', async () => {
    await expectGuideToWork('docs/guides/sdk.md', (script) => run(script, dir));
    expect(registry.wasDownloaded('rollcall')).toBe(false);
  });
});

// This test is the last, because it downloads the unrelated package.
test('outside a project, npx downloads the unrelated package only without --no', async () => {
  await expect(run('npx --no rollcall help')).rejects.toThrow('canceled');
  expect(registry.wasDownloaded('rollcall')).toBe(false);
  expect(await run('npx rollcall help')).toContain('unrelated');
  await expect.poll(() => registry.wasDownloaded('rollcall')).toBe(true);
});
