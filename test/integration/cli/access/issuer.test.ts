/**
 * Tests that an operator who adds a JWT issuer learns immediately if the members cannot fetch its
 * keys, along with the error that the member saw.
 */
import { expect, onTestFinished, test } from 'vitest';
import { checkIssuerKeys } from '../../../../src/cli/commands/access/issuer.js';
import { redact } from '../../../support/assertions/redact.js';
import { connect } from '../../../support/client/connect.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { AUDIENCE, TestIssuer } from '../../../support/security/issuer.js';

test('reports the reason when members cannot fetch the keys of a JWT issuer', async () => {
  const issuer = await TestIssuer.start();
  const hangingIssuer = await TestIssuer.start();
  hangingIssuer.responsesByPath['/keys'] = null;
  onTestFinished(() => hangingIssuer.stop());
  await using cluster = await startTestCluster({ members: 1 });
  await using client = connect(cluster.endpoints);
  const addIssuerAndCheckKeys = async (name: string, { url }: TestIssuer) => {
    const issuerOptions = { issuer: url, audience: AUDIENCE };
    await client.admin.access.setIssuer(name, issuerOptions);
    return checkIssuerKeys(client, issuerOptions);
  };
  expect(await addIssuerAndCheckKeys('good', issuer)).toBeUndefined();
  // A slow member receives the probe twice, the second time just after it has fetched the keys.
  expect(await checkIssuerKeys(client, { issuer: issuer.url, audience: AUDIENCE })).toBeUndefined();
  expect(
    redact((await addIssuerAndCheckKeys('silent', hangingIssuer))!, { n: /\d+/g }),
  ).toMatchInlineSnapshot(`"timed out after <n> ms"`);
  await issuer.stop();
  expect(await addIssuerAndCheckKeys('gone', issuer)).toBe('ECONNREFUSED');
});
