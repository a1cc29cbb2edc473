/**
 * Tests three secured regions, 80 ms apart, with calls from the SDK, the agent's proxy, DNS, Spring
 * Cloud Consul and grpc-go with xDS. To get the counts, set ROLLCALL_DRILL_FIGURES to a file.
 */
import { expect, onTestFinished, test, vi } from 'vitest';
import { compileApplication, type StartApplication } from '../../support/consul/jvm-application.js';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import { describeMissingNamespaceSupport, Hosts } from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { COMPILE_TIMEOUT_MS, hasCommand } from '../../support/system/languages.js';
import { buildGoProgram } from '../../support/xds/programs.js';
import { Callers, expectRegions } from './callers.js';
import { POLL, ROUND_TRIP_MS, readOutput, SecuredRegion, stop } from './secured-region.js';

const TOOLS = ['vde_switch', 'wirefilter', 'ping', 'curl'];
const SERVICES = ['web', 'rpc'];
const WEST_SERVICES = [...SERVICES, 'search'];
const CURRENT = { state: 'current', ageMs: 0, error: '', copies: 2 };
const STALE = { state: 'stale', copies: 2 };

type Site = Awaited<ReturnType<typeof startSite>>;

async function startSite() {
  const hosts = new Hosts();
  onTestFinished(() => hosts.close());
  const east = new SecuredRegion(hosts, 'east', ['10.66.0.1', '10.66.0.2', '10.66.0.3']);
  const west = new SecuredRegion(hosts, 'west', ['10.66.0.11', '10.66.0.12', '10.66.0.13']);
  const south = new SecuredRegion(hosts, 'south', ['10.66.0.21']);
  await Promise.all([east, west, south].map((region) => region.boot()));
  const [eastServers, westServers] = await Promise.all([
    east.startServers(SERVICES),
    west.startServers(WEST_SERVICES),
    south.startServers(SERVICES),
  ]);
  await Promise.all([
    east.link(west, WEST_SERVICES),
    east.link(south, SERVICES),
    west.link(east, SERVICES),
  ]);
  await Promise.all([setRegions(east, 'east,west,south'), setRegions(west, 'west,east')]);
  await east.cli('services set search --regions east,west');
  const agent = 'agent --name east --data-dir agent --token-file app.token';
  east.startCli(`${agent} --address ${east.addresses[0]}`);
  await vi.waitFor(() => east.run('curl -fsS http://127.0.0.1:8657/readyz'), POLL);
  const callers = startCallers(east, 'web', ['sdk', 'proxy', 'dns']);
  return { hosts, east, west, south, eastServers, westServers, callers };
}

async function setRegions(region: SecuredRegion, order: string): Promise<void> {
  await Promise.all(
    SERVICES.map((service) => region.cli(`services set ${service} --regions ${order}`)),
  );
}

function startCallers(region: SecuredRegion, service: string, names: readonly string[]): Callers {
  const callers = new Callers();
  const program = region.startApplication('callers.mjs', service, ...names);
  for (const name of names) callers.add(name, program);
  return callers;
}

async function startThirdPartyCallers(
  { east, callers }: Site,
  startSpring: StartApplication,
  xdsClient: readonly string[],
): Promise<void> {
  const properties = {
    target: 'web',
    // Without timeouts, a call into a network partition would block the only thread that calls.
    'sun.net.client.defaultConnectTimeout': 5_000,
    'sun.net.client.defaultReadTimeout': 5_000,
    'spring.cloud.consul.host': '127.0.0.1',
    'spring.cloud.consul.config.enabled': false,
    'spring.cloud.service-registry.auto-registration.enabled': false,
    'spring.cloud.consul.discovery.query-passing': true,
    'spring.cloud.loadbalancer.cache.ttl': '2s',
  };
  const spring = startSpring(properties, east.enter);
  callers.add('spring', spring, 'ports');
  const flagsByCaller = {
    'xds-agent': '--agent',
    'xds-member': `--server ${east.addresses[0]}:18000 --token-file app.token --with-credentials`,
  };
  for (const [name, flags] of Object.entries(flagsByCaller)) {
    const env = {
      GRPC_XDS_BOOTSTRAP_CONFIG: await readOutput(east.startCli(`xds bootstrap ${flags}`)),
    };
    callers.add(name, east.start([...xdsClient, 'rpc', '10', '3s'], env), 'rpc');
  }
  await spring.until(/^ports /, 0, POLL.timeout);
}

async function expectDistantAndSecured({ east, west, south }: Site): Promise<void> {
  for (const { name, addresses } of [west, south]) {
    const summary = (await east.run(`ping -q -c 10 -i 0.2 ${addresses[0]}`)).split(' = ')[1]!;
    recordMeasurement(`round trip to ${name} (min/avg/max/mdev)`, summary);
    // The delay has a resolution of 1 ms, on each of four links.
    expect(Number.parseFloat(summary)).toBeGreaterThan(ROUND_TRIP_MS - 4);
    const url = `https://${addresses[0]}:8657/api/v1/services`;
    await expect(east.run(`curl -fsS --cacert ca.crt ${url}`)).rejects.toThrow(/\((35|60)\)/);
    await expect(east.run(`curl -fsS --cacert ${name}.ca.crt ${url}`)).rejects.toThrow(
      /error: 40[13]/,
    );
  }
}

/** Drops all packets between east and west. Runs `action` once east's copies are stale. */
async function duringCut({ hosts, east, west }: Site, action: () => Promise<void>): Promise<void> {
  const apply = (method: 'drop' | 'stopDropping') => {
    for (const address of west.addresses) hosts[method]('east', address);
    for (const address of east.addresses) hosts[method]('west', address);
  };
  apply('drop');
  await east.untilLink(west, STALE);
  await action();
  apply('stopDropping');
  await Promise.all([east.untilLink(west, CURRENT), west.untilLink(east, { ageMs: 0 })]);
}

