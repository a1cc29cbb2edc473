/**
 * Tests reading a member's settings from flags, environment variables and a config file: their
 * precedence, and that each invalid value is rejected with its source location.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { CONFIG_BYTES_MAX } from '../../../../src/cli/limits.js';
import { readSettings, type ServeFlags } from '../../../../src/cli/member/config/merge-sources.js';
import {
  parseSettingsFile,
  readSettingsFile,
} from '../../../../src/cli/member/config/yaml-file.js';
import { validateDataDir } from '../../../../src/cli/member/start-failure.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { redact } from '../../../support/assertions/redact.js';

const dir = mkdtempSync(join(tmpdir(), 'rollcall-config-'));
afterAll(() => rmSync(dir, { recursive: true }));

let fileCount = 0;

function writeConfigFile(content: string | Uint8Array): string {
  const path = join(dir, `${fileCount++}.yaml`);
  writeFileSync(path, content);
  return path;
}

const VALID_CONFIG = [
  '# the first of three',
  'name: r1',
  'data-dir: /var/lib/rollcall',
  'initial-members:',
  '  r1: 10.0.0.1:8656',
  '  r2: 10.0.0.2:8656',
  'listen: 10.0.0.1',
  'insecure: true',
  'client-port: 9000',
  'max-connections: 12',
  '',
].join('\n');

test('a config file accepts every setting under the name of its flag', async () => {
  const { parsed, sources } = await readSettings({ config: writeConfigFile(VALID_CONFIG) }, {});
  if (!parsed.ok) throw new Error(parsed.errors.join('\n'));
  expect(parsed.options).toMatchObject({
    name: 'r1',
    dataDir: '/var/lib/rollcall',
    initialMembers: [
      { name: 'r1', peerAddress: '10.0.0.1:8656' },
      { name: 'r2', peerAddress: '10.0.0.2:8656' },
    ],
    protocols: { client: { listen: '10.0.0.1:9000' } },
    exposed: ['client', 'peer', 'http'],
    logLevel: 'info',
    maxConnections: 12,
  });
  expect(sources['client-port']).toMatch(/\.yaml:9: client-port$/);
});

test('flags override environment variables, which override the config file named by --config or ROLLCALL_CONFIG', async () => {
  const path = writeConfigFile(VALID_CONFIG);
  const environment = { ROLLCALL_CLIENT_PORT: '9001', ROLLCALL_HTTP_PORT: '9002' };
  const read = async (flags: ServeFlags, variables: object) => {
    const { parsed, sources } = await readSettings(flags, { ...environment, ...variables });
    if (!parsed.ok) throw new Error(parsed.errors.join('\n'));
    return [parsed.settings['client-port'], parsed.settings['http-port'], sources['client-port']];
  };
  expect(await read({ config: path }, {})).toEqual([9001, 9002, 'ROLLCALL_CLIENT_PORT']);
  expect(await read({ config: path, clientPort: '9003' }, {})).toEqual([
    9003,
    9002,
    '--client-port',
  ]);
  expect((await read({}, { ROLLCALL_CONFIG: path, ROLLCALL_CLIENT_PORT: '' }))[0]).toBe(9000);
  const otherConfigPath = writeConfigFile('http-port: 1\n');
  const envWithConfig = { ROLLCALL_CONFIG: otherConfigPath, ROLLCALL_HTTP_PORT: '' };
  expect((await read({ config: path }, envWithConfig))[1]).toBe(8657);
});

test('a settings error names the flag, environment variable or file line that supplied the value', async () => {
  const initialMembers = 'r1=a:1';
  const getErrors = async (flags: object, variables: Record<string, string>) => {
    const { parsed } = await readSettings({ name: 'r1', dataDir: 'd', ...flags }, variables);
    return parsed.ok ? [] : parsed.errors;
  };
  expect(await getErrors({ initialMembers, peerPort: '-1' }, {})).toMatchInlineSnapshot(`
    [
      "--peer-port must be a port from 1 to 65535, not -1",
    ]
  `);
  expect(await getErrors({}, { ROLLCALL_INITIAL_MEMBERS: 'r2=a:1' })).toMatchInlineSnapshot(`
    [
      "ROLLCALL_INITIAL_MEMBERS must contain r1, this member",
    ]
  `);
  expect(await getErrors({ initialMembers }, { ROLLCALL_INSECURE: 'yes' })).toMatchInlineSnapshot(`
    [
      "ROLLCALL_INSECURE must be true or false, not "yes"",
    ]
  `);
  const path = writeConfigFile('http-port: 9\n');
  const portConflictErrors = await getErrors({ initialMembers, config: path, clientPort: '9' }, {});
  expect(portConflictErrors).toEqual([mentioning('--client-port', `${path}:1: http-port`, ' 9')]);
  expect(await getErrors({ initialMembers }, { ROLLCALL_CLIENT_PROT: '9' })).toMatchInlineSnapshot(`
    [
      "ROLLCALL_CLIENT_PROT is not a known setting; did you mean ROLLCALL_CLIENT_PORT?",
    ]
  `);
  // Variables that Kubernetes injects for a service named "rollcall" are ignored.
  const kubernetesEnv = {
    ROLLCALL_SERVICE_HOST: '10.0.0.1',
    ROLLCALL_PORT_8655_TCP: 'tcp://10.0.0.1',
  };
  expect(await getErrors({ initialMembers }, kubernetesEnv)).toEqual([]);
});

/**
 * Each case gives a description and the file content. The snapshot records the resulting errors.
 */
