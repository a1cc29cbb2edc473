import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { splitAddress } from '../../../../src/cli/member/config/initial-members.js';
import { readJoinSecret } from '../../../../src/cli/member/config/peer-auth.js';
import { parseSettings, toFlagName } from '../../../../src/cli/member/config/settings.js';
import { formatReadyLine } from '../../../../src/cli/member/run-member.js';
import { mentioning } from '../../../support/assertions/errors.js';

const INITIAL_MEMBERS = 'r1=10.0.0.1:8656,r2=10.0.0.2:8756,r3=[fd00::3]:8656';
type Values = Readonly<Record<string, unknown>>;
const VALUES: Values = { name: 'r2', 'data-dir': 'data/r2', 'initial-members': INITIAL_MEMBERS };

function parse(values: Values) {
  const entries = Object.entries({ ...VALUES, ...values }).filter(
    ([, value]) => value !== undefined,
  );
  return parseSettings(
    Object.fromEntries(entries.map(([name, value]) => [name, { value, label: toFlagName(name) }])),
  );
}

function getErrors(values: Values): readonly string[] {
  const parsed = parse(values);
  return parsed.ok ? [] : parsed.errors;
}

function getOptions(values: Values) {
  const parsed = parse(values);
  if (!parsed.ok) throw new Error(parsed.errors.join());
  return parsed.options;
}

/** Returns the listen address and the advertised address of each listener. */
function getListenerAddresses(values: Values) {
  const { protocols } = getOptions(values);
  return Object.fromEntries(
    Object.values(protocols).map(({ name, listen, address }) => [name, [listen, address]]),
  );
}

test('by default a member listens on loopback, with its peer port from --initial-members and the documented other ports', () => {
  const { protocols, ...options } = getOptions({});
  expect(options).toEqual({
    name: 'r2',
    cluster: 'rollcall',
    dataDir: resolve('data/r2'),
    initialMembers: [
      { name: 'r1', peerAddress: '10.0.0.1:8656' },
      { name: 'r2', peerAddress: '10.0.0.2:8756' },
      { name: 'r3', peerAddress: '[fd00::3]:8656' },
    ],
    exposed: [],
    isInitiallyEnforced: false,
    trust: { joinSecret: undefined, tls: undefined },
    isMetricsOpen: false,
    maxConnections: 20_000,
    logLevel: 'info',
  });
  expect(Object.values(protocols).map(({ name, listen }) => `${name} ${listen}`)).toEqual([
    'client 127.0.0.1:8655',
    'peer 127.0.0.1:8756',
    'http 127.0.0.1:8657',
  ]);
});

test('parses --allowed-hosts as a comma-separated list of host names', () => {
  const { allowedHosts } = getOptions({ 'allowed-hosts': 'members, rollcall.example.com' });
  expect(allowedHosts).toEqual(['members', 'rollcall.example.com']);
});

test('the ZooKeeper listener is enabled only by --zookeeper, which its other flags require', () => {
  const getZookeeperListenAddress = (values: Values) =>
    getOptions(values).protocols.zookeeper?.listen;
  expect(getZookeeperListenAddress({})).toBeUndefined();
  expect(getZookeeperListenAddress({ zookeeper: true })).toBe('127.0.0.1:2181');
  const customPortSettings = { zookeeper: true, 'zookeeper-port': 2281 };
  expect(getZookeeperListenAddress(customPortSettings)).toBe('127.0.0.1:2281');
  expect(getZookeeperListenAddress({ ...customPortSettings, zookeeper: false })).toBeUndefined();
  expect(getErrors({ 'zookeeper-port': 2281 })).toMatchInlineSnapshot(`
    [
      "--zookeeper-port requires --zookeeper, which enables that listener",
    ]
  `);
  expect(
    getOptions({ zookeeper: true, 'zookeeper-namespace': 'x' }).protocols.zookeeper,
  ).toMatchObject({
    choices: { namespace: 'x' },
  });
  expect(getErrors({ 'zookeeper-namespace': 'x' })).toMatchInlineSnapshot(`
    [
      "--zookeeper-namespace requires --zookeeper, which enables that listener",
    ]
  `);
  const longTimeoutSettings = { zookeeper: true, 'zookeeper-max-session-timeout': '2m' };
  expect(getOptions(longTimeoutSettings).protocols.zookeeper).toMatchObject({
    choices: { 'max-session-timeout': '2m' },
  });
  expect(
    getErrors({ ...longTimeoutSettings, 'zookeeper-max-session-timeout': '1s' }),
  ).toMatchInlineSnapshot(`
    [
      "--zookeeper-max-session-timeout must be a duration from 2s to 10m, not "1s"",
    ]
  `);
  expect(getErrors({ zookeeper: true, 'zookeeper-port': 8655 })).toMatchInlineSnapshot(`
    [
      "--client-port and --zookeeper-port must differ: both are 8655",
    ]
  `);
});

