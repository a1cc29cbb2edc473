/**
 * Runs every code block of the README as a reader would, but on different ports. A block in a
 * language that is not run here fails the test, because untested examples soon become wrong.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { SUGGESTED_COMMANDS } from '../../../../src/cli/demo/screen.js';
import { MAIN } from '../../../support/clusters/processes.js';
import { killProcessGroup } from '../../../support/docs/shell.js';
import { freeBasePort, freePorts } from '../../../support/network/ports.js';
import { pack } from '../../../support/system/npm-pack.js';
import { Process } from '../../../support/system/processes.js';

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
const README = readFileSync(join(ROOT, 'README.md'), 'utf8');
const run = promisify(execFile);

const BLOCKS = [...README.matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)].map(([, language, text]) => ({
  language: language!,
  text: text!,
}));

/** Returns the single code block in `language` that contains `marker`. */
function blockWith(language: string, marker: string): string {
  const found = BLOCKS.filter(
    (block) => block.language === language && block.text.includes(marker),
  );
  expect(found).toHaveLength(1);
  return found[0]!.text;
}

/** The script that `npm start` runs. */
const START: string = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).scripts.start;
const DEMO = blockWith('console', '$ npm start');
const REGISTER = blockWith('js', 'register(');
const DISCOVER = blockWith('js', 'discover(');
const WATCH = blockWith('js', 'watchInstances(');
const WORKER = blockWith('js', '.share(');
const WRAPPED = blockWith('console', 'rollcall register');
const AGENT = blockWith('sh', 'rollcall agent');

let dir: string;
let demo: Process;
let basePort: number;
const environment: NodeJS.ProcessEnv = { ...process.env, NO_COLOR: '1' };
delete environment.ROLLCALL_ENDPOINTS;

/** Starts a `rollcall` command in the demo's directory, without passing endpoints. */
function rollcall(...args: string[]): Process {
  const child = new Process(args, environment, { cwd: dir });
  onTestFinished(async () => {
    child.kill('SIGTERM');
    await child.ended;
  });
  return child;
}

/**
 * Resolves with the first match of `pattern` in the child's stdout or stderr. Rejects if the child
 * exits first.
 */
function waitForOutput(child: ChildProcess, pattern: RegExp): Promise<string> {
  let output = '';
  return new Promise((resolve, reject) => {
    const onOutput = (text: string) => {
      output += text;
      const found = pattern.exec(output);
      if (found) resolve(found[0]);
    };
    child.stdout!.setEncoding('utf8').on('data', onOutput);
    child.stderr!.setEncoding('utf8').on('data', onOutput);
    child.once('exit', () => reject(new Error(`${pattern} not seen in:\n${output}`)));
  });
}

function startProgram(command: string, args: readonly string[]): ChildProcess {
  const child = spawn(command, args, { cwd: dir, env: environment });
  onTestFinished(() => void child.kill('SIGKILL'));
  return child;
}

function startModule(name: string, text: string): ChildProcess {
  writeFileSync(join(dir, name), text);
  return startProgram(process.execPath, [name]);
}

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-readme-'));
  writeFileSync(join(dir, 'package.json'), '{}');
  mkdirSync(join(dir, 'node_modules'));
  symlinkSync(ROOT, join(dir, 'node_modules', 'rollcall'));
  symlinkSync(join(ROOT, 'node_modules', 'express'), join(dir, 'node_modules', 'express'));
  basePort = await freeBasePort();
  const args = ['dev', '--demo', '--base-port', String(basePort)];
  demo = new Process(args, environment, { cwd: dir, withInput: true });
  await demo.until(({ lines }) => lines.find((line) => line.startsWith('ready  ')));
});

afterAll(async () => {
  demo.kill('SIGTERM');
  const { code } = await demo.ended;
  const hasLeftoverFiles = existsSync(join(dir, '.rollcall'));
  rmSync(dir, { recursive: true, force: true });
  expect({ code, left: hasLeftoverFiles }).toEqual({ code: 0, left: false });
});

test('the README contains only the code blocks that tests run', () => {
  // test/compat/packages/git.test.ts runs the block that installs, and
  // test/compat/sdks/main-readme.test.ts those for Python and Go.
  expect(BLOCKS.map(({ language }) => language).join(' ')).toBe(
    'console sh js js js js sh python python sh go go console sh',
  );
  expect(START).toBe('exec node dist/command/main.js dev --demo');
});