test.each<[string, string | Uint8Array]>([
  ['an unknown key', 'nmae: r1\n'],
  ['a key of another tool', 'replicas: 3\n'],
  ['a key twice', 'name: a\nname: b\n'],
  ['a key that is a map', '? {a: b}\n: c\n'],
  ['the prototype', '__proto__: {name: r1}\n'],
  ['a list', '- name\n'],
  ['a text', 'name r1\n'],
  ['a tab', 'initial-members:\n\tr1: a:1\n'],
  ['an alias without an anchor', 'listen: *a\n'],
  ['null', 'name: r1\ntls-dir: null\n'],
  ['a YAML merge key', 'name: r1\n<<: {listen: b}\n'],
  ['a tag', 'name: !!binary aGk=\n'],
  ['an unknown YAML tag', 'name: !env HOME\n'],
  ['two documents', 'name: a\n---\nname: b\n'],
  ['an unclosed bracket', 'initial-members: {r1: a:1\n'],
  ['thousands of unclosed brackets', '['.repeat(CONFIG_BYTES_MAX)],
  ['very deep nesting', `name: ${'['.repeat(30_000)}${']'.repeat(30_000)}`],
  [
    'a YAML alias bomb',
    `a0: &a0 x\n${Array.from({ length: 40 }, (_, i) => `a${i + 1}: &a${i + 1} [*a${i}, *a${i}]\n`).join('')}`,
  ],
  ['more bytes than the size limit', '# '.repeat(CONFIG_BYTES_MAX)],
  ['UTF-16', Buffer.from('\uFEFFname: r1\n', 'utf16le')],
  ['invalid UTF-8', Uint8Array.of(0xc3, 0x28)],
])('rejects a config file with %s', async (_description, content) => {
  const path = writeConfigFile(content);
  const { errors } = readSettingsFile(path);
  expect([...new Set(errors)].map((error) => redact(error, { path }))).toMatchSnapshot();
  const { parsed } = await readSettings({ config: path }, {});
  expect(parsed.ok).toBe(false);
});

test.each<[string, string]>([
  ['a negative port', 'client-port: -1'],
  ['NaN', 'client-port: .nan'],
  ['a Windows path in double quotes', 'data-dir: "C:\\rollcall"'],
  ['an empty list of networks', 'consul-checks:'],
  ['empty', 'client-port:'],
  ['a map', 'listen: {a: b}'],
  ['a cluster name that is invalid in certificates', 'cluster: My Cluster'],
  ['"yes" instead of a boolean', 'insecure: yes'],
  ['a sequence', 'initial-members: [r1]'],
  ['a number as address', 'initial-members: {r1: 5}'],
  ['a duplicate address', 'initial-members: {r1: "a:1", r2: "a:1"}'],
])(
  'rejects a config value that is %s, reporting its line number and the value',
  async (_description, line) => {
    const path = writeConfigFile(`# a comment\n${line}\n`);
    const flags = { name: 'r1', dataDir: 'd', initialMembers: 'r1=a:1' };
    const name = line.split(':')[0]!;
    const key = name.replace(/-./g, (pair) => pair[1]!.toUpperCase());
    const { parsed } = await readSettings({ ...flags, [key]: undefined, config: path }, {});
    const errors = parsed.ok ? [] : parsed.errors;
    expect(errors).toEqual([mentioning(`${path}:2: ${name}`)]);
    expect(redact(errors[0]!, { path })).toMatchSnapshot();
  },
);

test('rejects a config path that does not exist or is a directory', () => {
  expect(readSettingsFile(join(dir, 'none')).errors[0]).toContain('ENOENT');
  expect(redact(readSettingsFile(dir).errors[0]!)).toMatchInlineSnapshot(`"<tmp>: is not a file"`);
});

test('an empty or comment-only config file yields no settings and no errors', () => {
  for (const text of ['', '# nothing\n', '---\n', '\n\n']) {
    expect(parseSettingsFile('a.yaml', text)).toEqual({ rawSettings: {}, errors: [] });
  }
});

test('reports config file errors and missing settings together', async () => {
  const { parsed } = await readSettings(
    { config: writeConfigFile('nmae: r1\nlog-level: loud\n') },
    {},
  );
  expect(parsed.ok ? [] : parsed.errors).toHaveLength(5);
});

test('a data directory may not exist yet, but its path must not be or be inside a regular file', () => {
  expect(validateDataDir(join(dir, 'new', 'newer'))).toBeUndefined();
  const path = writeConfigFile('');
  expect(redact(validateDataDir(path)!, { path })).toMatchInlineSnapshot(
    `"<path> is not a directory"`,
  );
  expect(validateDataDir(join(path, 'below'))).toBe(validateDataDir(path));
});
