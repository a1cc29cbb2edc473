/**
 * Tests that kazoo and ZooKeeper's Java client connect to a TLS-only member and are identified by
 * their client certificates.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../support/system/languages.js';
import { Processes } from '../../support/system/processes.js';
import {
  classPath,
  FAST_STARTUP_FLAGS,
  findMissingJavaTools,
} from '../../support/zookeeper/java.js';

const PYTHON = '/usr/bin/python3';
/** The individual Netty jars, because Debian's `netty-all` jar is empty. */
const NETTY = ['resolver', 'transport', 'buffer', 'common', 'codec', 'handler']
  .concat('transport-native-unix-common', 'transport-native-epoll')
  .map((name) => `/usr/share/java/netty-${name}.jar`);
const TIMEOUT_MS = 120_000;

const KAZOO_SCRIPT = `
import sys
from kazoo.client import KazooClient
from kazoo.security import ACL, Id
server, ca, cert, key = sys.argv[1:]
def client(**shown):
    opened = KazooClient(server, use_ssl=True, ca=ca, **shown)
    opened.start(timeout=60)
    return opened
web = client(certfile=cert, keyfile=key)
web.create('/of-web', b'for web', acl=[ACL(31, Id('x509', 'CN=web,O=rollcall'))])
print(web.get('/of-web')[0].decode())
try:
    client().get('/of-web')
except Exception as error:
    print(type(error).__name__)
`;

/** A frame that kazoo does not notice arrives with the response to its next ping, after 13 s. */
const KAZOO_BATCH_SCRIPT = `
import sys, threading
from kazoo.client import KazooClient
server, ca = sys.argv[1:]
client = KazooClient(server, use_ssl=True, ca=ca, timeout=40)
client.start(timeout=60)
for size in (1, 5000, 20000, 200000):
    path = client.create('/batch-', b'x' * size, sequence=True)
    for count in (2, 20, 200):
        for read in [client.get_async(path) for _ in range(count)]:
            read.get(timeout=10)
    notified = threading.Event()
    client.get(path, watch=lambda _: notified.set())
    client.set_async(path, b'y').get(timeout=10)
    print(notified.wait(10))
`;

const processes = new Processes();
const certs = mkdtempSync(join(tmpdir(), 'rollcall-certs-'));
const file = (name: string): string => join(certs, name);
let cluster: ProcessCluster;
let closeCluster: () => Promise<void>;

beforeAll(async () => {
  for (const certArgs of [['init'], ['member', 'r1'], ['client', 'web']])
    await processes.run('cert', ...certArgs, '--dir', certs);
  const flags = ['--tls-dir', certs];
  const onEnd = (close: () => Promise<void>) => {
    closeCluster = close;
  };
  cluster = await ProcessCluster.start({ members: 1, zookeeper: true, flags, onEnd });
}, TIMEOUT_MS);

afterAll(async () => {
  await closeCluster();
  rmSync(certs, { recursive: true });
});

const server = (): string => `127.0.0.1:${cluster.members[0]!.zookeeperPort}`;

test(
  'kazoo connects over TLS, and an x509 ACL admits only the client with the matching certificate',
  (context) => {
    const hasKazoo = hasCommand(`${PYTHON} && ${PYTHON} -c 'import kazoo'`);
    skipIfMissing(context, hasKazoo ? undefined : 'not installed: kazoo, of python3-kazoo');
    const scriptArgs = [server(), file('ca.crt'), file('web.crt'), file('web.key')];
    const { stdout, stderr } = spawnSync(PYTHON, ['-c', KAZOO_SCRIPT, ...scriptArgs], {
      encoding: 'utf8',
    });
    expect(stdout, stderr).toBe('for web\nNoAuthError\n');
  },
  TIMEOUT_MS,
);

test(
  'kazoo notices every frame of a batch over TLS',
  (context) => {
    const hasKazoo = hasCommand(`${PYTHON} && ${PYTHON} -c 'import kazoo'`);
    skipIfMissing(context, hasKazoo ? undefined : 'not installed: kazoo, of python3-kazoo');
    const args = ['-c', KAZOO_BATCH_SCRIPT, server(), file('ca.crt')];
    const { stdout, stderr } = spawnSync(PYTHON, args, { encoding: 'utf8' });
    expect(stdout, stderr).toBe('True\n'.repeat(4));
  },
  TIMEOUT_MS,
);

test(
  "ZooKeeper's Java client connects over TLS and is identified by its certificate in ACLs",
  (context) => {
    const missing = NETTY.filter((path) => !existsSync(path));
    skipIfMissing(
      context,
      findMissingJavaTools() ?? (missing.length > 0 ? `not installed: ${missing}` : undefined),
    );
    writeFileSync(file('ca.pem'), readFileSync(file('ca.crt')));
    writeFileSync(file('web.pem'), readFileSync(file('web.key')));
    writeFileSync(file('web.pem'), readFileSync(file('web.crt')), { flag: 'a' });
    const settings = {
      'client.secure': 'true',
      clientCnxnSocket: 'org.apache.zookeeper.ClientCnxnSocketNetty',
      'ssl.trustStore.location': file('ca.pem'),
      'ssl.keyStore.location': file('web.pem'),
    };
    const flags = Object.entries(settings).map(([name, value]) => `-Dzookeeper.${name}=${value}`);
    const run = (...command: string[]) => {
      const main = ['org.apache.zookeeper.ZooKeeperMain', '-server', server(), ...command];
      const args = [...FAST_STARTUP_FLAGS, ...flags, '-cp', classPath(...NETTY), ...main];
      return spawnSync('java', args, { encoding: 'utf8', timeout: TIMEOUT_MS / 2 });
    };
    const createResult = run('create', '/of-java', 'x', 'auth::cdrwa');
    expect(createResult.stderr).toContain('Created /of-java');
    expect(run('getAcl', '/of-java').stdout).toMatch(/'x509,'CN=web(,|%2C)O=rollcall/);
  },
  TIMEOUT_MS,
);