test('npm start stops all its processes when npm receives SIGTERM', async () => {
  const projectDir = join(dir, 'started');
  mkdirSync(projectDir);
  writeFileSync(join(projectDir, 'package.json'), JSON.stringify({ scripts: { start: START } }));
  symlinkSync(join(ROOT, 'dist'), join(projectDir, 'dist'));
  const port = String(await freeBasePort());
  const args = ['start', '--', '--base-port', port];
  const npm = spawn('npm', args, { cwd: projectDir, env: environment, detached: true });
  onTestFinished(() => killProcessGroup(npm.pid!));
  await waitForOutput(npm, /^ready /m);
  // npm's output closes only after the last process that could write to it has exited.
  const closed = new Promise<boolean>((resolve) => npm.once('close', () => resolve(true)));
  npm.kill('SIGTERM');
  const timeout = new Promise<boolean>((resolve) => setTimeout(resolve, 15_000, false));
  expect(await Promise.race([closed, timeout])).toBe(true);
});

describe('the README demo', () => {
  test('the demo prints the title, UI address and join events that the README shows', async () => {
    const title = DEMO.split('\n').find((line) => line.startsWith('Rollcall demo'));
    expect(demo.lines).toContain(title);
    expect(demo.lines.some((line) => /^ui {5}http:\S+\/ui\/$/.test(line))).toBe(true);
    for (const id of ['red', 'green', 'blue']) {
      const joined = new RegExp(
        `^[\\d:]{8} join   web/${id}\\s+127\\.0\\.0\\.1:\\d+\\s+rev \\d+(  caller notified in \\d+ ms)?$`,
      );
      await demo.until(({ lines }) => lines.find((line) => joined.test(line)));
    }
  });

  test('pressing s in the demo drains and deregisters a server, which then registers again', async () => {
    demo.child.stdin!.write('s');
    for (const expectedText of ['change web/blue  DRAINING', 'leave  web/blue  closed']) {
      const line = await demo.until(({ lines }) =>
        lines.find((text) => text.includes(expectedText)),
      );
      expect(line).toMatch(/rev \d+( {2}caller notified in \d+ ms)?$/);
    }
    const joins = ({ lines }: Process) => lines.filter((line) => line.includes('join   web/blue'));
    await demo.until((process) => joins(process)[1]);
  });

  test('pressing k in the demo kills the leader, writes pause briefly, and no request fails', async () => {
    demo.child.stdin!.write('k');
    const pattern = /leader r\d +writes paused for (\d+) ms, (\d+) caller requests failed/;
    const line = await demo.until(({ lines }) => lines.find((text) => pattern.test(text)));
    const [, gapMs, failed] = pattern.exec(line)!;
    expect(Number(failed)).toBe(0);
    expect(Number(gapMs)).toBeLessThan(5_000);
  });
});

