/** Tests that a stopping server outlasts both caches of an unmodified Spring Cloud caller. */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { compileApplication } from '../../support/consul/jvm-application.js';
import { printProgress, until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { COMPILE_TIMEOUT_MS, Program } from '../../support/system/languages.js';

const SERVER = fileURLToPath(new URL('../../support/programs/dns-served.mjs', import.meta.url));
const STEP_TIMEOUT_MS = 150_000;
/** The time for which a caller goes on calling after the server has exited. */
const CALLING_MS = 2_000;
/** The settings of each caller, and the wait that shows that its member has measured it. */
const CALLERS = [
  { name: 'spring-eureka-default', settings: [], measuredMs: 60_000 },
  {
    name: 'spring-eureka-recommended',
    settings: [
      'eureka.client.registry-fetch-interval-seconds=10',
      'spring.cloud.loadbalancer.cache.ttl=5s',
    ],
    measuredMs: 17_000,
  },
];

/** Each caller has a cluster of its own, because it delays the drains of every service. */
async function startSite({ name, settings, measuredMs }: (typeof CALLERS)[number]) {
  const { endpoints, members } = await ProcessCluster.start({ members: 1, eureka: true });
  const client = connect(endpoints);
  onTestFinished(() => client.close());
  const servers = (await freePorts(2)).map((port) => {
    const command = [process.execPath, SERVER, endpoints.join(), '127.0.0.1', `${port}`];
    const server = new Program(command, temporaryDirectory());
    onTestFinished(() => server.kill());
    return server;
  });
  for (const server of servers) await server.until(/^registered/);
  const url = `eureka.client.service-url.defaultZone=http://127.0.0.1:${members[0]!.eurekaPort}/eureka`;
  const argument = [name, 'web', '127.0.0.1', url, ...settings].join();
  const getWaitMs = async () => (await client.admin.service('web')).drainWaitMs;
  return { name, measuredMs, servers, argument, getWaitMs };
}

test(
  'a server that stops right after a poll fails no call, with default and recommended settings',
  async (context) => {
    const startJvm = await compileApplication(context, 'callers/jvm');
    const sites = await Promise.all(CALLERS.map(startSite));
    const jvm = startJvm({
      role: 'callers',
      rate: 20,
      callers: sites.map(({ argument }) => argument).join(' '),
      'user.home': temporaryDirectory(),
      'logging.level.root': 'off',
    });
    const checks = sites.map(async ({ name, measuredMs, servers, getWaitMs }) => {
      const listFailures = () => jvm.lines.filter((line) => line.startsWith(`${name} failed`));
      await until(async () => (await getWaitMs()) >= measuredMs, name, STEP_TIMEOUT_MS);
      servers[0]!.child.kill('SIGTERM');
      await servers[0]!.ended;
      await sleep(CALLING_MS);
      expect(listFailures(), name).toEqual([]);
      // The control: the caller reports the calls that fail.
      await servers[1]!.kill();
      await until(() => listFailures().length > 0, `the calls of ${name} fail`, STEP_TIMEOUT_MS);
    });
    await Promise.all(checks);
    for (const { name, getWaitMs } of sites) printProgress(`${name}: ${await getWaitMs()} ms`);
  },
  COMPILE_TIMEOUT_MS + 3 * STEP_TIMEOUT_MS,
);
