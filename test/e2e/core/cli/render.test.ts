/**
 * Tests that `rollcall render` writes the current state, only when the output differs, and retries
 * the reload command until it succeeds.
 */
import {
  chmodSync,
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
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { useSingleMemberCluster } from '../../../support/one-member.js';
import { normalizeOutput } from '../../../support/process-output.js';

const PATIENCE = { timeout: 15_000, interval: 25 };
let folder: string;

const rig = useSingleMemberCluster();
const { processes } = rig;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'rollcall-render-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
});

const at = (name: string): string => join(folder, name);
const read = (name: string): string => (existsSync(at(name)) ? readFileSync(at(name), 'utf8') : '');
/**
 * Registers each instance on its own port, because two instances at the same address count as one
 * server.
 */
const register = (service: string, id: string) =>
  rig.client.register(service, { address: '10.0.0.1', port: id.charCodeAt(0) }, { id });

/**
 * Writes a template that lists a service's instance IDs, and returns the TEMPLATE:OUT argument for
 * the command.
 */
function template(service: string): string {
  writeFileSync(at(`${service}.in`), `{{#service ${service}}}{{id}} {{/service ${service}}}`);
  return `${at(`${service}.in`)}:${at(service)}`;
}

it('`render` rewrites only the files that changed, and runs the reload command after writing', async () => {
  writeFileSync(at('one'), 'old');
  chmodSync(at('one'), 0o664);
  await register('one', 'a');
  await register('two', 'b');
  const tell = `cat ${at('one')} ${at('two')} >> ${at('told')}; echo >> ${at('told')}`;
  processes.start('render', template('one'), template('two'), '--exec', tell);
  await expect.poll(() => read('told'), PATIENCE).toBe('a b \n');
  const untouched = statSync(at('two')).ino;
  await register('one', 'c');
  await expect.poll(() => read('told'), PATIENCE).toBe('a b \na c b \n');
  expect(statSync(at('two')).ino).toBe(untouched);
  expect(statSync(at('one')).mode & 0o777).toBe(0o664);
  expect(readdirSync(folder).sort()).toEqual(['one', 'one.in', 'told', 'two', 'two.in']);
});

it('`render` does not run the reload command for a change that affects no file', async () => {
  const server = await register('calm', 'a');
  const tell = `echo told >> ${at('told')}`;
  processes.start('render', template('calm'), '--exec', tell);
  await expect.poll(() => read('told'), PATIENCE).toBe('told\n');
  await server.set({ tags: { version: '2' } });
  // Wait longer than the debounce interval.
  await sleep(500);
  await register('calm', 'b');
  await expect.poll(() => read('calm'), PATIENCE).toBe('a b ');
  await expect.poll(() => read('told'), PATIENCE).toBe('told\ntold\n');
});

it('`render` retries a failed reload command until it succeeds, with the latest output', async () => {
  await register('fails', 'a');
  const tell = `test -e ${at('ready')} && cp ${at('fails')} ${at('taken')}`;
  const rendering = processes.start('render', template('fails'), '--exec', tell);
  await rendering.until(({ err }) => (err.match(/ended with 1/g)?.length ?? 0) >= 2 || undefined);
  await register('fails', 'b');
  await expect.poll(() => read('fails'), PATIENCE).toBe('a b ');
  writeFileSync(at('ready'), '');
  await expect.poll(() => read('taken'), PATIENCE).toBe('a b ');
  rendering.kill('SIGTERM');
  expect((await rendering.ended).code).toBe(143);
});

it('`render` treats an unknown service as empty and prints a warning with a suggestion', async () => {
  await register('shop', 'a');
  const { code, out, err } = await processes.run(
    'render',
    '--once',
    template('shpo').split(':')[0]!,
  );
  expect({ code, out }).toEqual({ code: 0, out: '' });
  expect(normalizeOutput(err)).toMatchInlineSnapshot(`
    "rollcall: nobody is registered as shpo: files are written without it
    service 'shpo' not found; did you mean shop?"
  `);
});

it('`render --once` prints the output to stdout, and exits with 1 when the reload command fails', async () => {
  await register('shown', 'a');
  const place = template('shown');
  const shown = await processes.run('render', '--once', place.split(':')[0]!);
  expect(shown).toMatchObject({ code: 0, out: 'a ' });
  const failed = await processes.run('render', '--once', place, '--exec', 'exit 7');
  expect(failed.code).toBe(1);
  expect(
    normalizeOutput(failed.err)
      .split('\n')
      .filter((line) => line.includes('exit 7')),
  ).toMatchInlineSnapshot(`
    [
      "error: exit 7 ended with 7",
    ]
  `);
  expect(read('shown')).toBe('a ');
});

it('`render` rejects conflicting output paths, malformed arguments and invalid templates', async () => {
  const place = template('wrong');
  const [path] = place.split(':') as [string];
  const refused = async (...places: string[]) => {
    const { code, err } = await processes.run('render', '--once', ...places);
    expect(code).toBe(2);
    return normalizeOutput(err);
  };
  expect(await refused(`${path}:${path}`)).toMatchInlineSnapshot(`
    "error: <tmp>/wrong.in would be overwritten: it is a template, or the output of another template
      hint: give each template its own output file"
  `);
  expect(await refused(place, place)).toMatchInlineSnapshot(`
    "error: <tmp>/wrong would be overwritten: it is a template, or the output of another template
      hint: give each template its own output file"
  `);
  expect(await refused(`${place}:more`)).toMatchInlineSnapshot(`
    "error: "<tmp>/wrong.in:<tmp>/wrong:more" is not TEMPLATE or TEMPLATE:OUT
      hint: specify a template, optionally followed by :OUT"
  `);
  writeFileSync(path, '{{#service web}}\n{{adress}}\n{{/service web}}');
  expect(await refused(place)).toMatchInlineSnapshot(`
    "error: <tmp>/wrong.in: line 2: servers have no field "adress"; did you mean address?
      hint: see \`rollcall render --help\`"
  `);
  const missing = await processes.run('render', '--once', at('nothing'));
  expect(missing).toMatchObject({ code: 1 });
  expect(missing.err).toContain('no such file');
  const nowhere = await processes.run('render', '--once', `${template('web')}/of/none`);
  expect(nowhere).toMatchObject({ code: 1 });
});

it('`render` turns a traffic split into equivalent weights, and omits a version at 0 %', async () => {
  const split = (weight: number) =>
    rig.client.admin.setService('shared', {
      fields: { 'split.tag': 'version=8', 'split.weight': `${weight}`, 'split.seed': 's' },
    });
  for (const [id, version] of ['a7', 'b7', 'c8'].map((text) => [text[0]!, text[1]!] as const))
    await rig.client.register(
      'shared',
      { address: '10.0.0.1', port: id.charCodeAt(0), tags: { version } },
      { id },
    );
  await split(20);
  const text = '{{#service shared}}{{id}}:{{weight}} {{/service shared}}';
  writeFileSync(at('shared.in'), text);
  processes.start('render', `${at('shared.in')}:${at('shared')}`);
  await expect.poll(() => read('shared'), PATIENCE).toBe('a:256 b:256 c:128 ');
  await split(0);
  await expect.poll(() => read('shared'), PATIENCE).toBe('a:100 b:100 ');
});
