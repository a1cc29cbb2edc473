/**
 * Tests, in a real bash, that tab completion offers commands and names from the cluster, and never
 * prints errors or unsafe candidates.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../../support/client/connect.js';
import { MAIN, ProcessCluster } from '../../support/clusters/processes.js';

const POLL_OPTIONS = { timeout: 15_000, interval: 50 };
/**
 * Bash script that sets up the variables that bash provides to a completion function, calls it, and
 * prints the candidates.
 */
const COMPLETION_SCRIPT = `
source <(rollcall completion bash)
COMP_LINE="$1" COMP_POINT=\${#1}
read -ra COMP_WORDS <<< "$1"
[[ $1 == *" " ]] && COMP_WORDS+=("")
COMP_CWORD=$((\${#COMP_WORDS[@]} - 1))
_rollcall rollcall "" ""
printf '%s\\n' "\${COMPREPLY[@]}"`;

let closeCluster: () => Promise<void>;
let endpoints: readonly string[];
let client: Client;
let binDir: string;

beforeAll(async () => {
  const cluster = await ProcessCluster.start({
    members: 1,
    onEnd: (close) => (closeCluster = close),
  });
  endpoints = cluster.endpoints;
  client = connect(endpoints);
  binDir = mkdtempSync(join(tmpdir(), 'rollcall-bin-'));
  symlinkSync(MAIN, join(binDir, 'rollcall'));
  for (const [service, id] of [
    ['web', 'blue'],
    ['web', 'green'],
    ['db', 'one'],
    ['evil', '$(reboot)'],
    ['evil', 'plain'],
  ] as const) {
    await client.register(service, { address: '10.0.0.1', port: 80 }, { id, static: true });
  }
});

afterAll(async () => {
  rmSync(binDir, { recursive: true });
  await client.close();
  await closeCluster();
});

interface CompletionResult {
  readonly candidates: readonly string[];
  readonly err: string;
}

function complete(
  line: string,
  clusterEndpoints: readonly string[] = endpoints,
): Promise<CompletionResult> {
  const env = {
    ...process.env,
    PATH: `${binDir}${delimiter}${process.env.PATH}`,
    ROLLCALL_ENDPOINTS: clusterEndpoints.join(','),
  };
  const child = spawn('bash', ['--norc', '-c', COMPLETION_SCRIPT, 'bash', line], { env });
  let [out, err] = ['', ''];
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (err += text));
  return new Promise((resolve) => {
    child.once('close', () => {
      resolve({ candidates: out.split('\n').filter((candidate) => candidate !== ''), err });
    });
  });
}

/**
 * Retries until the expected candidates appear, because completion can time out with no result on a
 * busy machine.
 */
async function expectCompletions(line: string, candidates: readonly string[]): Promise<void> {
  await expect
    .poll(async () => (await complete(line)).candidates, POLL_OPTIONS)
    .toEqual(candidates);
}

describe('bash completion', () => {
  it('tab completion offers commands and options without a reachable cluster', async () => {
    const unreachableEndpoints = ['127.0.0.1:1'];
    expect((await complete('rollcall inst', unreachableEndpoints)).candidates).toEqual([
      'instances',
    ]);
    expect((await complete('rollcall wait web --ti', unreachableEndpoints)).candidates).toEqual([
      '--timeout',
    ]);
    expect(
      (await complete('rollcall instances --output=y', unreachableEndpoints)).candidates,
    ).toEqual(['yaml']);
  });

  it('tab completion offers the cluster’s service names and instance IDs', async () => {
    await expectCompletions('rollcall instances ', ['db', 'evil', 'web']);
    await expectCompletions('rollcall why w', ['web/']);
    await expectCompletions('rollcall why web/', ['web/blue', 'web/green']);
    await expectCompletions('rollcall wait web --id g', ['green']);
  });

  it('tab completion offers node paths and member endpoints', async () => {
    await expectCompletions('rollcall tree list /services/w', ['/services/web', '/services/web/']);
    await expectCompletions('rollcall tree get /services/web/b', ['/services/web/blue']);
    // Bash replaces only what follows the last colon.
    const [host, port] = endpoints[0]!.split(':');
    await expectCompletions(`rollcall --endpoints ${host}:`, [port!]);
  });

  it('tab completion omits names that contain shell command substitutions', async () => {
    await expectCompletions('rollcall why evil/', ['evil/plain']);
  });

  it('tab completion offers nothing and prints no error when no member responds', async () => {
    const { candidates, err } = await complete('rollcall instances ', ['127.0.0.1:1']);
    expect(candidates).toEqual([]);
    expect(err).toBe('');
  });
});
