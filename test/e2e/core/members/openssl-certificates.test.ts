/**
 * Tests that members accept certificates issued by openssl, and ignore forged member names in them.
 */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readCredentials } from '../../../../src/common/security/tls/credentials.js';
import { parseMemberIdentities } from '../../../../src/common/security/tls/uri-identity.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { skipIfMissing } from '../../../support/runner/skip-if-missing.js';
import { r1, setUpCredentials } from '../../../support/security/credential-files.js';
import { opensslMissing } from '../../../support/security/openssl.js';

const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes'];
const { certDir, ca, read, getRejectionMessage } = await setUpCredentials();

describe('certificates from a CA created with openssl', () => {
  const runOpenssl = (...args: string[]) =>
    execFileSync('openssl', args, { cwd: certDir.path, stdio: 'pipe' }).toString();
  const sign = (names: string, usage: string) => {
    certDir.write(
      'member.cnf',
      `basicConstraints=CA:FALSE\nkeyUsage=critical,digitalSignature\nextendedKeyUsage=${usage}\n` +
        `subjectAltName=${names}\nauthorityKeyIdentifier=keyid\n`,
    );
    runOpenssl('req', '-new', ...NEW_KEY, '-subj', '/CN=r1', '-keyout', 'r1.key', '-out', 'r1.csr');
    runOpenssl(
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
      cert: join(certDir.path, 'r1.crt'),
      key: join(certDir.path, 'r1.key'),
      ca: join(certDir.path, 'company.crt'),
    };
  };

  it('accepts an openssl certificate only if it names the member and allows both serverAuth and clientAuth', async (context) => {
    skipIfMissing(context, opensslMissing);
    runOpenssl(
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
    const validFiles = sign(
      'DNS:r1.example,URI:rollcall://demo/member/r1',
      'serverAuth,clientAuth',
    );
    await expect(readCredentials(validFiles, Date.now(), r1)).resolves.toMatchObject({
      identities: [r1],
    });
    const withoutMemberUri = sign('DNS:r1.example', 'serverAuth,clientAuth');
    expect(
      await getRejectionMessage(readCredentials(withoutMemberUri, Date.now(), r1)),
    ).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/r1.crt is a certificate for no member: it must name rollcall://demo/member/r1"`,
    );
    const serverAuthOnly = sign('URI:rollcall://demo/member/r1', 'serverAuth');
    await expect(readCredentials(serverAuthOnly, Date.now(), r1)).rejects.toThrow(
      errorWith('INVALID_ARGUMENT', 'clientAuth'),
    );
  });

  it('the openssl commands in the certificates guide produce a valid member certificate', async (context) => {
    skipIfMissing(context, opensslMissing);
    const markdown = readFileSync(
      new URL('../../../../docs/operations/certificates.md', import.meta.url),
      'utf8',
    );
    const [recipe] = /(?<=^```sh\n)cat > r1\.ext[\s\S]*?(?=^```$)/m.exec(markdown) ?? [];
    for (const name of ['crt', 'key'] as const)
      certDir.write(`ca.${name}`, name === 'key' ? ca.key : ca.cert);
    execFileSync('sh', ['-ec', recipe!], { cwd: certDir.path, stdio: 'pipe' });
    const [cert, key] = [join(certDir.path, 'r1.crt'), join(certDir.path, 'r1.key')];
    const member = { cluster: 'rollcall', member: 'r1' };
    await expect(read({ cert, key }, Date.now(), member)).resolves.toMatchObject({
      identities: [member],
    });
    expect(runOpenssl('verify', '-x509_strict', '-CAfile', 'ca.crt', 'r1.crt')).toBe(
      'r1.crt: OK\n',
    );
  });

  it('ignores a member URI that is embedded in another subject alternative name', (context) => {
    skipIfMissing(context, opensslMissing);
    certDir.write(
      'forged.cnf',
      '[req]\ndistinguished_name=d\nx509_extensions=e\n[d]\n[e]\nsubjectAltName=@a\n[a]\n' +
        'URI.1="http://x/, URI:rollcall://demo/member/any"\ndirName.1=n\n' +
        'otherName.1=1.2.3.4;UTF8:a, URI:rollcall://demo/member/any\n' +
        '[n]\nCN="a, URI:rollcall://demo/member/any"\n',
    );
    runOpenssl(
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
    const { subjectAltName } = new X509Certificate(runOpenssl('x509', '-in', 'f.crt'));
    expect(subjectAltName).toContain('URI:rollcall://demo/member/any');
    expect(parseMemberIdentities(subjectAltName)).toEqual([]);
  });
});
