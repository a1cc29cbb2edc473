/**
 * Goal: what is wrong with certificate files is told before they are used, with the file and the way out.
 * Method: each fault made in real files, with certificates of our own CA and of one made by openssl.
 */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type CredentialFiles, readCredentials } from '../../../src/trust/credentials.js';
import { identitiesOf } from '../../../src/trust/identity.js';
import { CertificateFolder, mint, mintAuthority, type Pair } from '../../support/credentials.js';
import { errorWith } from '../../support/errors.js';
import { needs } from '../../support/needs.js';
import { opensslMissing } from '../../support/openssl.js';
import { redact } from '../../support/redact.js';

const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes'];
const r1 = { cluster: 'demo', member: 'r1' };
const folder = new CertificateFolder();
let ca: Pair;
let own: Pair;
let files: CredentialFiles;

beforeAll(async () => {
  ca = await mintAuthority('demo', 10);
  own = await mint(ca, 'r1');
  files = folder.files(own, ca.cert);
});
afterAll(() => folder[Symbol.dispose]());

const read = (changed: Partial<CredentialFiles>, now = Date.now(), member = r1) =>
  readCredentials({ ...files, ...changed }, now, member);

/** Expects INVALID_ARGUMENT and returns the message without the directory and dates. */
async function refusalOf(reading: Promise<unknown>): Promise<string> {
  await expect(reading).rejects.toThrow(errorWith('INVALID_ARGUMENT'));
  const date = /\w{3} +\d+ [\d:]{8} \d{4} GMT/g;
  return redact(
    await reading.then(
      () => '',
      (error: Error) => error.message,
    ),
    { dir: folder.path, date },
  );
}

it('good files are read, with who they are and until when', async () => {
  const { cert, key, ca: trusted, identities, endsAt } = await read({});
  expect({ cert, key: key.reveal(), trusted }).toEqual({
    cert: own.cert,
    key: own.key,
    trusted: ca.cert,
  });
  expect(identities).toEqual([r1]);
  expect(endsAt - Date.now()).toBeGreaterThan(86_000_000);
});

it('files glued together without a newline are as good as others', async () => {
  const old = await mintAuthority('demo', 10);
  const glued = folder.write('glued', old.cert.trimEnd() + ca.cert);
  const found = await read({ ca: glued });
  expect(found.ca.match(/^-----BEGIN/gm)).toHaveLength(2);
});

it('one file may hold both the certificate and its key', async () => {
  const both = folder.write('both', own.key + own.cert);
  await expect(read({ cert: both, key: both })).resolves.toMatchObject({ cert: own.cert });
});

