import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { findUntrustedWriter } from '../../../src/agent/config/file-permissions.js';
import { loadConfig } from '../../../src/agent/config/load-config.js';

const COMMAND_SERVICE = '{ service: web, port: 80, checks: [{ command: exit 0 }] }';

function createDir(files: Readonly<Record<string, string>> = {}): string {
  const dir = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'rollcall-services-')));
  onTestFinished(() => fs.rmSync(dir, { recursive: true }));
  for (const [name, text] of Object.entries(files))
    fs.writeFileSync(join(dir, name), text, { mode: 0o644 });
  return dir;
}

async function load(dir: string) {
  const { services, fixedPorts, errors } = await loadConfig(dir, {
    host: 'h1',
    address: undefined,
  });
  return {
    services: services.map(({ spec }) => spec.service),
    ports: fixedPorts.map(({ listen }) => listen),
    errors: Object.fromEntries(errors.map(({ file, message }) => [basename(file), message])),
  };
}

test('broken files are reported, and the entries of the other files are loaded', async () => {
  const dir = createDir({
    'a.yaml': '- { service: a, port: 1 }\n- { service: db, listen: 5432 }',
    'b.yml': '- { service: b, port: 2 }\n- { service: c }',
    'c.json': '{ "service": { "name": "c", "port": 3 } }',
    'd.hcl': 'service {}',
    'deep.yaml': '['.repeat(50_000),
    'large.yaml': '#'.repeat(300_000),
    '.hidden.yaml': '[',
    README: '[',
  });
  fs.symlinkSync('/dev/zero', join(dir, 'zero.yaml'));
  expect(await load(dir)).toEqual({
    services: ['a', 'c'],
    ports: [5432],
    errors: {
      'b.yml': expect.stringContaining('line 2: port'),
      'd.hcl': expect.stringContaining('HCL'),
      'deep.yaml': expect.stringContaining('nested'),
      'zero.yaml': expect.stringContaining('regular file'),
      'large.yaml': expect.stringContaining('the limit of 256 KiB'),
    },
  });
});

test('a directory that does not exist is an error', async () => {
  const { errors } = await load(join(createDir(), 'missing'));
  expect(errors).toEqual({ missing: expect.stringContaining('ENOENT') });
});

test('of two files with one id, check id or listen port, the later has an error', async () => {
  const dir = createDir({
    'a.yaml': `- { service: a, id: x, port: 1, checks: [{ id: beat, ttl: 5s }] }
- { service: a, listen: 9 }`,
    'b.json': '{ "service": { "name": "b", "id": "x", "port": 2 } }',
    'c.yaml': '- { service: c, port: 3 }\n- { service: c, listen: 9 }',
    'd.yaml': '{ service: d, port: 4, checks: [{ id: beat, ttl: 5s }] }',
    'e.yaml': '{ service: e, port: 3 }',
    'f.yaml': '- { service: f, listen: 8 }\n- { service: g, listen: 8 }',
  });
  expect(await load(dir)).toEqual({
    services: ['a', 'e'],
    ports: [9],
    errors: {
      'b.json': expect.stringMatching(/id "x".*a\.yaml/),
      'c.yaml': expect.stringMatching(/listen port 9.*a\.yaml/),
      'd.yaml': expect.stringMatching(/check id "beat".*a\.yaml/),
      'f.yaml': expect.stringContaining('listen port 8'),
    },
  });
});

/** Returns the paths on the way to a command service: services/web.yaml -> links/web -> real/web. */
function createLinkedService() {
  const parent = createDir();
  const services = join(parent, 'services');
  fs.mkdirSync(services, { mode: 0o755 });
  const [links, real] = [createDir(), createDir({ web: COMMAND_SERVICE })];
  const file = join(real, 'web');
  fs.symlinkSync(join('..', basename(real), 'web'), join(links, 'web'));
  fs.symlinkSync(join(links, 'web'), join(services, 'web.yaml'));
  fs.writeFileSync(join(services, 'plain.yaml'), '{ service: plain, port: 1 }');
  return { parent, services, links, real, file };
}

test.each([
  ['file', 0o664],
  ['file', 0o646],
  ['real', 0o777],
  ['links', 0o775],
  ['services', 0o1777],
  ['parent', 0o777],
] as const)('a command is refused once others can write the path "%s"', async (name, mode) => {
  const paths = createLinkedService();
  expect((await load(paths.services)).services).toEqual(['plain', 'web']);
  fs.chmodSync(paths[name], mode);
  expect(await load(paths.services)).toMatchObject({
    services: ['plain'],
    errors: { 'web.yaml': expect.stringContaining(`${paths[name]} has mode`) },
  });
});

test('a command is refused if another user owns a directory on the way to it', async () => {
  const paths = createLinkedService();
  // Only root can give a directory away. Any other user has the agent assume another user ID.
  if (process.geteuid!() === 0) fs.chownSync(paths.links, 4242, 0);
  else vi.spyOn(process, 'geteuid').mockReturnValue(4242);
  onTestFinished(() => void vi.restoreAllMocks());
  const { errors } = await load(paths.services);
  expect(errors).toEqual({ 'web.yaml': expect.stringContaining('belongs to user') });
});

test("a script check in Consul's format is refused in a file that others can write", async () => {
  const service = { name: 'a', port: 1, check: { args: ['true'], interval: '1s' } };
  const dir = createDir({ 'a.json': JSON.stringify({ service }) });
  fs.chmodSync(join(dir, 'a.json'), 0o666);
  expect((await load(dir)).errors).toEqual({ 'a.json': expect.stringContaining('mode 666') });
});

test('a path that leads to another file than the one that was read is not trusted', async () => {
  const dir = createDir({ a: '', b: '' });
  const reason = await findUntrustedWriter(join(dir, 'a'), fs.statSync(join(dir, 'b')));
  expect(reason).toContain('replaced');
});
