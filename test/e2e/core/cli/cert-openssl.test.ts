/** openssl accepts the certificates that `rollcall cert` creates. */
import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { setUpCertCommand } from '../../../support/cli/cert.js';
import { skipIfMissing } from '../../../support/runner/skip-if-missing.js';
import { opensslMissing } from '../../../support/security/openssl.js';

const { pathOf } = setUpCertCommand();

it('a member certificate passes openssl’s strict verification as server and client, by host name and by IP', (context) => {
  skipIfMissing(context, opensslMissing);
  const verify = (...args: string[]) =>
    execFileSync('openssl', [
      'verify',
      '-x509_strict',
      '-CAfile',
      pathOf('ca.crt'),
      ...args,
      pathOf('r1.crt'),
    ]).toString();
  expect(verify('-purpose', 'sslserver', '-verify_hostname', 'r1.example')).toMatch(/: OK\n$/);
  expect(verify('-purpose', 'sslclient', '-verify_ip', 'fd00::1')).toMatch(/: OK\n$/);
});
