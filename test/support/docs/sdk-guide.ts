/** Runs the guide "Write a service" from top to bottom, as its reader would. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { freeBasePort } from '../network/ports.js';
import { type CodeBlock, readCodeBlocks } from '../system/languages.js';
import { type DocsCluster, startDocsCluster } from './cluster.js';
import { killProcessGroup } from './shell.js';

export const SCRIPT_TIMEOUT_MS = 600_000;

/** Runs a script until a command fails, ends its background commands, and returns its output. */
export async function runScript(
  script: string,
  cwd: string,
  env: NodeJS.ProcessEnv,
): Promise<string> {
  const options = {
    cwd,
    env,
    detached: true,
    stdio: 'ignore',
    timeout: SCRIPT_TIMEOUT_MS,
  } as const;
  const child = spawn('bash', ['-ec', `exec >.output 2>&1\n${script}`], options);
  const [code] = await once(child, 'exit');
  killProcessGroup(child.pid!);
  const output = readFileSync(join(cwd, '.output'), 'utf8');
  if (code !== 0) throw new Error(`exit code ${code}:\n${output}`);
  return output;
}

/** Returns the shell commands that save a block's program, or that its reader types. */
function toCommands({ language, text }: CodeBlock): string {
  if (language === 'sh') return text;
  if (language === 'console') return text.match(/(?<=^\$ ).*\n/gm)!.join('');
  return `cat > ${/^\/\/ (\S+):/.exec(text)![1]} <<'END'\n${text}END\n`;
}

/** Returns the whole guide as one script, which waits for events where a reader takes time. */
async function createGuideScript(page: string, secured: DocsCluster): Promise<string> {
  const { ROLLCALL_ENDPOINTS, ROLLCALL_CA, ROLLCALL_TOKEN } = await secured.createEnv('admin');
  const asAdmin = `ROLLCALL_ENDPOINTS=${ROLLCALL_ENDPOINTS} ROLLCALL_CA=ca.crt ROLLCALL_TOKEN=${ROLLCALL_TOKEN}`;
  const untilPrinted = (text: string) =>
    `until grep -q '^${text}' ../.output; do kill -0 $!; sleep 0.2; done`;
  const script = readCodeBlocks(page)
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

/** Passes the guide to `run` as one script, and checks its output. Call it in `describeSecured`. */
export async function expectGuideToWork(
  page: string,
  run: (script: string) => Promise<string>,
): Promise<void> {
  const secured = await startDocsCluster();
  onTestFinished(() => secured.close());
  const registered = secured.admin.discover('orders').ready({ timeoutMs: SCRIPT_TIMEOUT_MS });
  const [output] = await Promise.all([run(await createGuideScript(page, secured)), registered]);
  expect(output.match(/^\d+(?= order accepted$)/gm)).toEqual(['200', '201', '200', '200']);
  expect(output).toMatch(/DOWN +database critical/);
  expect(output).toMatch(/^0 of [1-9]\d* calls failed$/m);
}