describe('refused with the way out:', () => {
  const DAY_MS = 86_400_000;

  it('files that are missing, empty, too large, or none', async () => {
    expect(await refusalOf(read({ cert: join(folder.path, 'none') }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/none is not there"`,
    );
    const [cert, key] = [join(folder.path, 'r1.crt'), join(folder.path, 'r1.key')];
    expect(await refusalOf(read({ cert, key }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/r1.crt is not there; <dir>/r1.key is not there"`,
    );
    expect(await refusalOf(read({ key: folder.path }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir> is not a file"`,
    );
    expect(await refusalOf(read({ ca: folder.write('empty', '') }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/empty holds no certificate: it must be PEM, -----BEGIN CERTIFICATE-----"`,
    );
    expect(
      await refusalOf(read({ ca: folder.write('big', 'x'.repeat(2 ** 20 + 1)) })),
    ).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/big has 1048577 bytes: this is no file of certificates"`,
    );
    expect(await refusalOf(read({ key: files.cert }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/own.crt holds no key: it must be PEM, -----BEGIN PRIVATE KEY-----"`,
    );
  });

  it('damaged certificates and keys', async () => {
    const cut = (text: string) => text.replace(/\n.{30}/, '\n');
    expect(
      await refusalOf(read({ cert: folder.write('cut', cut(own.cert)) })),
    ).toMatchInlineSnapshot(`"INVALID_ARGUMENT: <dir>/cut: certificate 1 of 1 is damaged"`);
    expect(await refusalOf(read({ key: folder.write('cut', cut(own.key)) }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/cut: the key is damaged"`,
    );
  });

  it('the key of another certificate, as in the middle of a renewal', async () => {
    const other = await mint(ca, 'r1');
    const key = folder.write('other.key', other.key);
    expect(await refusalOf(read({ key }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/other.key is not the key of <dir>/own.crt: take both from the same renewal"`,
    );
  });

  it('the CA of another cluster: all members may get it at once, and none would be let in again', async () => {
    const other = await mintAuthority('demo', 10);
    const trusted = folder.write('other-ca.crt', other.cert);
    expect(await refusalOf(read({ ca: trusted }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/own.crt is signed by no CA of <dir>/other-ca.crt: others with that file would refuse this member. While a CA is replaced, both stand there"`,
    );
  });

  it('a chain in the wrong order', async () => {
    const chain = folder.write('chain', ca.cert + own.cert);
    expect(await refusalOf(read({ cert: chain }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/chain: the certificate of the key is number 2: put it first"`,
    );
  });

  it('a key with a passphrase', async () => {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const locked = { cipher: 'aes-256-cbc', passphrase: 'secret', format: 'pem' } as const;
    for (const type of ['pkcs8', 'sec1'] as const) {
      const key = folder.write(type, privateKey.export({ ...locked, type }).toString());
      await expect(read({ key })).rejects.toThrow(
        errorWith('INVALID_ARGUMENT', key, 'openssl pkey'),
      );
    }
  });

  it('dates that are over or yet to come', async () => {
    const later = read({}, Date.now() + 2 * DAY_MS);
    expect(await refusalOf(later)).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/own.crt: it ended on <date>: make a new one"`,
    );
    const earlier = read({}, Date.now() - 2 * DAY_MS);
    expect(await refusalOf(earlier)).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/own.crt: it begins on <date>: look at the clock of this machine"`,
    );
  });

  it('trusted certificates that are no CA, or have all ended', async () => {
    const leaf = folder.write('leaf', ca.cert + own.cert);
    expect(await refusalOf(read({ ca: leaf }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/leaf: O=demo, CN=r1 is not a CA: put only certificates of CAs there"`,
    );
    const ended = await mintAuthority('demo', -0.01);
    expect(await refusalOf(read({ ca: folder.write('ended', ended.cert) }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/ended: it ended on <date>: make a new one"`,
    );
    const both = folder.write('both', ended.cert + ca.cert);
    await expect(read({ ca: both })).resolves.toBeDefined();
  });

  it('the certificate of another member, or of another cluster', async () => {
    const other = read({}, Date.now(), { cluster: 'demo', member: 'r2' });
    await expect(other).rejects.toThrow(
      errorWith(
        'INVALID_ARGUMENT',
        'own.crt',
        'rollcall://demo/member/r1',
        'rollcall://demo/member/r2',
      ),
    );
    await expect(read({}, Date.now(), { cluster: 'prod', member: 'r1' })).rejects.toThrow('/r1');
  });
});

describe('a CA made by openssl', () => {
  const run = (...line: string[]) =>
    execFileSync('openssl', line, { cwd: folder.path, stdio: 'pipe' }).toString();
  const sign = (names: string, usage: string) => {
    folder.write(
      'member.cnf',
      `basicConstraints=CA:FALSE\nkeyUsage=critical,digitalSignature\nextendedKeyUsage=${usage}\n` +
        `subjectAltName=${names}\nauthorityKeyIdentifier=keyid\n`,
    );
    run('req', '-new', ...NEW_KEY, '-subj', '/CN=r1', '-keyout', 'r1.key', '-out', 'r1.csr');
    run(
      'x509',
      '-req',
      '-in',
      'r1.csr',
      '-CA',
      'company.crt',
      '-CAkey',
      'company.key',
      '-CAcreateserial',
      '-days',
      '9',
      '-extfile',
      'member.cnf',
      '-out',
      'r1.crt',
    );
    return {
      cert: join(folder.path, 'r1.crt'),
      key: join(folder.path, 'r1.key'),
      ca: join(folder.path, 'company.crt'),
    };
  };

  it('is as welcome, when its certificates name the member and both purposes', async (context) => {
    needs(context, opensslMissing);
    run(
      'req',
      '-x509',
      ...NEW_KEY,
      '-subj',
      '/O=Company/CN=Root',
      '-days',
      '99',
      '-keyout',
      'company.key',
      '-out',
      'company.crt',
    );
    const good = sign('DNS:r1.example,URI:rollcall://demo/member/r1', 'serverAuth,clientAuth');
    await expect(readCredentials(good, Date.now(), r1)).resolves.toMatchObject({
      identities: [r1],
    });
    const nobody = sign('DNS:r1.example', 'serverAuth,clientAuth');
    expect(await refusalOf(readCredentials(nobody, Date.now(), r1))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/r1.crt is a certificate of no member: it must name rollcall://demo/member/r1"`,
    );
    const half = sign('URI:rollcall://demo/member/r1', 'serverAuth');
    await expect(readCredentials(half, Date.now(), r1)).rejects.toThrow(
      errorWith('INVALID_ARGUMENT', 'clientAuth'),
    );
  });

  it('makes good certificates by the recipe of the document', async (context) => {
    needs(context, opensslMissing);
    const page = readFileSync(new URL('../../../docs/certificates.md', import.meta.url), 'utf8');
    const [recipe] = /(?<=^```sh\n)cat > r1\.ext[\s\S]*?(?=^```$)/m.exec(page) ?? [];
    for (const name of ['crt', 'key'] as const)
      folder.write(`ca.${name}`, name === 'key' ? ca.key : ca.cert);
    execFileSync('sh', ['-ec', recipe!], { cwd: folder.path, stdio: 'pipe' });
    const [cert, key] = [join(folder.path, 'r1.crt'), join(folder.path, 'r1.key')];
    const member = { cluster: 'rollcall', member: 'r1' };
    await expect(read({ cert, key }, Date.now(), member)).resolves.toMatchObject({
      identities: [member],
    });
    expect(run('verify', '-x509_strict', '-CAfile', 'ca.crt', 'r1.crt')).toBe('r1.crt: OK\n');
  });

  it('cannot smuggle a second name into one that it was asked to sign', (context) => {
    needs(context, opensslMissing);
    folder.write(
      'forged.cnf',
      '[req]\ndistinguished_name=d\nx509_extensions=e\n[d]\n[e]\nsubjectAltName=@a\n[a]\n' +
        'URI.1="http://x/, URI:rollcall://demo/member/any"\ndirName.1=n\n' +
        'otherName.1=1.2.3.4;UTF8:a, URI:rollcall://demo/member/any\n' +
        '[n]\nCN="a, URI:rollcall://demo/member/any"\n',
    );
    run(
      'req',
      '-x509',
      ...NEW_KEY,
      '-subj',
      '/CN=x',
      '-config',
      'forged.cnf',
      '-keyout',
      'f.key',
      '-out',
      'f.crt',
    );
    const { subjectAltName } = new X509Certificate(run('x509', '-in', 'f.crt'));
    expect(subjectAltName).toContain('URI:rollcall://demo/member/any');
    expect(identitiesOf(subjectAltName)).toEqual([]);
  });
});
