/**
 * Tests that `rollcall render` writes the current state, only when the output differs, and retries
 * the reload command until it succeeds.
 */

import { execFile, spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { TEMPLATE_BYTES_MAX } from '../../../src/cli/limits.js';
import { normalizeOutput } from '../../support/assertions/process-output.js';
import { writeRelease } from '../../support/builders/release.js';
import { useSingleMemberCluster } from '../../support/clusters/one-member.js';
import { MAIN } from '../../support/clusters/processes.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const POLL_OPTIONS = { timeout: 15_000, interval: 25 };
let dir: string;

const rig = useSingleMemberCluster();
const { processes } = rig;

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-render-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
});

const pathOf = (name: string): string => join(dir, name);
const read = (name: string): string =>
  existsSync(pathOf(name)) ? readFileSync(pathOf(name), 'utf8') : '';
/**
 * Registers each instance on its own port, because two instances at the same address count as one
 * server.
 */
const register = (service: string, id: string) =>
  rig.client.register(service, { address: '10.0.0.1', port: id.charCodeAt(0) }, { id });

/**
 * Writes a template that lists a service's instance IDs, and returns the TEMPLATE:OUT argument for
 * `rollcall render`.
 */
function writeTemplate(service: string): string {
  writeFileSync(pathOf(`${service}.in`), `{{#service ${service}}}{{id}} {{/service ${service}}}`);
  return `${pathOf(`${service}.in`)}:${pathOf(service)}`;
}

it('`render` rewrites only the files that changed, and runs the reload command after writing', async () => {
  writeFileSync(pathOf('one'), 'old');
  chmodSync(pathOf('one'), 0o664);
  await register('one', 'a');
  await register('two', 'b');
  const reloadCommand = `cat ${pathOf('one')} ${pathOf('two')} >> ${pathOf('notified')}; echo >> ${pathOf('notified')}`;
  processes.start('render', writeTemplate('one'), writeTemplate('two'), '--exec', reloadCommand);
  await expect.poll(() => read('notified'), POLL_OPTIONS).toBe('a b \n');
  const inodeBefore = statSync(pathOf('two')).ino;
  await register('one', 'c');
  await expect.poll(() => read('notified'), POLL_OPTIONS).toBe('a b \na c b \n');
  expect(statSync(pathOf('two')).ino).toBe(inodeBefore);
  expect(statSync(pathOf('one')).mode & 0o777).toBe(0o664);
  expect(readdirSync(dir).sort()).toEqual(['notified', 'one', 'one.in', 'two', 'two.in']);
});

it('`render` does not run the reload command for a change that affects no file', async () => {
  const server = await register('calm', 'a');
  const reloadCommand = `echo notified >> ${pathOf('notified')}`;
  processes.start('render', writeTemplate('calm'), '--exec', reloadCommand);
  await expect.poll(() => read('notified'), POLL_OPTIONS).toBe('notified\n');
  await server.set({ tags: { version: '2' } });
  // Wait longer than the debounce interval of `rollcall render`, so that the two changes are
  // rendered separately.
  await sleep(500);
  await register('calm', 'b');
  await expect.poll(() => read('calm'), POLL_OPTIONS).toBe('a b ');
  await expect.poll(() => read('notified'), POLL_OPTIONS).toBe('notified\nnotified\n');
});

it('`render` retries a failed reload command until it succeeds, with the latest output', async () => {
  await register('fails', 'a');
  const reloadCommand = `test -e ${pathOf('ready')} && cp ${pathOf('fails')} ${pathOf('taken')}`;
  const renderProcess = processes.start('render', writeTemplate('fails'), '--exec', reloadCommand);
  await renderProcess.until(
    ({ err }) => (err.match(/exited with code 1/g)?.length ?? 0) >= 2 || undefined,
  );
  await register('fails', 'b');
  await expect.poll(() => read('fails'), POLL_OPTIONS).toBe('a b ');
  writeFileSync(pathOf('ready'), '');
  await expect.poll(() => read('taken'), POLL_OPTIONS).toBe('a b ');
  renderProcess.kill('SIGTERM');
  expect((await renderProcess.ended).code).toBe(143);
});