test('a member that listens on a wildcard address advertises its host from --initial-members', () => {
  const wildcardSettings = { listen: '0.0.0.0', insecure: true };
  expect(getListenerAddresses(wildcardSettings)).toEqual({
    client: ['0.0.0.0:8655', '10.0.0.2:8655'],
    peer: ['0.0.0.0:8756', '10.0.0.2:8756'],
    http: ['0.0.0.0:8657', '10.0.0.2:8657'],
  });
  expect(getOptions(wildcardSettings).exposed).toEqual(['client', 'peer', 'http']);
  expect(formatReadyLine(getOptions({ ...wildcardSettings, zookeeper: true }))).toBe(
    'ready  r2  client 10.0.0.2:8655  peer 10.0.0.2:8756  http 10.0.0.2:8657  zookeeper 10.0.0.2:2181',
  );
  for (const listen of ['::', '::0', '0:0:0:0:0:0:0:0', '::ffff:0.0.0.0']) {
    const { client } = getListenerAddresses({ name: 'r3', listen, insecure: true });
    expect(client).toEqual([`[${listen}]:8655`, '[fd00::3]:8655']);
  }
});

test('a joining member needs no --initial-members and advertises its listen address', () => {
  const joinSettings = { 'initial-members': undefined, join: 'r1:8656, r3:8656' };
  const joinAndListenSettings = { ...joinSettings, listen: '10.0.0.2', insecure: true };
  expect(getOptions(joinAndListenSettings).joinVia).toEqual(['r1:8656', 'r3:8656']);
  expect(getListenerAddresses(joinAndListenSettings).peer).toEqual([
    '10.0.0.2:8656',
    '10.0.0.2:8656',
  ]);
  expect(getErrors({ ...joinAndListenSettings, listen: '0.0.0.0' })[0]).toMatchInlineSnapshot(
    `"--listen 0.0.0.0 is not an address that other members can connect to: add --advertise with a reachable address"`,
  );
  expect(getErrors({ ...joinSettings, join: 'r1' })[0]).toMatchInlineSnapshot(
    `"--join must be peer addresses of members, HOST:PORT,HOST:PORT, not "r1""`,
  );
});

test('with both --initial-members and --join, listed members bootstrap and all others join', () => {
  const bootstrapAndJoinSettings = {
    join: '10.0.0.1:8656,10.0.0.2:8756',
    listen: '10.0.0.4',
    insecure: true,
  };
  const initialMemberOptions = getOptions(bootstrapAndJoinSettings);
  expect(initialMemberOptions.initialMembers).toHaveLength(3);
  expect(initialMemberOptions.joinVia).toEqual(['10.0.0.1:8656']);
  const joiningMemberOptions = getOptions({ ...bootstrapAndJoinSettings, name: 'r4' });
  expect(joiningMemberOptions.initialMembers).toEqual([]);
  expect(joiningMemberOptions.protocols.peer!.address).toBe('10.0.0.4:8656');
  expect(joiningMemberOptions.joinVia).toHaveLength(2);
  const selfJoinErrors = getErrors({
    ...bootstrapAndJoinSettings,
    name: 'r4',
    join: '10.0.0.4:8656',
  });
  expect(selfJoinErrors).toMatchInlineSnapshot(`
    [
      "--join lists only 10.0.0.4:8656, which is this member's own address",
    ]
  `);
});

test('listening on a non-loopback address without TLS requires --insecure', () => {
  expect(getErrors({ listen: '10.0.0.2' })).toMatchInlineSnapshot(`
    [
      "--listen 10.0.0.2 is reachable from other machines, and these ports accept unauthenticated connections: client 8655, peer 8756, http 8657; use --insecure only on a trusted network",
    ]
  `);
  const joinSecretSettings = { listen: '10.0.0.2', 'join-secret-file': 'secret' };
  expect(getErrors(joinSecretSettings)[0]).toMatchInlineSnapshot(
    `"--listen 10.0.0.2 is reachable from other machines, and these ports accept unauthenticated connections: client 8655, http 8657; use --insecure only on a trusted network"`,
  );
  expect(getOptions({ ...joinSecretSettings, insecure: true }).exposed).toEqual(['client', 'http']);
  const acceptModeSettings = { ...joinSecretSettings, 'join-secret-mode': 'accept' };
  expect(getErrors(acceptModeSettings)[0]).toMatchInlineSnapshot(
    `"--listen 10.0.0.2 is reachable from other machines, and these ports accept unauthenticated connections: client 8655, peer 8756, http 8657; use --insecure only on a trusted network"`,
  );
  expect(getErrors({ 'join-secret-mode': 'accept' })).toMatchInlineSnapshot(`
    [
      "--join-secret-mode also requires --join-secret-file",
    ]
  `);
  const tls = { 'tls-cert': 'r2.crt', 'tls-key': 'r2.key', 'tls-ca': 'ca.crt', insecure: true };
  expect(getOptions({ ...tls, listen: '::' }).exposed).toEqual([]);
  expect(getOptions({ ...tls, listen: '::', tls: 'prefer' }).exposed).toContain('peer');
  expect(getErrors({ tls: 'prefer', 'tls-ca': 'ca.crt' })).toMatchInlineSnapshot(`
    [
      "--tls-ca also requires --tls-cert and --tls-key",
    ]
  `);
  for (const listen of ['127.0.0.1', '127.1.2.3', '::1', 'localhost']) {
    expect(getErrors({ listen })).toEqual([]);
  }
});

