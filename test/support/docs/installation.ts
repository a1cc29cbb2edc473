/** Projects that install Rollcall as a user would, and run the README's programs. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdtempSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, vi } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { startTestCluster } from '../clusters/in-process.js';
import { freeBasePort } from '../network/ports.js';
import { skipIfMissing } from '../runner/skip-if-missing.js';
import { envWithoutRepoNpmConfig } from '../system/install.js';
import {
  createPnpmEnv,
  getBinDir,
  installPackageManagers,
  NPM_11,
  type PackageManager,
} from '../system/package-managers.js';
import { findBlock } from './blocks.js';
import { killProcessGroup } from './shell.js';

const WAIT_OPTIONS = { timeout: 60_000, interval: 50 };
const SETUP_TIMEOUT_MS = 300_000;
const [DEV] = /^npx .*/m.exec(findBlock('README.md', ' git+', 'sh'))!;
/** The README's programs, each with a text that only its code block has. */
const PROGRAMS = {
  'server.mjs': '.register(',
  'caller.mjs': '.discover(',
  'watch.mjs': '.watchInstances(',
  'worker.mjs': '.share(',
};
const COMMIT = 'git -c user.name=test -c user.email=test@example.com commit --quiet --message=test';
const LATER_TAG = 'later';

/** A directory in which commands run with a user's environment. */
export class Project {
  readonly dir: string;
  #env: NodeJS.ProcessEnv;

  constructor(dir: string, env: NodeJS.ProcessEnv) {
    this.dir = dir;
    this.#env = env;
  }

  /** Runs a script until a command fails, and returns its standard output. */
  async run(script: string): Promise<string> {
    const options = { cwd: this.dir, env: this.#env, maxBuffer: 64 * 1024 * 1024 };
    return (await promisify(execFile)('bash', ['-ec', script], options)).stdout;
  }

  /** Starts a cluster with the installed command, and runs the README's programs against it. */
  async expectReadmeToWork(dev = DEV): Promise<void> {
    await this.#start(`${dev} --base-port ${await freeBasePort()}`, /^ready /m);
    await this.#runPrograms();
  }

  /** Runs the README's programs in a project that need not have the `rollcall` command. */
  async expectReadmeToWorkWithTestCluster(): Promise<void> {
    await this.startTestCluster();
    await this.#runPrograms();
  }

  /** Starts a cluster for the rest of the test, which the project's programs then use. */
  async startTestCluster(): Promise<void> {
    const cluster = await startTestCluster({ members: 1 });
    onTestFinished(() => cluster.close());
    this.#env = { ...this.#env, ROLLCALL_ENDPOINTS: cluster.endpoints.join() };
  }

  async #runPrograms(): Promise<void> {
    for (const [name, marker] of Object.entries(PROGRAMS))
      writeFileSync(join(this.dir, name), findBlock('README.md', marker, 'js'));
    await this.#start('node server.mjs', /REGISTERED/);
    expect((await this.run('node caller.mjs')).trim()).toBe('hi');
    await this.#start('node watch.mjs', /^snapshot \[\s+'/m);
    await this.#start('node worker.mjs', /(start \w\n){4}/);
  }

  /** Starts a command for the rest of the test, and waits until its output matches `pattern`. */
  async #start(command: string, pattern: RegExp): Promise<void> {
    const child = spawn('bash', ['-c', command], { cwd: this.dir, env: this.#env, detached: true });
    const closed = once(child, 'close');
    onTestFinished(async () => {
      killProcessGroup(child.pid!);
      await closed;
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data) => (output += data));
    await vi.waitFor(() => expect(output).toMatch(pattern), WAIT_OPTIONS);
  }
}

/**
 * A temporary directory with the package managers, and in `origin` a git repository of this
 * checkout's sources, without a build. Projects and clones are its subdirectories.
 */
class Workspace {
  dir = '';
  skipReason: string | undefined;

  async setUp(): Promise<void> {
    this.dir = mkdtempSync(join(tmpdir(), 'rollcall-installation-'));
    this.skipReason = await installPackageManagers(this.dir);
    const list = `git -C '${root}' ls-files -z --cached --others --exclude-standard`;
    for (const file of (await this.open('.').run(list)).split('\0'))
      if (file !== '' && existsSync(join(root, file)))
        cpSync(join(root, file), join(this.dir, 'origin', file));
    await this.open('origin').run(`git init --quiet && git add --all && ${COMMIT}`);
  }

  /** Returns an existing subdirectory, with its own global packages and pnpm store. */
  open(name: string, manager = NPM_11): Project {
    const home = join(this.dir, 'homes', name);
    // The checkout's own command must not be found.
    const path = process.env.PATH!.split(':').filter((dir) => !dir.includes('node_modules/.bin'));
    const inherited = Object.entries(envWithoutRepoNpmConfig()).filter(
      // `npm test` has set the user agent, and npm would pass it on instead of its own.
      ([key]) => key !== 'npm_config_user_agent' && !key.startsWith('ROLLCALL_'),
    );
    return new Project(join(this.dir, name), {
      ...Object.fromEntries(inherited),
      ...createPnpmEnv(home),
      TMPDIR: this.dir,
      NO_COLOR: '1',
      npm_config_prefix: home,
      npm_config_prefer_offline: 'true',
      PATH: [join(home, 'bin'), getBinDir(this.dir, manager), ...path].join(':'),
    });
  }

  /** Replaces the example git URLs of commands with that of `origin`, followed by `suffix`. */
  insertUrl(commands: string, suffix = ''): string {
    return commands.replace(/git\+\S+/g, `git+file://${this.dir}/origin${suffix}`);
  }

  createProject(manager: PackageManager): Project {
    const dir = mkdtempSync(join(this.dir, 'project-'));
    writeFileSync(join(dir, 'package.json'), '{ "type": "module" }');
    return this.open(basename(dir), manager);
  }

  async clone(name: string, manager: PackageManager): Promise<Project> {
    await this.open('.').run(`git clone --quiet origin ${name}`);
    return this.open(name, manager);
  }

  /**
   * Returns the tag of a later commit, whose LICENSE ends with the line "later". The commit contains
   * this checkout's build, which saves its installations the time to compile.
   */
  async tagLaterCommit(): Promise<string> {
    if (existsSync(join(this.dir, LATER_TAG))) return LATER_TAG;
    const clone = await this.clone(LATER_TAG, NPM_11);
    for (const name of ['command', 'library', 'ui', '.sources', '.documents'])
      cpSync(join(root, 'dist', name), join(clone.dir, 'dist', name), { recursive: true });
    await clone.run(`echo later >> LICENSE
      git add --force LICENSE dist && ${COMMIT}
      git push --quiet origin HEAD:refs/tags/${LATER_TAG}`);
    return LATER_TAG;
  }
}

/** Returns a workspace that is set up before the tests of the file, and deleted after them. */
export function useWorkspace(): Workspace {
  const workspace = new Workspace();
  beforeAll(() => workspace.setUp(), SETUP_TIMEOUT_MS);
  beforeEach((context) => skipIfMissing(context, workspace.skipReason));
  afterAll(() => rm(workspace.dir, { recursive: true, force: true }), SETUP_TIMEOUT_MS);
  return workspace;
}
