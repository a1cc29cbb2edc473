/**
 * Tests fetching the keys of the Kubernetes API server, and that the member's service account token
 * reaches no other server.
 */
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { fetchJwks } from '../../../../../src/common/security/auth/jwks-fetch.js';
import { createAuthority } from '../../../../support/security/certificates.js';

const JWKS = '{"keys":[{"kty":"EC"}]}';
const RULE = { issuer: 'https://kubernetes.default.svc', keys: 'kubernetes' };
const authority = createAuthority('kubernetes');

/** Starts a server that records the path and the Authorization header of each request. */
async function listen(server: Server, host: string, respond: RequestListener) {
  const requests: string[] = [];
  server.on('request', (request, response) => {
    requests.push(`${request.url} ${request.headers.authorization}`);
    respond(request, response);
  });
  await once(server.listen(0, host), 'listening');
  onTestFinished(() => {
    server.closeAllConnections();
    server.close();
  });
  return { requests, port: (server.address() as AddressInfo).port };
}

const sendKeys: RequestListener = (_, response) => response.end(JWKS);

async function startPod(respond = sendKeys, host = '127.0.0.1') {
  const { certificate: cert, key } = authority.issue(host);
  const { requests, port } = await listen(createTlsServer({ cert, key }), host, respond);
  const serviceAccountDir = await mkdtemp(join(tmpdir(), 'rollcall-pod-'));
  onTestFinished(() => rm(serviceAccountDir, { recursive: true }));
  const write = (name: string, text: string) => writeFile(join(serviceAccountDir, name), text);
  await write('token', 'first\n');
  await write('ca.crt', authority.certificate);
  const variables = { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: `${port}` };
  return { variables, serviceAccountDir, requests, write };
}

test.each(['127.0.0.1', '::1'])(
  'each fetch from the API server at %s sends the current token',
  async (host) => {
    const pod = await startPod(sendKeys, host);
    expect(await fetchJwks(RULE, pod)).toBe(JWKS);
    await pod.write('token', 'second');
    await fetchJwks(RULE, pod);
    expect(pod.requests).toEqual(['/openid/v1/jwks Bearer first', '/openid/v1/jwks Bearer second']);
  },
);

test('the token is not sent to an address from a rule, a discovery document or a redirect', async () => {
  const other = await listen(createServer(), '127.0.0.1', (_, response) =>
    response.end(JSON.stringify({ issuer: url, jwks_uri: `${url}/openid/v1/jwks` })),
  );
  const url: string = `http://127.0.0.1:${other.port}`;
  const pod = await startPod((_, response) => response.writeHead(302, { location: url }).end());
  await expect(fetchJwks({ issuer: url, keys: 'kubernetes' }, pod)).rejects.toThrow('status 302');
  expect(other.requests).toEqual([]);
  await fetchJwks({ issuer: url, keys: '' }, pod);
  await fetchJwks({ ...RULE, keys: `${url}/keys` }, pod);
  expect(other.requests).toEqual([
    '/.well-known/openid-configuration undefined',
    '/openid/v1/jwks undefined',
    '/keys undefined',
  ]);
  expect(pod.requests).toHaveLength(1);
});

test.each([
  ['another CA', createAuthority('other').certificate, 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY'],
  ['no CA', '', 'ca.crt is empty'],
])('the token is not sent if ca.crt contains %s', async (_, ca, reason) => {
  const pod = await startPod();
  await pod.write('ca.crt', ca);
  await expect(fetchJwks(RULE, pod)).rejects.toThrow(reason);
  expect(pod.requests).toEqual([]);
});

test('the error says what to do outside a pod, without a token and without the permission', async () => {
  const pod = await startPod((_, response) => response.writeHead(403).end());
  await expect(fetchJwks(RULE, { ...pod, variables: {} })).rejects.toThrow(
    /not run in a Kubernetes pod.*set the keys of the issuer to a URL/,
  );
  await expect(fetchJwks(RULE, pod)).rejects.toThrow('system:service-account-issuer-discovery');
  await rm(join(pod.serviceAccountDir, 'token'));
  await expect(fetchJwks(RULE, pod)).rejects.toThrow('automountServiceAccountToken');
});
