/** Tests `--containers` and `--listen` with real engines on their bridges, with access enforced. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFailed, onTestFinished, test } from 'vitest';
import type { Instance } from '../../../src/common/model/instance.js';
import { MAIN } from '../../support/clusters/processes.js';
import {
  describeMissingEngine,
  type EngineName,
  IMAGE,
  RealEngine,
} from '../../support/containers/real-engine.js';
import { Hosts } from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const ENGINES = ['docker', 'podman'] as const;
const BRIDGES = { docker: '172.17.0.1', podman: '10.88.0.1' };
const ADDRESS = '10.79.0.1';
const ENDPOINTS = '--endpoints=127.0.0.1:9655';
/** As PID 1, this server ignores SIGTERM and SIGHUP. */
const SERVER = `${IMAGE} /bin/httpd -f`;
const TIMEOUT = { timeout: 300_000 };

const poll = <T>(read: () => T) => expect.poll(() => read(), { timeout: 60_000, interval: 500 });

async function startCluster(hosts: Hosts, dir: string) {
  hosts.run(
    'h1',
    MAIN,
    'serve',
    '--name=m',
    '--initial-members=m=127.0.0.1:9656',
    '--client-port=9655',
    '--http-port=9657',
    `--data-dir=${dir}/member`,
  );
  const cli = async (args: string, ...rest: string[]) => {
    const { code, out, err } = await hosts.runToCompletion(
      'h1',
      MAIN,
      ...args.split(' '),
      ...rest,
      ENDPOINTS,
      `--token-file=${dir}/member/owner.token`,
    );
    expect(code, err).toBe(0);
    return out.trim();
  };
  await poll(() => cli('access grant cert:ann admin')).toBeDefined();
  writeFileSync(join(dir, 'containers'), await cli('access token create --service web'));
  writeFileSync(join(dir, 'callers'), await cli('access token create callers --role caller'));
  await cli('access mode enforce --allow-unauthenticated-peers');
  return cli;
}

async function setUp(name: EngineName) {
  const dir = temporaryDirectory();
  const hosts = new Hosts();
  onTestFinished(() => hosts.close());
  hosts.add('h1', `${ADDRESS}/24`);
  const engine = new RealEngine(name, hosts.getNamespaceName('h1'));
  const [cli] = await Promise.all([startCluster(hosts, dir), engine.setUp()]);
  // Podman's bridge exists only while it has a container.
  await engine.run(`run -d --name caller ${IMAGE} /bin/sleep 600`);
  const bridge = BRIDGES[name];
  const flags = `${ENDPOINTS} --token-file=${dir}/member/owner.token --data-dir=${dir}/agent --address=${ADDRESS}
    --containers=${engine.socketPath} --containers-token-file=${dir}/containers
    --listen=${bridge} --allowed-networks=${bridge.replace(/1$/, '0/16')} --listen-token-file=${dir}/callers`;
  const startAgent = (...extraFlags: string[]) => {
    const agent = hosts.run('h1', MAIN, 'agent', ...flags.split(/\s+/), ...extraFlags);
    onTestFailed(() => void process.stderr.write(agent.errors));
    return agent;
  };
  /** Returns the body, or the error of wget. */
  const get = (args: string, proxy = '') =>
    engine.run(`exec -e http_proxy=${proxy} caller /bin/wget -qO- ${args} 2>&1 || true`);
  const list = async (service = 'web'): Promise<Instance[]> =>
    JSON.parse(await cli(`instances ${service} -o json`));
  return {
    hosts,
    engine,
    cli,
    bridge,
    startAgent,
    get,
    list,
    call: (url = 'http://web.rollcall.internal/') => get(url, `http://${bridge}:8658`),
    listStates: async () => (await list()).map(({ state }) => state),
    readWarnings: () => get(`http://${bridge}:8657/readyz`),
  };
}

