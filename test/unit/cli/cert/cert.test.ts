/**
 * Checks that `rollcall cert` creates certificates that every TLS stack accepts, keeps keys
 * private, and never overwrites a CA. The tests run the real commands in a temporary directory and
 * validate the files with Node.
 */
// Import this polyfill first, because the library that parses X.509 extensions depends on it.
import 'reflect-metadata';
import { chmodSync, statSync } from 'node:fs';
import { X509Certificate } from '@peculiar/x509';
import { expect, it } from 'vitest';
import { readCredentials } from '../../../../src/common/security/tls/credentials.js';
import { redact } from '../../../support/assertions/redact.js';
import { setUpCertCommand } from '../../../support/cli/cert.js';

const { folder, dir, pathOf, textOf, cert } = setUpCertCommand();

/** The error message of a command that must fail, without the temporary directory. */
const getFailureMessage = (...args: string[]): Promise<string> =>
  cert(...args).then(
    () => expect.fail('expected a failure'),
    ({ message }: Error) => redact(message, { dir }),
  );

it('creates member credentials that a member can load, valid for 365 days', async () => {
  const files = { cert: pathOf('r1.crt'), key: pathOf('r1.key'), ca: pathOf('ca.crt') };
  const member = { cluster: 'demo', member: 'r1' };
  const { identities, expiresAt } = await readCredentials(files, Date.now(), member);
  expect(identities).toEqual([member]);
  expect(Math.round((expiresAt - Date.now()) / 86_400_000)).toBe(365);
});

it('writes private keys readable only by the owner, in the PKCS#8 format that Java needs', () => {
  expect(statSync(dir).mode & 0o777).toBe(0o700);
  for (const name of ['ca.key', 'r1.key']) {
    expect(statSync(pathOf(name)).mode & 0o777).toBe(0o600);
    expect(textOf(name)).toMatch(/^-----BEGIN PRIVATE KEY-----/);
  }
});

it('certificates include the X.509 extensions that strict TLS clients require', () => {
  const listExtensions = (name: string) =>
    new X509Certificate(textOf(name)).extensions.map(({ type, critical }) => [type, critical]);
  const [basicConstraints, keyUsage, subjectKeyId, authorityKeyId] = [
    '2.5.29.19',
    '2.5.29.15',
    '2.5.29.14',
    '2.5.29.35',
  ];
  const [extendedKeyUsage, subjectAltNames] = ['2.5.29.37', '2.5.29.17'];
  expect(listExtensions('ca.crt')).toEqual([
    [basicConstraints, true],
    [keyUsage, true],
    [subjectKeyId, false],
  ]);
  expect(listExtensions('r1.crt')).toEqual([
    [basicConstraints, true],
    [keyUsage, true],
    [extendedKeyUsage, false],
    [subjectKeyId, false],
    [authorityKeyId, false],
    [subjectAltNames, false],
  ]);
});

it('refuses to overwrite existing certificate files and leaves no partial output', async () => {
  const originalContent = ['ca.crt', 'ca.key', 'r1.crt', 'r1.key'].map(textOf);
  expect(await getFailureMessage('init')).toMatchInlineSnapshot(`"<dir>/ca.key already exists"`);
  expect(await getFailureMessage('member', 'r1')).toMatchInlineSnapshot(
    `"<dir>/r1.key already exists"`,
  );
  expect(await getFailureMessage('member', 'ca', '--renew')).toMatchInlineSnapshot(
    `"<dir>/ca.crt was not issued to rollcall://demo/member/ca"`,
  );
  expect(await getFailureMessage('member', 'ca', '--renew', '--host', 'a')).toMatchInlineSnapshot(
    `"<dir>/ca.crt was not issued to rollcall://demo/member/ca"`,
  );
  folder.write('certs/r5.crt', 'mine');
  expect(await getFailureMessage('member', 'r5')).toMatchInlineSnapshot(
    `"<dir>/r5.crt already exists"`,
  );
  expect(() => statSync(pathOf('r5.key'))).toThrow('ENOENT');
  expect(['ca.crt', 'ca.key', 'r1.crt', 'r1.key'].map(textOf)).toEqual(originalContent);
});

it('--renew keeps the host names of the existing certificate', async () => {
  const originalContent = textOf('r1.crt');
  chmodSync(pathOf('r1.key'), 0o640);
  await cert('member', 'r1', '--renew');
  expect(textOf('r1.crt')).not.toBe(originalContent);
  expect(statSync(pathOf('r1.key')).mode & 0o777, 'group read permission is preserved').toBe(0o640);
  chmodSync(pathOf('r1.key'), 0o644);
  await cert('member', 'r1', '--renew');
  expect(statSync(pathOf('r1.key')).mode & 0o777, 'world read permission is removed').toBe(0o640);
  const output = await cert('show', pathOf('r1.crt'));
  expect(output.match(/^member .*/m)?.[0]).toMatchInlineSnapshot(`"member    r1 of cluster demo"`);
  expect(output).toMatch(/^names +DNS:localhost, .*DNS:r1\.example, IP Address:10\.0\.0\.1, /m);
  expect(output.match(/^problems .*/m)?.[0]).toMatchInlineSnapshot(`"problems  none"`);
});

it('creates a certificate shared by all members only when --any is given explicitly', async () => {
  const created = await cert('member', '--any', '--host', '*.rollcall.example');
  expect(
    redact(created, { dir, date: /[A-Z][a-z]{2} +\d+ [\d:]{8} \d{4} GMT/g }),
  ).toMatchInlineSnapshot(`
    "<dir>/any.crt, <dir>/any.key: any member of cluster demo, valid until <date>
    "
  `);
  expect(await cert('show', pathOf('any.crt'))).toMatch(/^member +any\b.*\bdemo$/m);
  await expect(cert('member', 'any')).rejects.toThrowErrorMatchingInlineSnapshot(
    `[UsageError: "any" is reserved for certificates that are valid for every member]`,
  );
  await expect(cert('member')).rejects.toThrowErrorMatchingInlineSnapshot(
    `[UsageError: specify either a member name or --any]`,
  );
  await expect(cert('member', 'r1', '--any')).rejects.toThrowErrorMatchingInlineSnapshot(
    `[UsageError: specify either a member name or --any]`,
  );
});

it.each([
  [['member', 'r 2']],
  [['init', '--cluster', 'a..b']],
  [['member', 'r2', '--host', 'münchen.example']],
  [['member', 'r2', '--host', 'r2.']],
  [['member', 'r2', '--days', '0']],
  [['member', 'r2', '--days', '99999']],
  [['show', 'package.json']],
])('rejects the invalid cert arguments %j', async (args) => {
  expect(await getFailureMessage(...args)).toMatchSnapshot();
});

it('a member certificate never expires later than its CA', async () => {
  await cert('member', 'r3', '--days', '36500');
  expect(new X509Certificate(textOf('r3.crt')).notAfter).toEqual(
    new X509Certificate(textOf('ca.crt')).notAfter,
  );
});

it('`cert show -o json` prints the identity and the problems as data', async () => {
  expect(JSON.parse(await cert('show', pathOf('r1.crt'), '-o', 'json'))).toMatchObject({
    members: [{ cluster: 'demo', member: 'r1' }],
    names: expect.arrayContaining(['DNS:r1.example']),
    problems: [],
  });
});
