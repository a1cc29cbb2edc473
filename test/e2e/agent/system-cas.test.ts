/** Tests that a server with a certificate of a CA in the system's store is checked and called. */
import { createSecureServer } from 'node:http2';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { HealthImplementation } from 'grpc-health-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { listen } from '../../support/cli/check/servers.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { freePorts } from '../../support/network/ports.js';
import { createAuthority } from '../../support/security/certificates.js';
import { CertificateDir } from '../../support/security/credentials.js';

test("the agent's HTTPS and gRPC checks, its proxy and `rollcall call` trust the system's CAs", async () => {
  using dir = new CertificateDir();
  const company = createAuthority('root').createIntermediate('company');
  const { certificate: cert, key } = company.issue('localhost');
  // The server prefers HTTP/2, which the checks, the proxy and the command must not offer.
  const server = createSecureServer({ cert, key, allowHTTP1: true });
  const port = await listen(server.on('request', (_, response) => response.end('hello')));
  const grpcServer = new Server();
  onTestFinished(() => grpcServer.forceShutdown());
  new HealthImplementation({ '': 'SERVING' }).addToServer(grpcServer);
  const keyPair = { cert_chain: Buffer.from(cert), private_key: Buffer.from(key) };
  const grpcPort = await new Promise((resolve) =>
    grpcServer.bindAsync('127.0.0.1:0', ServerCredentials.createSsl(null, [keyPair]), (_, bound) =>
      resolve(bound),
    ),
  );
  vi.stubEnv('SSL_CERT_FILE', dir.write('bundle.crt', company.certificate));
  onTestFinished(() => void vi.unstubAllEnvs());
  const { endpoints } = await ProcessCluster.start({ members: 1 });
  const [proxyPort = 0] = await freePorts(1);
  const agent = new AgentProcess(endpoints);
  const checks = [`https://127.0.0.1:${port}/`, `grpcs://127.0.0.1:${grpcPort}`].map((url) => ({
    url,
    rise: 1,
    'tls-skip-verify': false,
  }));
  agent.writeFile('web.yaml', [
    { service: 'web', address: '127.0.0.1', port, protocol: 'https', checks },
    { service: 'web', listen: proxyPort, protocol: 'http' },
  ]);
  await agent.start();
  await agent.cli.run('wait', 'web');
  expect(await (await fetch(`http://127.0.0.1:${proxyPort}/`)).text()).toBe('hello');
  expect(await agent.cli.run('call', 'web')).toMatchObject({ out: 'hello' });
});
