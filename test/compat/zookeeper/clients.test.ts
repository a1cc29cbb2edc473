/**
 * Tests that kazoo, the C client, node-zookeeper-client and zkCli.sh behave against Rollcall as
 * they do against ZooKeeper.
 */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import {
  createWorkDir,
  hasCommand,
  Program,
  removeDir,
  runOrThrow,
} from '../../support/system/languages.js';
import { expectDocumented, expectSteps } from '../../support/zookeeper/compatibility-table.js';
import { connectString, startEnsemble } from '../../support/zookeeper/ensemble.js';

const PROGRAMS = fileURLToPath(new URL('../../support/programs/zookeeper', import.meta.url));
/** Debian's system Python, which sees the Python packages installed with apt. */
const PYTHON = '/usr/bin/python3';
const ZKCLI = '/usr/share/zookeeper/bin/zkCli.sh';
const TIMEOUT_MS = 120_000;

test(
  'all kazoo operations and recipes work against the ZooKeeper adapter',
  async (context) => {
    const hasKazoo = hasCommand(`${PYTHON} && ${PYTHON} -c 'import kazoo'`);
    skipIfMissing(context, hasKazoo ? undefined : 'not installed: kazoo, of python3-kazoo');
    await expectSteps('kazoo', [PYTHON, '-B', `${PROGRAMS}/kazoo_client.py`]);
  },
  TIMEOUT_MS,
);

test(
  'all operations of the C client work against the ZooKeeper adapter',
  async (context) => {
    const isAvailable = hasCommand('gcc') && existsSync('/usr/include/zookeeper/zookeeper.h');
    skipIfMissing(
      context,
      isAvailable ? undefined : 'not installed: gcc, and the headers of libzookeeper-mt-dev',
    );
    const dir = createWorkDir();
    onTestFinished(() => removeDir(dir));
    const flags = '-std=gnu11 -Wall -Werror -DTHREADED -I/usr/include/zookeeper';
    runOrThrow(`gcc ${flags} -o client ${PROGRAMS}/c_client.c -lzookeeper_mt`, { cwd: dir });
    await expectSteps('C', [`${dir}/client`]);
  },
  TIMEOUT_MS,
);

test(
  'all operations of node-zookeeper-client work against the ZooKeeper adapter',
  async () => {
    await expectSteps('Node', [process.execPath, `${PROGRAMS}/node-client.mjs`]);
  },
  TIMEOUT_MS,
);

test(
  'the common zkCli.sh commands work against the ZooKeeper adapter',
  async (context) => {
    skipIfMissing(context, existsSync(ZKCLI) ? undefined : 'not installed: zkCli.sh, of zookeeper');
    const ensemble = await startEnsemble();
    const command = `exec ${ZKCLI} -server ${connectString(ensemble)} 2>&1`;
    const shell = new Program(['bash', '-c', command], process.cwd());
    onTestFinished(() => shell.kill());
    await shell.until(/state:SyncConnected type:None/);
    for (const [line, ...expectedPatterns] of Object.values(ZKCLI_COMMANDS).flat()) {
      const from = shell.lines.length;
      shell.writeLine(line);
      for (const pattern of expectedPatterns) await shell.until(pattern, from);
    }
    expect(await shell.ended).toBe(0);
    expectDocumented(
      'zkCli.sh',
      new Map(Object.keys(ZKCLI_COMMANDS).map((feature) => [feature, []])),
    );
  },
  TIMEOUT_MS,
);

/**
 * The zkCli.sh commands to run, grouped by feature. Each entry is a command line followed by the
 * output patterns expected after it.
 */
const ZKCLI_COMMANDS: Readonly<Record<string, readonly (readonly [string, ...RegExp[]])[]>> = {
  'basic operations': [
    ['create /cli hello', /^Created \/cli$/],
    ['get /cli', /^hello$/],
    ['stat /cli', /^cversion = 0$/, /^ephemeralOwner = 0x0$/, /^dataLength = 5$/],
    ['get /nobody', /^Node does not exist: \/nobody$/],
    ['set -v 9 /cli refused', /^version No is not valid : \/cli$/],
    ['sync /cli', /^Sync is OK$/],
    ['config'],
    ['ls /', /^\[cli, zookeeper\]$/],
  ],
  'ephemerals and sequences': [
    ['create -s -e /cli/n-', /^Created \/cli\/n-0000000000$/],
    ['ls -R /cli', /^\/cli$/, /^\/cli\/n-0000000000$/],
    ['getEphemerals /cli', /^\[\/cli\/n-0000000000\]$/],
    ['getAllChildrenNumber /cli', /^1$/],
    ['delete /cli', /^Node not empty: \/cli$/],
  ],
  watches: [
    ['get -w /cli', /^hello$/],
    ['set /cli world', /type:NodeDataChanged path:\/cli$/],
  ],
  'persistent watches': [
    ['addWatch -m PERSISTENT_RECURSIVE /cli'],
    ['create /cli/below', /type:NodeCreated path:\/cli\/below$/],
    ['create /cli/below/deep', /type:NodeCreated path:\/cli\/below\/deep$/],
    ['removewatches /cli', /type:PersistentWatchRemoved path:\/cli$/],
  ],
  'access lists': [
    ['addauth digest ann:secret'],
    ['create /cli/secret hidden auth::cdrwa', /^Created \/cli\/secret$/],
    ['getAcl /cli/secret', /^'digest,'ann:\S{28}$/, /^: cdrwa$/],
    ['whoami', /^digest: ann$/, /^ip: 127\.0\.0\.1$/],
    ['setAcl /cli world:anyone:cdr'],
    ['set /cli refused', /^Insufficient permission : \/cli$/],
  ],
  'containers and ttl': [
    ['create -c /box', /^Created \/box$/],
    ['create -t 60000 /lasting', /^Created \/lasting$/],
    ['deleteall /cli/below'],
    ['close', /^WatchedEvent state:Closed/],
    ['quit'],
  ],
};