test('--tls-dir supplies the certificate, key and CA paths unless a flag overrides one', () => {
  const getTlsOptions = (overrides: object) =>
    getOptions({ 'tls-dir': 'certs', ...overrides }).trust.tls;
  const files = { cert: 'certs/r2.crt', key: 'certs/r2.key', ca: 'certs/ca.crt' };
  expect(getTlsOptions({})).toEqual({ files, mode: 'require' });
  expect(getTlsOptions({ 'tls-ca': 'both.crt', tls: 'prefer' })).toEqual({
    files: { ...files, ca: 'both.crt' },
    mode: 'prefer',
  });
});

test('reads the join secret from its file, and rejects an invalid one without printing it', () => {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-secret-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const joinSecretFile = join(dir, 'secret');
  const writeAndReadSecret = (text: string) => {
    writeFileSync(joinSecretFile, text);
    return readJoinSecret(joinSecretFile);
  };
  expect(() => readJoinSecret(joinSecretFile)).toThrow('no such file');
  expect(writeAndReadSecret(`${'s'.repeat(64)}\n`).reveal()).toEqual(Buffer.from('s'.repeat(64)));
  expect(() => writeAndReadSecret('hunter2\n')).toThrow(
    expect.objectContaining({ message: mentioning(' 7 ', ' 16') }),
  );
  expect(() => writeAndReadSecret('hunter2\n')).not.toThrow('hunter2');
  expect(() => writeAndReadSecret('s'.repeat(2000))).toThrow('1024');
});

test.each<[string, Values]>([
  ['the member is not in --initial-members', { name: 'r9' }],
  ['no --initial-members', { 'initial-members': undefined }],
  ['an initial member without a port', { 'initial-members': 'r2=10.0.0.1' }],
  ['an initial member without a name', { 'initial-members': 'r2=a:1,10.0.0.1:1' }],
  ['a duplicate member name', { 'initial-members': 'r2=a:1,r2=b:1' }],
  ['a duplicate peer address', { 'initial-members': 'r1=a:1,r2=a:1' }],
  ['an address that is a number', { 'initial-members': { r2: 8656 } }],
  ['a list of members without names', { 'initial-members': 5 }],
  ['port 0', { 'client-port': 0 }],
  ['a port too high', { 'http-port': 65_536 }],
  ['a negative port', { 'http-port': -1 }],
  ['a fractional port', { 'http-port': 80.5 }],
  ['a port that is NaN', { 'http-port': Number.NaN }],
  ['an infinite port', { 'http-port': Number.POSITIVE_INFINITY }],
  ['a port as text', { 'peer-port': '12x' }],
  ['a list of ports', { 'peer-port': [1, 2] }],
  ['a port used twice', { 'http-port': 8655 }],
  ['a port that equals the peer port in --initial-members', { 'http-port': 8756 }],
  ['a name with a slash', { name: '../r2' }],
  ['a name that is a number', { name: 2 }],
  ['an empty data directory path', { 'data-dir': '' }],
  ['a port in --listen', { listen: 'a:1' }],
  ['--listen 0, which the OS treats as a wildcard address', { listen: '0' }],
  ['a string for a boolean setting', { insecure: 'yes' }],
  ['a connection limit of 0', { 'max-connections': 0 }],
  ['a fractional connection limit', { 'max-connections': 1.5 }],
  ['a non-numeric connection limit', { 'max-connections': 'many' }],
  ['an unknown log level', { 'log-level': 'loud' }],
  ['a very long invalid value', { listen: 'x y'.repeat(99) }],
])('rejects invalid member settings with one error: %s', (_description, values) => {
  const errors = getErrors(values);
  expect(errors).toHaveLength(1);
  expect(errors[0]).toMatchSnapshot();
});

test('reports all invalid member settings at once', () => {
  expect(
    getErrors({
      'client-port': 'x',
      'log-level': 'y',
      'initial-members': 'z',
      'data-dir': undefined,
    }),
  ).toHaveLength(4);
});

test('a member address is parsed as HOST:PORT, and an IPv6 host is accepted only in brackets', () => {
  expect(splitAddress('[::1]:80')).toEqual({ host: '::1', port: 80 });
  expect(splitAddress('a.example:80')).toEqual({ host: 'a.example', port: 80 });
  for (const invalidAddress of ['::1:80', 'a', 'a:', ':80', 'a:b:80', '[a]:80', 'a:-1', 'a b:80']) {
    expect(splitAddress(invalidAddress)).toBeUndefined();
  }
});
