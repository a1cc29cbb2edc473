/** Tests eager baseline compilation, which relies on a V8 flag, in a process of its own. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const MODULE_URL = new URL('../../../../dist/cli/member/process-tuning.js', import.meta.url);

test('a function that is loaded at startup has machine code after its first call', async () => {
  const program = `
    import { enableEagerBaselineCompilation } from ${JSON.stringify(MODULE_URL)};
    function before() {}
    function after() {}
    before();
    enableEagerBaselineCompilation();
    after();
    process.stdout.write([before, after].map((fn) => %ActiveTierIsSparkplug(fn)).join());`;
  const args = ['--allow-natives-syntax', '--input-type=module', '--eval', program];
  const output = await promisify(execFile)(process.execPath, args);
  expect(output).toEqual({ stdout: 'false,true', stderr: '' });
});
