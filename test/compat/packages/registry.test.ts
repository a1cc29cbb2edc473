/**
 * Publishes a scoped release to a private registry as the README says, and follows the documents that
 * install it. Like npm, the registry has an unrelated package named `rollcall`.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { findShellBlock } from '../../support/docs/blocks.js';
import { type DocsCluster, describeSecured, startDocsCluster } from '../../support/docs/cluster.js';
import { killProcessGroup } from '../../support/docs/shell.js';
import { freeBasePort } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { install } from '../../support/system/install.js';
import { type CodeBlock, readCodeBlocks } from '../../support/system/languages.js';
import {
  type NpmRegistry,
  startNpmRegistry,
  VERDACCIO,
} from '../../support/system/npm-registry.js';

const SCRIPT_TIMEOUT_MS = 600_000;
/** Only root builds the container image, which takes minutes. */
const RELEASE = `node --import 'data:text/javascript,process.getuid = () => 1000' '${join(root, 'scripts/release.mjs')}'`;
const INSTALL_COMMANDS = new Set(
  ['README.md', 'scripts/release/client/README.md'].flatMap(
    (page) => readFileSync(join(root, page), 'utf8').match(/(?<=`)npm install [^`]+/g)!,
  ),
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
  const child = spawn('bash', ['-ec', `exec >.output 2>&1\n${text}`], {
    cwd,
    env: { ...registry.env, TMPDIR: dir },
    detached: true,
    stdio: 'ignore',
    timeout: SCRIPT_TIMEOUT_MS,
  });
  const [code] = await once(child, 'exit');
  killProcessGroup(child.pid!);
  const output = readFileSync(join(cwd, '.output'), 'utf8');
  if (code !== 0) throw new Error(`exit code ${code}:\n${output}`);
  return output;
}

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-registry-'));
  const [home, clone] = [join(dir, 'verdaccio'), join(dir, 'rollcall')];
  for (const path of [join(home, 'lib'), clone]) mkdirSync(path, { recursive: true });
  writeFileSync(join(home, 'package.json'), '{}');
  skipReason = await install(home, [VERDACCIO]);
  if (skipReason !== undefined) return;
  const names = ['rollcall', '@initech/rollcall', '@initech/rollcall-client'];
  registry = await startNpmRegistry(home, names);
  await run(`echo '{ "name": "rollcall", "version": "9.0.0", "bin": "main.sh" }' > package.json
    printf '#!/bin/sh\\necho unrelated' > main.sh
    npm publish`);
  await run(
    findShellBlock('README.md', 'npm publish').replace('npm run release --', RELEASE),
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

test.for([...INSTALL_COMMANDS])('%s provides the SDK, also after an update', async (command) => {
  const output = await run(`echo {} > package.json
    ${command}
    npm update rollcall
    node -p "'connect is a ' + typeof require('rollcall').connect"
    cat node_modules/rollcall/README.md`);
  expect(output).toContain('connect is a function');
  if (command.includes('@npm:')) expect(output).not.toContain('acme');
  expect(registry.wasDownloaded('rollcall')).toBe(false);
});

/** Returns the shell commands that save a block's program, or that its reader types. */
function toCommands({ language, text }: CodeBlock): string {
  if (language === 'sh') return text;
  if (language === 'console') return text.match(/(?<=^\$ ).*\n/gm)!.join('');
  return `cat > ${/^\/\/ (\S+):/.exec(text)![1]} <<'END'\n${text}END\n`;
}

/** Returns the whole guide as one script, which waits for events where a reader takes time. */
async function createGuideScript(secured: DocsCluster): Promise<string> {
  const { ROLLCALL_ENDPOINTS, ROLLCALL_CA, ROLLCALL_TOKEN } = await secured.createEnv('admin');
  const asAdmin = `ROLLCALL_ENDPOINTS=${ROLLCALL_ENDPOINTS} ROLLCALL_CA=ca.crt ROLLCALL_TOKEN=${ROLLCALL_TOKEN}`;
  const untilPrinted = (text: string) =>
    `until grep -q '^${text}' ../.output; do kill -0 $!; sleep 0.2; done`;
  const script = readCodeBlocks('docs/guides/sdk.md')
    .map(toCommands)
    .join('')
    .replace('rollcall dev', `$& --base-port ${await freeBasePort()} &\n${untilPrinted('ready')}`)
    .replace('sleep 3', 'until npx --no rollcall instances orders | grep -q DOWN; do :; done')
    .replace('load=$!', `$&\n${untilPrinted('calling')}`)
    .replace('rollcall access', `cp ${ROLLCALL_CA} . && ${asAdmin} npx --no $&`)
    .replace(/10\.0\.0\.1:\S+/, ROLLCALL_ENDPOINTS!);
  // `rollcall dev` stops its members on SIGTERM.
  return `trap 'trap "" TERM; kill 0; wait' EXIT\n${script}`;
}

describeSecured('the guide "Write a service"', async () => {
  test('works from top to bottom', async () => {
    const secured = await startDocsCluster();
    onTestFinished(() => secured.close());
    const registered = secured.admin.discover('orders').ready({ timeoutMs: SCRIPT_TIMEOUT_MS });
    const [output] = await Promise.all([run(await createGuideScript(secured), dir), registered]);
    expect(output.match(/^\d+(?= order accepted$)/gm)).toEqual(['200', '201', '200', '200']);
    expect(output).toMatch(/DOWN +database critical/);
    expect(output).toMatch(/^0 of [1-9]\d* calls failed$/m);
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
