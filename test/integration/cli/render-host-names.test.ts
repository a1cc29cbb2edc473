/** Tests that `rollcall render` follows DNS, although the catalog does not change. */
import dns from 'node:dns/promises';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { runRenderLoop } from '../../../src/cli/commands/render/render-loop.js';
import { parseTemplate } from '../../../src/cli/commands/render/template.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

test('an instance is reported once, and rendered when its host name begins to resolve', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'rollcall-test-'));
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect({ timeoutMs: WAIT_TIMEOUT_MS });
  await client.register('web', { address: 'new.invalid', port: 80 }, { id: 'a' });
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const lookup = vi.spyOn(dns, 'lookup').mockRejectedValue({ code: 'ENOTFOUND' });
  syncBuiltinESMExports();
  onTestFinished(async () => {
    for (const spy of [write, lookup]) spy.mockRestore();
    syncBuiltinESMExports();
    await rm(dir, { recursive: true });
  });
  const out = join(dir, 'out');
  const template = parseTemplate('[{{#service web}}{{ipPort}}{{/service web}}]');
  const renderings = [{ template, path: 'template', out }];
  const plan = { renderings, debounceMs: 0, timeoutMs: WAIT_TIMEOUT_MS, isOnce: false };
  const abort = new AbortController();
  const rendering = runRenderLoop(client, plan, abort.signal);
  const file = expect.poll(() => readFile(out, 'utf8'), { timeout: 25_000 });
  await file.toBe('[]');
  lookup.mockResolvedValue([{ address: '10.0.0.1', family: 4 }] as never);
  await file.toBe('[10.0.0.1:80]');
  expect(write.mock.calls.filter(([text]) => `${text}`.includes('web/a'))).toHaveLength(1);
  abort.abort();
  await rendering;
});