it('a draining server waits until `render` has run its reload command', async () => {
  const server = await register('slow', 'a');
  await register('slow', 'b');
  const reloadCommand = `sleep 0.5; cp ${pathOf('slow')} ${pathOf('loaded')}`;
  processes.start('render', writeTemplate('slow'), '--exec', reloadCommand);
  await expect.poll(() => read('loaded'), POLL_OPTIONS).toBe('a b ');
  const probe = await register('slow', 'c');
  const readDrainWait = async () => {
    await probe.setState('UP');
    await probe.setState('DRAINING');
    return probe.drainWaitMs;
  };
  await expect.poll(readDrainWait, POLL_OPTIONS).toBeGreaterThan(3_000);
  await server.shutdown();
  expect(read('loaded')).toBe('b ');
});

it('`render` warns while it cannot update its files', async () => {
  await register('stale', 'a');
  const renderProcess = processes.start('render', writeTemplate('stale'));
  await expect.poll(() => read('stale'), POLL_OPTIONS).toBe('a ');
  const { name } = rig.cluster.members[0]!;
  await rig.cluster.kill(name);
  await renderProcess.until(({ err }) => err.includes('may be outdated') || undefined);
  rig.cluster.start(name);
  await renderProcess.until(({ err }) => err.includes('is current again') || undefined);
});

it('`render` treats an unknown service as empty and prints a warning with a suggestion', async () => {
  await register('shop', 'a');
  const { code, out, err } = await processes.run(
    'render',
    '--once',
    writeTemplate('shpo').split(':')[0]!,
  );
  expect({ code, out }).toEqual({ code: 0, out: '' });
  expect(normalizeOutput(err)).toMatchInlineSnapshot(`
    "rollcall: shpo has no registered instances: files are written without it
    service 'shpo' not found; did you mean shop?"
  `);
});

it('`render --once` prints the output to stdout, and exits with 1 when the reload command fails', async () => {
  await register('shown', 'a');
  const templateArg = writeTemplate('shown');
  const stdoutRun = await processes.run('render', '--once', templateArg.split(':')[0]!);
  expect(stdoutRun).toMatchObject({ code: 0, out: 'a ' });
  const failedRun = await processes.run('render', '--once', templateArg, '--exec', 'exit 7');
  expect(failedRun.code).toBe(1);
  expect(
    normalizeOutput(failedRun.err)
      .split('\n')
      .filter((line) => line.includes('exit 7')),
  ).toMatchInlineSnapshot(`
    [
      "error: exit 7 exited with code 7",
    ]
  `);
  expect(read('shown')).toBe('a ');
});

it('`render` rejects conflicting output paths, malformed arguments and invalid templates', async () => {
  const templateArg = writeTemplate('wrong');
  const [path] = templateArg.split(':') as [string];
  const getUsageError = async (...templateArgs: string[]) => {
    const { code, err } = await processes.run('render', '--once', ...templateArgs);
    expect(code).toBe(2);
    return normalizeOutput(err);
  };
  expect(await getUsageError(`${path}:${path}`)).toMatchInlineSnapshot(`
    "error: <tmp>/wrong.in would be overwritten: it is a template, or the output of another template
      hint: give each template its own output file"
  `);
  expect(await getUsageError(templateArg, templateArg)).toMatchInlineSnapshot(`
    "error: <tmp>/wrong would be overwritten: it is a template, or the output of another template
      hint: give each template its own output file"
  `);
  expect(await getUsageError(`${templateArg}:more`)).toMatchInlineSnapshot(`
    "error: "<tmp>/wrong.in:<tmp>/wrong:more" is not TEMPLATE or TEMPLATE:OUT
      hint: specify a template, optionally followed by :OUT"
  `);
  writeFileSync(path, '{{#service web}}\n{{adress}}\n{{/service web}}');
  expect(await getUsageError(templateArg)).toMatchInlineSnapshot(`
    "error: <tmp>/wrong.in: line 2: servers have no field "adress"; did you mean address?
      hint: see \`rollcall render --help\`"
  `);
  const missingTemplateRun = await processes.run('render', '--once', pathOf('nothing'));
  expect(missingTemplateRun).toMatchObject({ code: 1 });
  expect(missingTemplateRun.err).toContain('no such file');
  const badOutputRun = await processes.run('render', '--once', `${writeTemplate('web')}/of/none`);
  expect(badOutputRun).toMatchObject({ code: 1 });
});