async function deployWest(site: Site): Promise<void> {
  const previous = site.westServers;
  site.westServers = await site.west.startServers(WEST_SERVICES);
  await stop(previous);
}

async function listInstances(region: SecuredRegion, args: string): Promise<{ port: number }[]> {
  return JSON.parse(await region.cli(`instances ${args} -o json`));
}

async function untilCopied({ east, west }: Site): Promise<void> {
  const listPorts = async (region: SecuredRegion) =>
    (await listInstances(region, 'web --region west')).map(({ port }) => port).sort();
  await expect.poll(() => listPorts(east), POLL).toEqual(await listPorts(west));
}

async function checkHealthyRegion(site: Site): Promise<void> {
  await site.callers.expectOnly('west deploys', 'east', async () => {
    await deployWest(site);
    await untilCopied(site);
  });
  await site.callers.expectOnly('west deploys during a cut', 'east', async () => {
    await duringCut(site, () => deployWest(site));
    await untilCopied(site);
  });
}

/** South gets a new CA, and west revokes east's token. East's members keep running. */
async function replaceCredentials({ east, west, south }: Site): Promise<void> {
  const token = await west.cli('access token create east --leaked');
  await stop(south.members[0]!);
  await south.replaceCertificates();
  await south.startMembers();
  await east.untilLink(south, { ...STALE, error: expect.stringContaining('certificate') });
  await east.untilLink(west, { ...STALE, error: expect.stringContaining('token') });
  east.writeFile('west.token', token);
  east.removeFile('south.ca.crt');
  await east.untilLink(south, { ...STALE, error: expect.stringContaining('south.ca.crt') });
  east.writeFile('south.ca.crt', south.caCertificate);
  await Promise.all([east.untilLink(south, CURRENT), east.untilLink(west, CURRENT)]);
}

async function checkEvacuation(site: Site): Promise<void> {
  const { east, west, callers } = site;
  const counts = await callers.count('evacuation and return', 'east', async () => {
    await setRegions(east, 'west,east');
    await callers.expectOnly('east is stopped, and west deploys', 'west', async () => {
      await stop(site.eastServers);
      await deployWest(site);
      await untilCopied(site);
      await Promise.all(east.members.map(stop));
      await callers.untilIn('west');
      await east.startMembers();
      await east.untilLink(west, CURRENT);
    });
    site.eastServers = await east.startServers(SERVICES);
    await callers.untilIn('west');
    await east.untilLink(site.south, CURRENT);
    await setRegions(east, 'east,west,south');
  });
  expectRegions(counts, ['east', 'west']);
}

/** East has no instance, and loses west. Calls to west fail until its copies are stale. */
async function checkSecondFailover(site: Site): Promise<void> {
  const { east, callers } = site;
  const counts = await callers.count('east loses its servers', 'west', async () => {
    await callers.untilIn('east');
    await stop(site.eastServers);
  });
  expectRegions(counts, ['east', 'west']);
  const checkCut = async () => {
    await callers.untilIn('south');
    const response = await east.run(
      'curl -fsSi -w \\n http://127.0.0.1:8500/v1/health/service/web?dc=west',
    );
    expect(JSON.parse(response.split('\n\r\n')[1]!)).toHaveLength(2);
    expect(Number(/^x-consul-lastcontact: (\d+)/im.exec(response)![1])).toBeGreaterThan(0);
  };
  await callers.count('east is empty and west is cut', 'west', () => duringCut(site, checkCut));
}

/** A service that only west has stays usable, and the others move to a region that is current. */
async function checkRemoteQuorumLoss({ east, west, callers }: Site): Promise<void> {
  const search = startCallers(east, 'search', ['sdk', 'proxy', 'dns']);
  const loseQuorum = async () => {
    await Promise.all(west.members.slice(1).map((member) => member.kill()));
    await east.untilLink(west, STALE);
    const suspect = { suspect: expect.anything() };
    expect(await listInstances(east, 'search --region west')).toMatchObject([suspect, suspect]);
    await Promise.all([callers.untilIn('south'), search.untilIn('west')]);
    await west.startMembers();
    await east.untilLink(west, CURRENT);
  };
  const counts = await callers.count('west loses its quorum', 'west', () =>
    search.expectOnly('search, while west loses its quorum', 'west', loseQuorum),
  );
  expectRegions(counts, ['west', 'south']);
}

test(
  'no call leaves a healthy region, and every client fails over and back',
  async (context) => {
    skipIfMissing(
      context,
      TOOLS.find((tool) => !hasCommand(tool)) ?? describeMissingNamespaceSupport(),
    );
    const xdsClient = await buildGoProgram(temporaryDirectory(), 'load');
    if (typeof xdsClient === 'string') return context.skip(xdsClient);
    const startSpring = await compileApplication(context, 'consul/spring');
    const site = await startSite();
    const { east, west, callers } = site;
    await startThirdPartyCallers(site, startSpring, xdsClient);
    await expectDistantAndSecured(site);

    await startCallers(west, 'web', ['sdk']).expectOnly('callers in west', 'west', async () => {
      await checkHealthyRegion(site);
      await callers.expectOnly('credentials are replaced', 'east', () => replaceCredentials(site));
      await checkEvacuation(site);
      await checkSecondFailover(site);
      await checkRemoteQuorumLoss(site);
      const counts = await callers.count('east has servers again', 'east', async () => {
        await callers.untilIn('west');
        await east.startServers(SERVICES);
      });
      expectRegions(counts, ['west', 'east']);
    });
  },
  COMPILE_TIMEOUT_MS + 900_000,
);
