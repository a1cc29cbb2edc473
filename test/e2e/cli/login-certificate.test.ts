/** Tests `rollcall login` in a context that also has a client certificate. */
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { freePorts } from '../../support/network/ports.js';
import {
  CertificateDir,
  issueClientCertificate,
  issueMemberCertificate,
  mintAuthority,
} from '../../support/security/credentials.js';
import { AUDIENCE } from '../../support/security/issuer.js';
import { authorize, startOidcProvider } from '../../support/security/oidc-provider.js';
import { createWorkstation } from '../../support/ui/sign-in.js';

test('login and logout say that the roles of a client certificate still apply', async () => {
  using files = new CertificateDir();
  const authority = await mintAuthority('demo', 1);
  const member = await issueMemberCertificate(authority, 'r1');
  files.write('r1.crt', member.cert);
  files.write('r1.key', member.key);
  const { ca, cert, key } = files.files(
    await issueClientCertificate(authority, 'ops'),
    authority.cert,
  );
  const flags = ['--cluster', 'demo', '--tls-dir', files.path];
  const cluster = await ProcessCluster.start({ members: 1, flags });
  const [port] = await freePorts(1);
  const provider = await startOidcProvider([`http://127.0.0.1:${port}/callback`]);
  onTestFinished(() => provider.stop());
  provider.groupsByUser.set('ann', []);
  const cli = await createWorkstation(cluster, port!);
  const addContext = `rollcall contexts add prod --endpoints ${cluster.endpoints[0]} --ca ${ca}`;
  const login = () => cli.login(async (url) => fetch(await authorize(url, 'ann')));
  await cli.run(addContext);
  await cli.run(
    `rollcall access issuer set corp ${provider.url} --audience ${AUDIENCE} --sign-in-scopes openid --context prod`,
  );
  expect(await login()).toMatchObject({ code: 0, err: expect.not.stringContaining('cert:') });
  await cli.run(`${addContext} --cert ${cert} --key ${key}`);
  expect(await login()).toMatchObject({
    code: 0,
    err: expect.stringContaining('also have the roles of cert:ops'),
  });
  expect(await cli.logout()).toMatchObject({
    code: 0,
    err: expect.stringContaining('still has a saved'),
  });
}, 120_000);
