/** Tests the SDK behind nginx, with the configuration of docs/operations/operating.md. */
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { freePorts } from '../../support/network/ports.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { hasCommand, Program, readCodeBlocks, removeDir } from '../../support/system/languages.js';

const { text: DOCUMENTED } = readCodeBlocks('docs/operations/operating.md').find(
  ({ language, text }) => language === 'nginx' && text.includes('grpc_pass'),
)!;
const CUT_STREAM = 'client intended to send too large';

/** Writes 4 MB in one session through nginx, and returns nginx's error log. */
async function writeThroughNginx(config: string): Promise<string> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const harness = await Harness.start({ clientAddress: address });
  onTestFinished(() => harness.stop());
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-grpc-pass-'));
  onTestFinished(() => removeDir(dir));
  // nginx's workers run as an unprivileged user, which needs access to the directory.
  chmodSync(dir, 0o755);
  const [file, log] = [join(dir, 'nginx.conf'), join(dir, 'error.log')];
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${dir}/${name};`,
  );
  const site = config
    .replace(/server \S+:\d+;/g, `server ${harness.address};`)
    .replace('listen 8655', `listen ${address}`);
  writeFileSync(
    file,
    `daemon off; pid ${dir}/nginx.pid; error_log ${log}; events {}
     http { access_log off; ${paths.join(' ')} ${site} }`,
  );
  const { child } = new Program(['nginx', '-c', file, '-e', log], dir);
  onTestFinished(async () => {
    if (child.exitCode === null && child.kill('SIGTERM')) await once(child, 'exit');
  });
  await using client = connect(address, { timeoutMs: WAIT_TIMEOUT_MS });
  await client.register('web', { address: '127.0.0.1', port: 1 });
  const data = Buffer.alloc(200_000);
  for (let i = 0; i < 20; i++) await client.put('/value', data);
  expect((await client.get('/value'))?.stat.version).toBe(19);
  expect((await client.instances('web')).instances).toHaveLength(1);
  return readFileSync(log, 'utf8');
}

test("with the documented settings, nginx does not cut a session's stream", async (context) => {
  skipIfMissing(context, hasCommand('nginx') ? undefined : 'not installed: nginx');
  expect(await writeThroughNginx(DOCUMENTED)).toBe('');
});

test('without client_max_body_size, it does', async (context) => {
  skipIfMissing(context, hasCommand('nginx') ? undefined : 'not installed: nginx');
  const config = DOCUMENTED.replace('client_max_body_size 0;', '');
  expect(await writeThroughNginx(config)).toContain(CUT_STREAM);
});
