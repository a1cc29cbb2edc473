/**
 * Tests, in a real bash, that tab completion offers commands and names from the cluster, and never
 * prints errors or unsafe candidates.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../../src/client/index.js';
import { MAIN, TestCluster } from '../../support/cluster.js';

const PATIENCE = { timeout: 15_000, interval: 50 };
/**
 * Bash script that sets up the variables that bash provides to a completion function, calls it, and
 * prints the candidates.
 */
const TAB = `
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
let bin: string;

beforeAll(async () => {
  const cluster = await TestCluster.start({
    members: 1,
    onEnd: (close) => (closeCluster = close),
  });
  endpoints = cluster.endpoints;
  client = connect(endpoints);
  bin = mkdtempSync(join(tmpdir(), 'rollcall-bin-'));
  symlinkSync(MAIN, join(bin, 'rollcall'));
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
  rmSync(bin, { recursive: true });
  await client.close();
  await closeCluster();
});

interface Tab {
  readonly candidates: readonly string[];
  readonly err: string;
}

function tab(line: string, asked: readonly string[] = endpoints): Promise<Tab> {
  const env = {
    ...process.env,
    PATH: `${bin}${delimiter}${process.env.PATH}`,
    ROLLCALL_ENDPOINTS: asked.join(','),
  };
  const child = spawn('bash', ['--norc', '-c', TAB, 'bash', line], { env });
  let [out, err] = ['', ''];
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (err += text));
  return new Promise((resolve) => {
    child.once('close', () => {
      resolve({ candidates: out.split('\n').filter((each) => each !== ''), err });
    });
  });
}

/**
 * Retries until the expected candidates appear, because completion can time out with no result on a
 * busy machine.
 */
async function expectTab(line: string, candidates: readonly string[]): Promise<void> {
  await expect.poll(async () => (await tab(line)).candidates, PATIENCE).toEqual(candidates);
}

describe('bash completion', () => {
  it('tab completion offers commands and options without a reachable cluster', async () => {
    const nowhere = ['127.0.0.1:1'];
    expect((await tab('rollcall inst', nowhere)).candidates).toEqual(['instances']);
    expect((await tab('rollcall wait web --ti', nowhere)).candidates).toEqual(['--timeout']);
    expect((await tab('rollcall instances --output=y', nowhere)).candidates).toEqual(['yaml']);
  });

  it('tab completion offers the cluster’s service names and instance IDs', async () => {
    await expectTab('rollcall instances ', ['db', 'evil', 'web']);
    await expectTab('rollcall why w', ['web/']);
    await expectTab('rollcall why web/', ['web/blue', 'web/green']);
    await expectTab('rollcall wait web --id g', ['green']);
  });

  it('tab completion offers node paths and member endpoints', async () => {
    await expectTab('rollcall tree ls /services/w', ['/services/web', '/services/web/']);
    await expectTab('rollcall tree get /services/web/b', ['/services/web/blue']);
    // Bash replaces only what follows the last colon.
    const [host, port] = endpoints[0]!.split(':');
    await expectTab(`rollcall --endpoints ${host}:`, [port!]);
  });

  it('tab completion omits names that contain shell command substitutions', async () => {
    await expectTab('rollcall why evil/', ['evil/plain']);
  });

  it('tab completion offers nothing and prints no error when no member responds', async () => {
    const { candidates, err } = await tab('rollcall instances ', ['127.0.0.1:1']);
    expect(candidates).toEqual([]);
    expect(err).toBe('');
  });
});
