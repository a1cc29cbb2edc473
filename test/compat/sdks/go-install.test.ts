/** Installs the Go SDK outside the checkout by each way of its README, and runs the README's code. */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { MAIN, ProcessCluster } from '../../support/clusters/processes.js';
import { findBlock } from '../../support/docs/blocks.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { useCpuLock } from '../../support/sdks/cpu-lock.js';
import { describeMissingTools } from '../../support/sdks/languages.js';
import {
  COMPILE_TIMEOUT_MS,
  findProgram,
  Program,
  readCodeBlocks,
  removeDir,
} from '../../support/system/languages.js';

const README = 'sdk/go/README.md';
const BLOCKS = readCodeBlocks(README);
const EXAMPLE_URL = 'https://git.example.com/team/rollcall.git';
const FRAGMENTS_HEADER = `package fragments

import (
  "context"; "crypto/tls"; "database/sql"; "errors"; "fmt"; "net"; "net/http"; "time"
  "google.golang.org/grpc"
  "google.golang.org/grpc/credentials/insecure"
  rollcall "rollcall.invalid/rollcall.git/sdk/go"
)

var (
  ctx context.Context; client *rollcall.Client; stock *rollcall.View
  listener net.Listener; db *sql.DB; config *tls.Config
  writeReport func(context.Context, uint64) error
  consume func(context.Context, string, uint64) error
)
`;

useCpuLock('shared');

/** Creates a repository with the SDK, and an empty module beside it. */
async function createProject() {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-go-'));
  onTestFinished(() => removeDir(dir));
  const cwd = join(dir, 'app');
  const repository = join(dir, 'rollcall');
  mkdirSync(cwd);
  cpSync(join(root, 'sdk/go'), join(repository, 'sdk/go'), { recursive: true });
  // The README's commands change the settings of git and Go, so they get copies. Git may use only
  // local repositories.
  const goSettings = (await promisify(execFile)('go', ['env', 'GOENV'])).stdout.trim();
  if (existsSync(goSettings)) cpSync(goSettings, join(dir, 'go.env'));
  writeFileSync(
    join(dir, 'gitconfig'),
    '[user]\nname = Test\nemail = test@example.com\n[protocol]\nallow = never\n[protocol "file"]\nallow = always\n',
  );
  const env = {
    ...process.env,
    GOENV: join(dir, 'go.env'),
    GIT_CONFIG_GLOBAL: join(dir, 'gitconfig'),
    NO_PROXY: `.invalid,${process.env.NO_PROXY ?? process.env.no_proxy ?? ''}`,
    ROLLCALL_BIN: MAIN,
  };
  const run = (script: string) =>
    promisify(execFile)('bash', ['--norc', '-ec', script], { cwd, env });
  const write = (file: string, text: string) => {
    mkdirSync(dirname(join(cwd, file)), { recursive: true });
    writeFileSync(join(cwd, file), text);
  };
  await run('go mod init example.com/app');
  await run('cd ../rollcall && git init -q && git add . && git commit -qm SDK');
  return { cwd, repository, run, write };
}

test.for([
  { way: 'go get from git', marker: 'insteadOf' },
  { way: 'a replace', marker: '-replace' },
])(
  'after $way, the server, the caller and the test run, and all other code compiles',
  { timeout: COMPILE_TIMEOUT_MS },
  async ({ marker }, context) => {
    skipIfMissing(context, describeMissingTools('go'));
    const { cwd, repository, run, write } = await createProject();
    await run(findBlock(README, marker, 'sh').replace(EXAMPLE_URL, `file://${repository}`));
    for (const file of ['server/main.go', 'caller/main.go', 'flags/flags_test.go'])
      write(file, findProgram(BLOCKS, file));
    const fragments = BLOCKS.filter((it) => it.language === 'go' && !/^package /m.test(it.text));
    const functions = fragments.map(({ text }) => `func _() error {\n${text}}\n`);
    write('fragments/fragments.go', FRAGMENTS_HEADER + functions.join(''));
    await run('go build -o bin/ ./... && go test ./flags');

    const cluster = await ProcessCluster.start({ members: 1 });
    const env = { ...process.env, ROLLCALL_ENDPOINTS: cluster.endpoints.join(',') };
    const server = new Program([join(cwd, 'bin/server')], cwd, env);
    const caller = new Program([join(cwd, 'bin/caller')], cwd, env);
    onTestFinished(async () => void (await Promise.all([server.kill(), caller.kill()])));
    await caller.until(/^42 in stock$/);
    expect([await caller.ended, caller.stderr]).toEqual([0, '']);
    server.child.kill('SIGTERM');
    expect([await server.ended, server.stderr]).toEqual([0, '']);
  },
);
