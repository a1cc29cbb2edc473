/** Tests port planning and the endpoint file of a local development cluster. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { UsageError } from '../../../../src/cli/errors.js';
import {
  BASE_PORT,
  checkPortsFree,
  planCompatPorts,
  planMembers,
  writeEndpointFile,
} from '../../../../src/cli/local-cluster.js';
import { OPTIONAL_LISTENERS } from '../../../../src/protocols/listener-definitions.js';
import { redact } from '../../../support/assertions/redact.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';

function createTempDir(): string {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return dir;
}

/**
 * Returns the output line about the ZooKeeper listener, with `port` and the suggested free port
 * redacted for a snapshot.
 */
function zooKeeperLine(lines: readonly string[], port: number): string {
  const line = lines.find((candidate) => candidate.includes('ZooKeeper')) ?? '';
  return redact(line, { free: /(?<=--zookeeper-port )\d+/g, port });
}

test('members of a local cluster are assigned ports 10 apart', () => {
  expect(planMembers(3, 8655).map(({ ports }) => Object.values(ports).join())).toEqual([
    '8655,8656,8657',
    '8665,8666,8667',
    '8675,8676,8677',
  ]);
  const [, second] = planMembers(3, 9000, { zookeeper: 2181 });
  const ports = { client: 9010, peer: 9011, http: 9012, zookeeper: 2182 };
  expect(second).toEqual({ name: 'r2', ports });
});

/**
 * Occupies a port that a three-member local cluster would need, and returns it. Retries until that
 * cluster's other ports are all free, because tests that run in parallel also occupy ports.
 */
async function occupyIsolatedPort(): Promise<number> {
  for (;;) {
    const server = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const otherPorts = planMembers(3, port - 11).flatMap(({ ports }) => Object.values(ports));
    const isFree = await Promise.all(otherPorts.map((other) => other === port || canListen(other)));
    if (isFree.every(Boolean)) return port;
  }
}

async function canListen(port: number): Promise<boolean> {
  const probe = createServer();
  const listenResult = new Promise<boolean>((resolve) => {
    probe.once('error', () => resolve(false));
    probe.listen(port, '127.0.0.1', () => resolve(true));
  });
  const isFree = await listenResult;
  probe.close();
  return isFree;
}

test('checkPortsFree names a port that is in use and suggests a free --base-port', async () => {
  const port = await occupyIsolatedPort();
  const error = await checkPortsFree(3, port - 11).catch((reason: unknown) => reason);
  expect(error).toBeInstanceOf(UsageError);
  expect(redact((error as UsageError).message, { port })).toMatchInlineSnapshot(
    `"port <port> is in use"`,
  );
  expect((error as UsageError).hint).toMatch(/--base-port \d+$/);
});

