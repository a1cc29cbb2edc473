/** Tests the limits of service files and of the files of `apply`, and files that need a cluster. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../../../src/agent/config/load-config.js';
import { readDeclarations, validateExport } from '../../../src/cli/commands/apply/files.js';
import { APPLY_BYTES_MAX, APPLY_RESOURCES_MAX } from '../../../src/cli/limits.js';
import { JWKS_BYTES_MAX } from '../../../src/common/model/limits.js';
import { instance, setUp, toYaml } from './apply-setup.js';

const NESTED = `${'['.repeat(2_000)}${']'.repeat(2_000)}`;

function createDir(files: Record<string, string>): string {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-file-limits-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  return dir;
}

test('the agent names files of 2,000 nested lists, and loads 1,000 services that share an anchor', async () => {
  const services = Array.from(
    { length: 1_000 },
    (_, i) => `- { service: s${i}, port: ${i + 1}, tags: ${i ? '*tags' : '&tags { a: b }'} }\n`,
  );
  const dir = createDir({
    'a.yaml': NESTED,
    'b.json': `{ "service": { "name": "b", "port": 1, "tags": ${NESTED} } }`,
    'c.yaml': services.join(''),
  });
  const config = await loadConfig(dir, { host: 'h1' });
  expect(config.errors).toEqual([
    { file: join(dir, 'a.yaml'), message: 'line 1: lists and maps are nested more than 32 deep' },
    { file: join(dir, 'b.json'), message: 'service.Tags.0 must be a string' },
  ]);
  expect(config.services.map(({ spec }) => spec.tags)).toEqual(Array(1_000).fill({ a: 'b' }));
});

test('apply takes 120 uses of one anchor', async () => {
  const { apply, run } = await setUp();
  const tags = Array.from({ length: 120 }, (_, i) => `  t${i}: *zone\n`).join('');
  await apply(`kind: Instance\nname: a/b\naddress: db\nport: 1\nzone: &zone eu\ntags:\n${tags}`);
  expect((await run('export')).match(/t\d+: eu/g)).toHaveLength(120);
});

test('apply names a file beyond a limit, and changes nothing', async () => {
  const { apply, run } = await setUp();
  const valid = toYaml(instance('a/b'));
  for (const [text, error] of [
    [valid.repeat(10e6 / valid.length), 'a.yaml: is larger than the limit of 4 MiB'],
    [`${valid}kind: ${NESTED}`, 'a.yaml:3: lists and maps are nested'],
    [`${valid}grants: [${'a, '.repeat(100_000)}]`, 'a.yaml:2: the document is larger'],
    [`${valid}[&a ${'x'.repeat(9_999)}${', *a'.repeat(120)}]`, 'a.yaml:3: aliases stand for'],
  ])
    await expect(apply(text)).rejects.toThrow(error);
  expect((await run('export')).trim()).toBe('');
});

test('apply adds up the sizes of its files before it parses one', () => {
  const half = '['.repeat(APPLY_BYTES_MAX / 2);
  const dir = createDir({ 'a.yaml': half, 'b.yaml': half, 'c.yaml': '\n' });
  expect(() => readDeclarations(dir, 'default')).toThrow(
    `c.yaml: with this file, ${dir} is larger`,
  );
});

test('apply counts the resources of all its files', () => {
  const half = 'kind: Service\nname: a\n---\n'.repeat(APPLY_RESOURCES_MAX / 2);
  const dir = createDir({ 'a.yaml': half, 'b.yaml': half, 'c.yaml': half });
  expect(() => readDeclarations(dir, 'default')).toThrow(
    `c.yaml:1: ${dir} has more than the limit`,
  );
});

test('apply stops reading a file without an end', () => {
  expect(() => readDeclarations('/dev/zero', 'default')).toThrow('/dev/zero: is larger');
});

test('export omits an instance that apply would refuse as too large', () => {
  const tags = Object.fromEntries(Array.from({ length: 300 }, (_, i) => [i, 'x'.repeat(1_000)]));
  expect(validateExport({ ...instance('a/b', { tags }), namespace: 'default' })).toContain('limit');
});

test("the exported JSON Schema gives a key's type, although files may quote it", async () => {
  const { run, dir } = await setUp();
  await run(`export ${dir}`);
  const schema = JSON.parse(readFileSync(join(dir, 'rollcall.schema.json'), 'utf8'));
  const { properties } = (schema.oneOf ?? schema.anyOf).at(-1);
  expect(properties.port).toMatchObject({ type: 'integer', minimum: 0 });
  expect(properties.protocol).toMatchObject({ type: 'string', default: 'http' });
  expect(properties.name.description).toContain('SERVICE/ID');
});

test('the key file of an issuer may have a byte order mark, but must be a key set in UTF-8', async () => {
  const { run, dir } = await setUp();
  const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const text = JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] });
  const path = join(dir, 'keys.json');
  const setKeys = async (content: string | Buffer) => {
    writeFileSync(path, content);
    await run(`access issuer set ci https://127.0.0.1:1 --audience a --keys @${path}`);
    return run('export');
  };
  expect(await setKeys(`\uFEFF${text}`)).toBe(await setKeys(text));
  const utf16 = Buffer.from(`\uFEFF${text}`, 'utf16le');
  await expect(setKeys(utf16)).rejects.toThrow(`${path}: is not UTF-8`);
  // A failed download leaves an empty file, which must not replace the keys with discovery.
  const before = await run('export');
  await expect(setKeys('')).rejects.toThrow(`${path}: is not a JSON Web Key Set`);
  await expect(setKeys(text.padEnd(JWKS_BYTES_MAX + 1))).rejects.toThrow(
    `${path}: is larger than the limit of 64 KiB`,
  );
  expect(await run('export')).toBe(before);
  await setKeys(text.padEnd(JWKS_BYTES_MAX));
});