describe("commands and programs run in the demo's directory", () => {
  test('the status, watch and register commands that the demo suggests work against it', async () => {
    expect(WRAPPED).toBe(`$ ${SUGGESTED_COMMANDS.at(-1)}\n`);
    const [status, watch, register] = SUGGESTED_COMMANDS.map((line) => {
      const [npx, no, name, ...args] = line.split(' ');
      expect([npx, no, name]).toEqual(['npx', '--no', 'rollcall']);
      return args;
    });
    expect((await rollcall(...status!).ended).out).toMatch(/^quorum +yes/m);
    const watchProcess = rollcall(...watch!);
    // Existing instances are printed as a snapshot. Wait for it, so that the join comes after it.
    await watchProcess.until(({ lines }) => lines.find((line) => line.trim() !== ''));
    const [port] = await freePorts(1);
    rollcall(...register!.map((word) => (word === '8000' ? String(port) : word)));
    const joined = await watchProcess.until(({ lines }) =>
      lines.find((line) => line.includes('join') && line.includes(String(port))),
    );
    expect(joined).toBeDefined();
  });

  test('the README agent example registers a Python server and calls it through the proxy', async () => {
    const [port, proxyPort] = await freePorts(2);
    // `rollcall dev` listens on the default ports of all the agent's other listeners.
    for (const name of ['http', 'consul', 'dns', 'xds'])
      expect(AGENT).toContain(`--${name}-port off`);
    const script = AGENT.replaceAll('npx --no rollcall', `"${process.execPath}" "${MAIN}"`)
      .replace(' agent ', ` agent --proxy-port ${proxyPort} `)
      .replaceAll('8001', `${port}`)
      .replace('8658', `${proxyPort}`);
    const env = { ...environment, XDG_STATE_HOME: dir };
    const shell = spawn('sh', ['-ec', script], { cwd: dir, env, detached: true });
    onTestFinished(() => killProcessGroup(shell.pid!));
    expect(await waitForOutput(shell, /Directory listing/)).toBeDefined();
  });

  test('the README server example registers itself and the caller example discovers it', async () => {
    const server = startModule('register.mjs', REGISTER);
    expect(await waitForOutput(server, /^.*REGISTERED.*$/m)).toMatch(
      /^\S+-\d+ REGISTERED http:\/\/\S+$/,
    );
    const caller = startModule('discover.mjs', DISCOVER);
    expect(await waitForOutput(caller, /^hi$/m)).toBe('hi');
  });

  test('the README watch example prints the join and the leave of a server', async () => {
    const watcher = startModule('watch.mjs', WATCH);
    await waitForOutput(watcher, /^snapshot \[/m);
    const server = startModule('register.mjs', REGISTER);
    const id = (await waitForOutput(watcher, /^join \S+$/m)).split(' ')[1];
    server.kill('SIGTERM');
    expect(await waitForOutput(watcher, new RegExp(`^leave ${id}$`, 'm'))).toBe(`leave ${id}`);
  });

  test('a second README worker takes over two of the four keys', async () => {
    const first = startModule('worker.mjs', WORKER);
    await waitForOutput(first, /(start \w\n){4}/);
    const second = startModule('worker.mjs', WORKER);
    const [stopped, started] = await Promise.all([
      waitForOutput(first, /(stop \w\n){2}/),
      waitForOutput(second, /(start \w\n){2}/),
    ]);
    const listKeys = (output: string) => output.match(/\w$/gm)!.sort();
    expect(listKeys(started)).toEqual(listKeys(stopped));
  });
});

test('the README install command names the tarball that npm pack creates', async () => {
  const { filename } = await pack(dir);
  expect(README).toContain(`npm install /PATH/${filename}`);
});

test('a member accepts the multi-machine serve command from the clustering guide', async () => {
  const members = readFileSync(join(ROOT, 'docs', 'operations', 'clustering.md'), 'utf8');
  const [, serve] = /^```sh\n(rollcall serve [^`]* --insecure [^`]*)^```$/m.exec(members)!;
  const ports = await freePorts(5);
  const tokens = serve!.replace(/\\\n/g, ' ').trim().split(/\s+/);
  const args = tokens.slice(1).map((word) =>
    word
      .replace('/var/lib/rollcall', join(dir, 'serve'))
      .replace(/10\.0\.0\.(\d):8656/g, (_, n) => `127.0.0.1:${ports[Number(n)]}`)
      .replace('10.0.0.1', '0.0.0.0'),
  );
  const portFlags = ['--client-port', String(ports[0]), '--http-port', String(ports[4])];
  const member = rollcall(...args, ...portFlags);
  await member.until(({ err }) =>
    err.includes('has full control of the member') ? true : undefined,
  );
  member.kill('SIGTERM');
  expect((await member.ended).code).toBe(0);
});

test('the command that the short help suggests prints the full help through npx', async () => {
  const npx = async (line: string) =>
    (await run('npx', ['--no', ...line.split(' ')], { cwd: ROOT })).stdout;
  const [, suggested] = /more options: (.*)/.exec(await npx('rollcall help'))!;
  expect(await npx(suggested!)).toContain('deregister [options]');
});

test('node_modules/.bin/rollcall prints the same help as the built CLI', async () => {
  const linked = join(ROOT, 'node_modules', '.bin', 'rollcall');
  const { stdout } = await run(linked, ['--help']);
  const direct = await run(process.execPath, [MAIN, '--help']);
  expect(stdout).toContain('Usage: rollcall');
  expect(stdout).toBe(direct.stdout);
});