test.for(ENGINES)(
  '%s: a labeled container is called from another one until it is stopped or killed',
  TIMEOUT,
  async (name, context) => {
    skipIfMissing(context, describeMissingEngine(name));
    const { engine, startAgent, call, list, listStates } = await setUp(name);
    startAgent();
    const health = "--health-cmd 'test ! -e /fail' --health-interval 1s --health-retries 1";
    // Without systemd, Podman does not schedule health checks.
    const check = async () => name === 'podman' && engine.run('healthcheck run web || true');
    await engine.run(`run -d --name web -l rollcall.service=web -p 80 ${health} ${SERVER}`);
    await check();
    await poll(call).toBe('hello');
    const port = Number(/:(\d+)/.exec(await engine.run('port web'))![1]);
    expect(await list()).toMatchObject([{ address: ADDRESS, port }]);

    await engine.run('kill -s HUP web');
    await engine.run('exec web /bin/touch /fail').then(check);
    await poll(listStates).toEqual(['DOWN']);
    await engine.run('exec web /bin/rm /fail').then(check);
    await poll(listStates).toEqual(['UP']);

    await engine.run('kill web');
    await poll(listStates).toEqual([]);
    await poll(() => engine.run('start web')).toBeDefined();
    await check();
    await poll(call).toBe('hello');

    void engine.run('stop -t 600 web').catch(() => {});
    await poll(listStates).toEqual([]);
    await poll(call).toContain('503');
    expect(await engine.run('inspect -f {{.State.Status}} web')).toMatch(/running|stopping/);
    await engine.run('kill web');
  },
);

test.for(ENGINES)(
  '%s: a service whose containers crash is down, and one whose containers are stopped is empty',
  TIMEOUT,
  async (name, context) => {
    skipIfMissing(context, describeMissingEngine(name));
    const { engine, cli, startAgent, listStates } = await setUp(name);
    startAgent();
    const script = 'trap "exit 0" TERM; httpd; until [ -e /crash ]; do sleep 0.1; done; exit 3';
    const run = (container: string) =>
      engine.run(
        `run -d --rm --name ${container} -l rollcall.service=web -p 80 ${IMAGE} /bin/sh -c '${script}'`,
      );
    const readHealth = () => cli('services -o json');
    await run('stopped');
    await poll(listStates).toEqual(['UP']);
    await engine.run('stop stopped');
    await poll(listStates).toEqual([]);
    expect(await readHealth()).not.toContain('none_up');

    await run('crashed');
    await poll(listStates).toEqual(['UP']);
    await engine.run('exec -d crashed /bin/touch /crash');
    await poll(readHealth).toContain('none_up');
  },
);

test.for(ENGINES)(
  '%s: bad containers, clients and engines do not affect a service',
  TIMEOUT,
  async (name, context) => {
    skipIfMissing(context, describeMissingEngine(name));
    const { hosts, engine, cli, bridge, startAgent, get, call, list, listStates, readWarnings } =
      await setUp(name);
    const agent = startAgent();
    await engine.run(`run -d --name web -l rollcall.service=web -p 8080:80 ${SERVER}`);
    await poll(listStates).toEqual(['UP']);
    const before = await list();
    await engine.run(`run -d -l rollcall.service=web -l rollcall.port=22 --network host ${SERVER}`);
    await engine.run(`run -d -l rollcall.service=db -p 80 ${SERVER}`);
    await poll(readWarnings).toMatch(/registration_refused.*container_invalid/s);
    expect(await list('db')).toEqual([]);

    const url = `http://${bridge}:8657/api/v1/services/web`;
    const lookUp = (token: string) => get(`--header 'Authorization: Bearer ${token}' ${url}`);
    await cli('access role set db-reader', 'read db');
    expect(await lookUp(await cli('access token create other --role db-reader'))).toContain('403');
    expect(await lookUp(await cli('access token create own --role caller'))).toContain(ADDRESS);
    expect(await call(`http://${ADDRESS}:8080/`)).toContain('403');
    hosts.add('h2', '10.79.0.2/24');
    hosts.ip('h2', 'route', 'add', bridge, 'via', ADDRESS);
    const script = `for (const url of ['${url}', '${before[0]!.url}']) console.log('' + (await fetch(url)).status)`;
    expect((await hosts.runToCompletion('h2', '--input-type=module', '-e', script)).out).toBe(
      '403\n200\n',
    );

    const readLocally = async () =>
      (
        await hosts.runToCompletion(
          'h1',
          '-e',
          "fetch('http://127.0.0.1:8657/readyz').then((r) => r.text()).then(console.log)",
        )
      ).out;
    await engine.signalDaemon('STOP');
    await poll(readLocally).toContain('engine_unreadable');
    await engine.signalDaemon('KILL');
    agent.kill('SIGKILL');
    await agent.ended;
    startAgent();
    await poll(readLocally).toContain('engine_unreadable');
    await engine.startDaemon();
    await poll(readWarnings).toMatch(/^(?!.*engine_unreadable).*container_invalid/s);
    expect(await list()).toEqual(before);
    expect(await call()).toBe('hello');
    await engine.run('kill web');
    await poll(listStates).toEqual([]);
  },
);

