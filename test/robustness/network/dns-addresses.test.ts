/**
 * Tests that a member on a wildcard address responds over UDP from the address that was queried
 * (RFC 2181, 4.1). Resolvers drop any other response.
 */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { describeMissingNamespaceSupport, Hosts } from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const RESOLVE_SCRIPT = `const resolver = new dns.Resolver({ timeout: 1000, tries: 1 });
resolver.setServers([process.argv[1]]);
resolver.resolveSoa('rollcall.internal', (error) => process.stdout.write(error?.code ?? 'ok'));`;

test.for([
  { listen: '0.0.0.0', servers: ['10.83.0.1', '10.83.0.2'] },
  { listen: '::', servers: ['10.83.0.1', '10.83.0.2', '[fd83::1]', '[fd83::2]'] },
])(
  'a member on $listen serves DNS at each of its addresses, and at a virtual IP that comes and goes',
  async ({ listen, servers }, context) => {
    skipIfMissing(context, describeMissingNamespaceSupport());
    const directory = temporaryDirectory();
    const hosts = new Hosts();
    onTestFinished(() => hosts.close());
    hosts.add('r1', '10.83.0.1/24', '10.83.0.2/24', 'fd83::1/64', 'fd83::2/64');
    hosts.add('client', '10.83.0.9/24', 'fd83::9/64');
    const identity = ['--name', 'r1', '--initial-members', 'r1=10.83.0.1:8656'];
    const network = ['--listen', listen, '--advertise', '10.83.0.1', '--insecure', '--dns'];
    hosts.run('r1', MAIN, 'serve', ...identity, ...network, '--data-dir', join(directory, 'r1'));
    const expectResponse = async (server: string) => {
      const resolve = () => hosts.runToCompletion('client', '-e', RESOLVE_SCRIPT, `${server}:8600`);
      await expect.poll(resolve, { timeout: 30_000, message: server }).toMatchObject({ out: 'ok' });
    };
    for (const server of servers) await expectResponse(server);
    for (const virtualIp of ['10.83.0.53', '10.83.0.54', '10.83.0.53']) {
      hosts.addAddress('r1', `${virtualIp}/24`);
      await expectResponse(virtualIp);
      hosts.removeAddress('r1', `${virtualIp}/24`);
    }
  },
);
