/**
 * Tests that a server whose only permission is `register` for its own service can also register
 * through ZooKeeper clients.
 */
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { until } from '../../support/fault-injection/drill.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand, Program } from '../../support/system/languages.js';
import { recordResult } from '../../support/zookeeper/compatibility-table.js';
import { connectString, startEnsemble } from '../../support/zookeeper/ensemble.js';
import {
  classPath,
  compilePrograms,
  FAST_STARTUP_FLAGS,
  findMissingJavaTools,
} from '../../support/zookeeper/java.js';

const PROGRAMS = fileURLToPath(new URL('../../support/programs/zookeeper', import.meta.url));
/** Debian's system Python, which sees the Python packages installed with apt. */
const PYTHON = '/usr/bin/python3';
const TIMEOUT_MS = 120_000;

interface Server {
  readonly missing: () => string | undefined;
  readonly command: (members: string) => readonly string[];
  /**
   * The line that the program prints when its instance is deregistered, or undefined if it prints
   * nothing.
   */
  readonly deregisteredPattern: RegExp | undefined;
}

const INSTANCE_PATH = '/services/web-pay/a';
const SERVERS: Readonly<Record<string, Server>> = {
  kazoo: {
    missing: () =>
      hasCommand(`${PYTHON} && ${PYTHON} -c 'import kazoo'`)
        ? undefined
        : 'not installed: kazoo, of python3-kazoo',
    command: (members) => [PYTHON, '-B', `${PROGRAMS}/registering.py`, members, INSTANCE_PATH],
    deregisteredPattern: /^DELETED$/,
  },
  Node: {
    missing: () => undefined,
    command: (members) => [process.execPath, `${PROGRAMS}/registering.mjs`, members, INSTANCE_PATH],
    deregisteredPattern: /^NODE_DELETED$/,
  },
  Curator: {
    missing: findMissingJavaTools,
    command: (members) => {
      const compiled = compilePrograms();
      onTestFinished(() => compiled.remove());
      const java = ['java', ...FAST_STARTUP_FLAGS, '-cp', classPath(compiled.dir)];
      return [...java, 'CuratorDiscovery', members, 'web-pay', 'a', '8801', 'alone'];
    },
    deregisteredPattern: undefined,
  },
};

test.for(Object.entries(SERVERS))(
  '%s registers a server with only the register permission, and an operator can deregister it',
  { timeout: TIMEOUT_MS },
  async ([name, { missing, command, deregisteredPattern }], context) => {
    skipIfMissing(context, missing());
    const ensemble = await startEnsemble();
    const { cluster } = ensemble;
    if (cluster === undefined) return context.skip('ZooKeeper itself has no roles');
    const bootstrapClient = connect(cluster.endpoints);
    onTestFinished(() => bootstrapClient.close());
    const { access } = bootstrapClient.admin;
    const token = await access.createToken('ann', { roles: ['admin'] });
    await access.setRole('web', ['register web-*']);
    await access.setRoles('ip:127.0.0.1', ['web']);
    const admin = connect(cluster.endpoints, { token });
    await admin.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
    onTestFinished(() => admin.close());
    const program = new Program(command(connectString(ensemble)), process.cwd());
    onTestFinished(() => program.kill());
    await program.until(/^registered$/);
    const { instances } = await admin.instances('web-pay');
    expect(instances).toMatchObject([{ id: 'a', address: '127.0.0.1', port: 8801 }]);
    await admin.deregister('web-pay', 'a');
    if (deregisteredPattern !== undefined) await program.until(deregisteredPattern);
    await until(
      async () => (await admin.instances('web-pay')).instances.length === 0,
      'the instance is deregistered',
    );
    recordResult(name, 'registering with `register` alone', true);
  },
);

test('kazoo does not list a timed-out instance, although the SDK still lists it as possibly alive', {
  timeout: TIMEOUT_MS,
}, async (context) => {
  skipIfMissing(context, SERVERS.kazoo!.missing());
  const ensemble = await startEnsemble();
  if (ensemble.cluster === undefined) return context.skip('ZooKeeper itself has no suspects');
  const client = connect(ensemble.cluster.endpoints);
  onTestFinished(() => client.close());
  await client.register('web-pay', { address: '127.0.0.1', port: 8802 }, { id: 'b' });
  await client.admin.setService('web-pay', { minimumHealthy: 100 });
  const run = (command: readonly string[]) => {
    const program = new Program(command, process.cwd());
    onTestFinished(() => program.kill());
    return program;
  };
  const members = connectString(ensemble);
  const server = run(SERVERS.kazoo!.command(members));
  await server.until(/^registered$/);
  const watcher = run([PYTHON, '-B', `${PROGRAMS}/children.py`, members, '/services/web-pay']);
  await watcher.until(/^children a b$/);
  // Suspend the server instead of killing it: only a timeout, not a closed connection, makes an
  // instance a suspect.
  server.child.kill('SIGSTOP');
  await watcher.until(/^children b$/);
  const { instances } = await client.instances('web-pay');
  expect(instances).toMatchObject([{ id: 'b' }, { id: 'a', suspect: true }]);
});