test.for(ENGINES)(
  '%s: a container without published ports is registered while it is on the named network',
  TIMEOUT,
  async (name, context) => {
    skipIfMissing(context, describeMissingEngine(name));
    const { engine, startAgent, call, list, readWarnings } = await setUp(name);
    const agent = startAgent('--containers-network=services');
    const run = (flags: string) =>
      engine.run(`run -d -l rollcall.service=web --expose 80 ${flags} ${SERVER}`);
    const expectOnly = async (containerId: string, address: string) => {
      const id = expect.stringContaining(containerId.slice(0, 12));
      await poll(list).toMatchObject([{ id, address, port: 80, state: 'UP' }]);
      await poll(call).toBe('hello');
    };
    await engine.run('network create --subnet 172.30.0.0/24 services');
    const first = await run('--network bridge');
    await poll(readWarnings).toContain('container_invalid');
    expect(agent.errors).toMatch(/on the network .{1,2}services/);
    expect(await list()).toEqual([]);
    await engine.run(`network connect --ip 172.30.0.9 services ${first}`);
    await expectOnly(first, '172.30.0.9');

    await engine.run(`network disconnect services ${first}`);
    const second = await run('--network services --ip 172.30.0.9');
    await expectOnly(second, '172.30.0.9');

    await engine.run(`kill ${second}`);
    await engine.run(`rm -f ${second}`);
    await engine.run(`run -d --network services --ip 172.30.0.9 ${SERVER}`);
    await engine.run(`network connect --ip 172.30.0.10 services ${first}`);
    await expectOnly(first, '172.30.0.10');
    expect(await readWarnings()).not.toMatch(/container_invalid|engine_unreadable/);
  },
);

test("the guide's example works as written", TIMEOUT, async (context) => {
  skipIfMissing(context, describeMissingEngine('docker'));
  const hosts = new Hosts();
  onTestFinished(() => hosts.close());
  hosts.add('h1', `${ADDRESS}/24`);
  const engine = new RealEngine('docker', hosts.getNamespaceName('h1'));
  await engine.setUp();
  const guide = readFileSync(
    new URL('../../../docs/guides/containers.md', import.meta.url),
    'utf8',
  );
  const [, startDev, commands] = /```sh\n(.*?)\n(.*?)```/s.exec(guide)!;
  const output = await engine.shell(`mkdir /run/home && cd /run/home && export HOME=$PWD TMPDIR=$PWD
    ln -s ${engine.socketPath} /run/docker.sock && docker tag ${IMAGE} busybox
    rollcall() { '${process.execPath}' '${MAIN}' "$@"; }
    ( set -e; ${startDev}
      until grep -q ready log; do sleep 0.5; done
      ${commands} echo finished ) >log 2>&1; cat log`);
  expect(output).toMatch(/^hello$.*^finished$/ms);
});