test('a requested ZooKeeper port that is in use is rejected with a free port as a suggestion', async () => {
  const port = await occupyIsolatedPort();
  const clusterOptions = { members: 3, basePort: BASE_PORT };
  const error = await planCompatPorts(clusterOptions, { zookeeper: port - 1 }).catch(
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(UsageError);
  expect(redact((error as UsageError).message, { port })).toMatchInlineSnapshot(
    `"port <port>, for ZooKeeper clients, is in use"`,
  );
  expect((error as UsageError).hint).toMatch(/--zookeeper-port \d+$/);
});

test("a local cluster shifts default compatibility ports (such as ZooKeeper's) by the same offset as its base port, and disables a listener whose port is unavailable", async () => {
  const port = await occupyIsolatedPort();
  const defaultPort = OPTIONAL_LISTENERS.find(({ name }) => name === 'zookeeper')!.port;
  const planWithZooKeeperPort = (zookeeper: number) =>
    planCompatPorts({ members: 1, basePort: BASE_PORT + zookeeper - defaultPort }, {});
  const { ports, closed } = await planWithZooKeeperPort(port + 1);
  expect({ ports, closed }).toMatchObject({ ports: { zookeeper: port + 1 } });
  const conflictingPlan = await planWithZooKeeperPort(port);
  expect(conflictingPlan.ports.zookeeper).toBeUndefined();
  expect(zooKeeperLine(conflictingPlan.closed, port)).toMatchInlineSnapshot(
    `"disabled for ZooKeeper clients: port <port> is in use; to enable, use --zookeeper-port <free>"`,
  );
  expect(zooKeeperLine((await planWithZooKeeperPort(0)).closed, 0)).toMatchInlineSnapshot(
    `"disabled for ZooKeeper clients: port <port> is not a valid port; to enable, use --zookeeper-port <free>"`,
  );
  // Regression test: the search for a free port used to loop forever when it started above 65535.
  const { closed: outOfRangeLines } = await planWithZooKeeperPort(70_000);
  expect(outOfRangeLines).toContainEqual(expect.stringMatching(/70000.*--zookeeper-port \d{4,5}$/));
  expect(zooKeeperLine(outOfRangeLines, 70_000)).toMatchInlineSnapshot(
    `"disabled for ZooKeeper clients: port <port> is not a valid port; to enable, use --zookeeper-port <free>"`,
  );
});

test('when two listeners of a local cluster would share a port, the explicitly requested one gets it', async () => {
  const occupiedPort = await occupyIsolatedPort();
  const defaultPort = OPTIONAL_LISTENERS.find(({ name }) => name === 'zookeeper')!.port;
  const clusterOptions = { members: 1, basePort: BASE_PORT + occupiedPort + 1 - defaultPort };
  const { ports, closed } = await planCompatPorts(clusterOptions, { eureka: occupiedPort + 1 });
  expect(ports).toMatchObject({ eureka: occupiedPort + 1 });
  expect(ports.zookeeper).toBeUndefined();
  expect(zooKeeperLine(closed, occupiedPort + 1)).toMatchInlineSnapshot(
    `"disabled for ZooKeeper clients: port <port> is already used by this cluster; to enable, use --zookeeper-port <free>"`,
  );
  const conflictingPlan = planCompatPorts(
    { members: 1, basePort: BASE_PORT },
    { zookeeper: BASE_PORT },
  );
  await expect(conflictingPlan).rejects.toThrowErrorMatchingInlineSnapshot(
    `[UsageError: port 8655, for ZooKeeper clients, is already used by this cluster]`,
  );
});

test('a DNS port counts as in use when only a UDP socket is bound to it', async () => {
  const port = await occupyIsolatedPort();
  const socket = createSocket('udp4').bind(port + 1, '127.0.0.1');
  onTestFinished(() => void socket.close());
  await once(socket, 'listening');
  const clusterOptions = { members: 1, basePort: BASE_PORT };
  const error = await planCompatPorts(clusterOptions, { dns: port + 1 }).catch(
    (reason: unknown) => reason,
  );
  expect(redact((error as UsageError).message, { port: port + 1 })).toMatchInlineSnapshot(
    `"port <port>, for DNS queries, is in use"`,
  );
});

test('the endpoint file and its directory are removed when the writer calls remove()', async () => {
  const dir = createTempDir();
  const path = join(dir, '.rollcall', 'endpoint');
  const file = await writeEndpointFile(dir, '127.0.0.1:8655');
  expect(readFileSync(path, 'utf8')).toBe('127.0.0.1:8655\n');
  file.remove();
  expect(existsSync(join(dir, '.rollcall'))).toBe(false);
});

test('remove() keeps an endpoint file that another cluster has overwritten', async () => {
  const dir = createTempDir();
  const path = join(dir, '.rollcall', 'endpoint');
  const file = await writeEndpointFile(dir, '127.0.0.1:8655');
  writeFileSync(path, '127.0.0.1:9000\n');
  file.remove();
  expect(readFileSync(path, 'utf8')).toBe('127.0.0.1:9000\n');
});

test('the endpoint file of a running cluster is not overwritten, but that of a stopped cluster is', async () => {
  const dir = createTempDir();
  const path = join(dir, '.rollcall', 'endpoint');
  const first = await startTestCluster({ members: 1 });
  onTestFinished(() => first.close());
  const firstFile = await writeEndpointFile(dir, first.endpoints.join());
  const originalContent = readFileSync(path, 'utf8');
  const second = await writeEndpointFile(dir, '127.0.0.1:1');
  expect(second.warning).toMatch(/ROLLCALL_ENDPOINTS=127\.0\.0\.1:1 to use this one$/);
  second.remove();
  expect(readFileSync(path, 'utf8')).toBe(originalContent);
  // Simulates a restart on the same ports with more members. The cluster that responds at the old
  // endpoints is the same cluster.
  const grownEndpoints = `${first.endpoints.join()},127.0.0.1:1`;
  expect((await writeEndpointFile(dir, grownEndpoints)).warning).toBeUndefined();
  await first.close();
  firstFile.remove();
  const third = await writeEndpointFile(dir, '127.0.0.1:2');
  expect(third.warning).toBeUndefined();
  expect(readFileSync(path, 'utf8')).toBe('127.0.0.1:2\n');
});