it('`render` reads a template as Windows saves it, or names the file and the cause', async () => {
  await register('windows', 'a');
  const renderFile = (content: string | Buffer) => {
    writeFileSync(pathOf('saved'), content);
    return processes.run('render', '--once', pathOf('saved'));
  };
  const text = '\ufeff{{#service windows}}\r\n{{id}}\r\n{{/service windows}}\r\n';
  expect(await renderFile(text)).toMatchObject({ code: 0, out: 'a\n' });
  for (const [content, cause] of [
    [Buffer.from(text, 'utf16le'), 'is not UTF-8'],
    [text + 'x'.repeat(TEMPLATE_BYTES_MAX), 'is larger than the limit of 512 KiB'],
  ] as const)
    expect(await renderFile(content)).toMatchObject({
      code: 2,
      err: expect.stringContaining(`saved: ${cause}`),
    });
});

it('`render` keeps the group and the mode of a file without root, and reports the lost owner', async (context) => {
  const canSwitchUser = process.getuid?.() === 0 && !spawnSync('setpriv', ['--version']).error;
  skipIfMissing(context, canSwitchUser ? undefined : 'needs root and setpriv');
  await register('owned', 'a');
  writeFileSync(pathOf('owned'), 'old');
  chownSync(pathOf('owned'), 1234, 2345);
  chmodSync(pathOf('owned'), 0o2750);
  // The capability lets the user read the checkout wherever it is, but not change an owner.
  const user =
    '--reuid 3456 --regid 3456 --groups 2345 --inh-caps +dac_override --ambient-caps +dac_override';
  const { stderr } = await promisify(execFile)(
    'setpriv',
    [...user.split(' '), process.execPath, MAIN, 'render', '--once', writeTemplate('owned')],
    { env: { PATH: process.env.PATH, HOME: dir, ROLLCALL_ENDPOINTS: processes.endpoints.join() } },
  );
  expect(read('owned')).toBe('a ');
  expect(statSync(pathOf('owned'))).toMatchObject({ uid: 3456, gid: 2345, mode: 0o102750 });
  expect(stderr).toContain('now belongs to 3456:2345');
});

it('`rollcall render` converts a traffic split into per-instance weights, and omits instances of a version that gets 0% of traffic', async () => {
  const setSplit = (weight: number) =>
    writeRelease(rig.client, 'shared', {
      split: { tag: 'version', value: '8', oldValues: ['7'], weight, seed: 's' },
    });
  for (const [id, version] of ['a7', 'b7', 'c8'].map((text) => [text[0]!, text[1]!] as const))
    await rig.client.register(
      'shared',
      { address: '10.0.0.1', port: id.charCodeAt(0), tags: { version } },
      { id },
    );
  await setSplit(20);
  const text = '{{#service shared}}{{id}}:{{weight}} {{/service shared}}';
  writeFileSync(pathOf('shared.in'), text);
  processes.start('render', `${pathOf('shared.in')}:${pathOf('shared')}`);
  await expect.poll(() => read('shared'), POLL_OPTIONS).toBe('a:256 b:256 c:128 ');
  await setSplit(0);
  await expect.poll(() => read('shared'), POLL_OPTIONS).toBe('a:100 b:100 ');
});
