/**
 * Runs real servers from a service file that has no check and, except for gRPC, no protocol. Each
 * must become UP, log nothing while it is probed, and leave the list while it is frozen.
 */
import { execFile } from 'node:child_process';
import { chmodSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { DEFAULT_PROBE_INTERVAL_MS } from '../../../src/common/health/limits.js';
import { getDisplayState } from '../../../src/common/model/instance.js';
import { AgentProcess } from '../../support/agent/process.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { printProgress } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import {
  COMPILE_TIMEOUT_MS,
  createWorkDir,
  hasCommand,
  Program,
  removeDir,
} from '../../support/system/languages.js';
import { buildGoProgram } from '../../support/xds/programs.js';
import { FAST_STARTUP_FLAGS } from '../../support/zookeeper/java.js';
import { fetchJars } from '../../support/zookeeper/maven.js';

const run = promisify(execFile);
const PROGRAMS = fileURLToPath(new URL('../../support/programs', import.meta.url));
const PACKAGES = 'gunicorn uvicorn django redis-server postgresql mysql-server';
const AS_NOBODY = 'setpriv --reuid nobody --regid nogroup --clear-groups';
const POLL = { timeout: 90_000, interval: 200 };
const GUNICORN = `exec gunicorn -b 127.0.0.1:$PORT --access-logfile - --pythonpath ${PROGRAMS}/probed`;
const NGINX_CONFIG = `daemon off; pid nginx.pid; events {}
http { access_log access.log; server { listen 127.0.0.1:$PORT; return 200; } }`;

/** Each script runs in one shared directory, and ends by executing its server. */
const SCRIPTS: Readonly<Record<string, string>> = {
  'gunicorn-sync': `${GUNICORN} app:wsgi`,
  'gunicorn-uvicorn': `${GUNICORN} -k uvicorn.workers.UvicornWorker app:asgi`,
  'go-http': 'exec ./go-http $PORT',
  'go-grpc': 'GRPC_GO_LOG_SEVERITY_LEVEL=warning exec ./go-server 127.0.0.1:$PORT',
  spring: `exec java ${FAST_STARTUP_FLAGS.join(' ')} -Djava.io.tmpdir=. @spring.args app.App \
    --server.address=127.0.0.1 --server.port=$PORT`,
  nginx: `echo "${NGINX_CONFIG}" >nginx.conf; touch access.log; tail -f access.log &
    exec /usr/sbin/nginx -p . -c nginx.conf -e stderr`,
  redis: 'exec redis-server --bind 127.0.0.1 --port $PORT --save ""',
  postgres: `${AS_NOBODY} initdb -N --locale C pg >/dev/null &&
    exec ${AS_NOBODY} postgres -D pg -h 127.0.0.1 -p $PORT -k ''`,
  mysql: `my="mysqld --no-defaults --user root --datadir $PWD/my"; $my --initialize-insecure &&
    exec $my --bind-address 127.0.0.1 --port $PORT --socket $PWD/my.sock --mysqlx=OFF`,
};
const NAMES = Object.keys(SCRIPTS);

const missingTool = ['micromamba', '/usr/sbin/nginx', 'go', 'mvn', 'javac'].find(
  (name) => !hasCommand(name),
);
const missing =
  process.getuid?.() === 0 ? missingTool && `requires ${missingTool}` : 'requires root';
let dir: string;

beforeAll(async () => {
  dir = createWorkDir();
  if (missing !== undefined) return;
  chmodSync(dir, 0o777);
  await run('micromamba', [
    'create',
    '-qy',
    '-p',
    join(dir, 'env'),
    '-c',
    'conda-forge',
    ...PACKAGES.split(' '),
  ]);
  await run('go', ['build', '-o', join(dir, 'go-http'), join(PROGRAMS, 'plain/server.go')]);
  expect(await buildGoProgram(dir, 'server')).toBeInstanceOf(Array);
  const spring = join(PROGRAMS, 'behind-proxy/spring');
  const jars = await fetchJars(join(spring, 'pom.xml'), dir);
  if (jars.missing !== undefined) throw new Error(jars.missing);
  await run('javac', ['-d', dir, '-cp', jars.classPath, join(spring, 'App.java')]);
  writeFileSync(join(dir, 'spring.args'), `-cp ${jars.classPath}`);
}, COMPILE_TIMEOUT_MS);

afterAll(() => removeDir(dir));

/** Signals a server and its children. PostgreSQL's children have process groups of their own. */
function signalTree(pid: number, signal: NodeJS.Signals): void {
  try {
    const lists = globSync(`/proc/${pid}/task/*/children`).map((it) => readFileSync(it, 'utf8'));
    process.kill(pid, signal);
    for (const child of lists.join(' ').match(/\d+/g) ?? []) signalTree(Number(child), signal);
  } catch {
    // The process has exited.
  }
}

function startServer(name: string, port: number): Program {
  const PATH = `${dir}/env/bin:${process.env.PATH}`;
  const env = { PATH, HOME: dir, PORT: `${port}`, PYTHONDONTWRITEBYTECODE: '1' };
  const server = new Program(['sh', '-c', `exec 2>&1; ${SCRIPTS[name]}`], dir, env);
  onTestFinished(() => signalTree(server.child.pid!, 'SIGKILL'));
  return server;
}

test('real servers are UP while they respond, and do not log their probes', async (context) => {
  skipIfMissing(context, missing);
  await using cluster = await startTestCluster({ members: 1 });
  const ports = await freePorts(NAMES.length);
  const agent = new AgentProcess(cluster.endpoints);
  const entries = NAMES.map((id, i) => {
    return { service: 'all', id, port: ports[i], ...(id === 'go-grpc' && { protocol: 'grpc' }) };
  });
  agent.writeFile('all.yaml', entries);
  await agent.start();
  const client = cluster.connect();
  const list = async (state: string) => {
    const { instances } = await client.instances('all');
    return instances.filter((it) => getDisplayState(it) === state).map(({ id }) => id);
  };
  const expectAll = (state: string) =>
    expect.poll(async () => new Set(await list(state)), POLL).toEqual(new Set(NAMES));
  await expectAll('STARTING');

  const servers = new Map(NAMES.map((name, i) => [name, startServer(name, ports[i]!)]));
  const readLogs = () => Object.fromEntries([...servers].map(([name, it]) => [name, it.lines]));
  const untilLoaded = async (name: string) => {
    await expect.poll(() => list('UP'), POLL).toContain(name);
    expect(readLogs()[name]).toContain('loaded');
  };
  await Promise.all(['gunicorn-sync', 'gunicorn-uvicorn'].map(untilLoaded));
  await expectAll('UP');
  await sleep(DEFAULT_PROBE_INTERVAL_MS);
  const logs = readLogs();
  for (const [name, lines] of Object.entries(logs))
    printProgress(`The log of ${name} ends with:\n${lines.slice(-3).join('\n')}`);
  expect(logs.redis!.join()).not.toContain('ATTACK');
  await sleep(4 * DEFAULT_PROBE_INTERVAL_MS);
  expect(readLogs()).toEqual(logs);

  // MySQL gets no further probes, because it would block the host's address.
  for (const { child } of servers.values()) signalTree(child.pid!, 'SIGSTOP');
  await expect.poll(() => list('UP'), POLL).toEqual(['mysql']);
  for (const { child } of servers.values()) signalTree(child.pid!, 'SIGCONT');
  await expectAll('UP');
}, 300_000);
