/**
 * Tests that no instance can make nginx or HAProxy reject the file that a bundled template renders.
 * Each proxy checks the file with its own parser.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { parseTemplate } from '../../../src/cli/commands/render/template.js';
import { toTemplateServers } from '../../../src/cli/commands/render/template-servers.js';
import { instance } from '../../support/builders/instance.js';
import { useSingleMemberCluster } from '../../support/clusters/one-member.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const rig = useSingleMemberCluster();

/** The instances that must be in the file, by the text with which they appear. */
const USABLE = {
  '10.0.0.1:1': { address: '10.0.0.1', port: 1, weight: 4_294_967_295 },
  '127.0.0.1:2': { address: 'localhost', port: 2 },
  '[fd00::1]:65535': { address: 'fd00::1', port: 65_535, weight: 0.001 },
  '[::ffff:10.0.0.2]:4': { address: '::ffff:10.0.0.2', port: 4 },
  '255.255.255.255:5': { address: '255.255.255.255', port: 5 },
};
/** nginx reads `unix:80` as a socket, and HAProxy expands `$NAME`. */
const UNUSABLE = ['no-such-host.invalid', `${'a'.repeat(64)}.invalid`, 'unix', '$HOME', 'a;b'];

beforeAll(async () => {
  const fields = [...Object.values(USABLE), ...UNUSABLE.map((address) => ({ address, port: 80 }))];
  // The nodes are written directly, as Curator does, so that nothing validates them.
  for (const [i, json] of fields.entries())
    await rig.client.put(`/services/web/i${i}`, JSON.stringify(json));
  await rig.client.put('/services/web/no-port', JSON.stringify({ address: '10.0.0.9', port: 0 }));
});

/** Makes every name except localhost unknown to the CLI, so that it queries no name server. */
function useEmptyDns(): void {
  const file = join(temporaryDirectory(), 'names.json');
  writeFileSync(file, '{}');
  const hook = new URL('../../support/programs/names-hook.mjs', import.meta.url);
  vi.stubEnv('ROLLCALL_TEST_NAMES', file).stubEnv('NODE_OPTIONS', `--import=${hook}`);
  onTestFinished(() => void vi.unstubAllEnvs());
}

const CHECKERS = {
  nginx(dir: string, file: string) {
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      (name) => `${name}_temp_path ${dir}/${name};`,
    );
    const http = `http { access_log off; ${paths.join(' ')} include ${file}; }`;
    writeFileSync(join(dir, 'main'), `pid ${dir}/nginx.pid; events {} ${http}`);
    return ['-t', '-q', '-c', join(dir, 'main'), '-e', 'stderr'];
  },
  haproxy(dir: string, file: string) {
    const timeouts = ['connect', 'client', 'server'].map((name) => `  timeout ${name} 5s\n`);
    const frontend = 'frontend shop\n  bind 127.0.0.1:8080\n  default_backend web\n';
    writeFileSync(join(dir, 'main'), `defaults\n  mode http\n${timeouts.join('')}${frontend}`);
    return ['-c', '-f', join(dir, 'main'), '-f', file];
  },
};

describe.for(['nginx', 'haproxy'] as const)('the template for %s', (name) => {
  const template = fileURLToPath(
    new URL(`../../../cluster/render/${name}.mustache`, import.meta.url),
  );
  const expectAccepted = (text: string): void => {
    const dir = mkdtempSync(join(tmpdir(), 'rollcall-render-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    writeFileSync(join(dir, 'web'), text);
    const { status, stderr } = spawnSync(name, CHECKERS[name](dir, join(dir, 'web')));
    expect({ status, stderr: `${stderr}` }).toEqual({ status: 0, stderr: '' });
  };

  test('omits each unusable instance with a warning, and keeps the others', async (context) => {
    skipIfMissing(context, spawnSync(name, ['-v']).error && `needs ${name}`);
    useEmptyDns();
    const { code, out, err } = await rig.processes.run('render', '--once', template);
    expect(code).toBe(0);
    // This comes first, because the proxy would resolve any name that is left in the file.
    expect(out.match(/\S+:\d+(?= weight)/g)).toEqual(Object.keys(USABLE));
    expectAccepted(out);
    for (const address of UNUSABLE) expect(err).toContain(`"${address}"`);
    expect(err).toContain('web/no-port');
  });

  test('is valid with 20,000 instances, also if their sequence numbers repeat', (context) => {
    skipIfMissing(context, spawnSync(name, ['-v']).error && `needs ${name}`);
    // The list from before a restore is merged with new registrations, which reuse its numbers.
    const instances = Array.from({ length: 20_000 }, (_, i) =>
      instance({ id: `i${i}`, address: '10.0.0.1', port: i + 1, sequence: i % 19_999 }),
    );
    const servers = toTemplateServers(instances);
    expectAccepted(parseTemplate(readFileSync(template, 'utf8')).render(() => servers));
  });
});
