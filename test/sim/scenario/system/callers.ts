/** The callers. Each makes calls at an interval, and has the invariants judge where they go. */

import { decode, encode, type SrvAnswer } from 'dns-packet';
import type { Call } from '../../../../src/agent/proxy/call.js';
import { ProxyError } from '../../../../src/agent/proxy/proxy-error.js';
import type { Instance } from '../../../../src/client/index.js';
import { isRollcallError } from '../../../../src/common/model/errors.js';
import type { DnsClient } from '../../../../src/protocols/dns/client-limiter.js';
import { describeCaller, type Observation } from '../invariants.js';
import { checkCall } from '../region-invariants.js';
import type { CallerSpec } from '../scenario.js';
import type { Host } from '../truth/servers.js';
import { SLOW_LATENCY_MS } from '../truth/timing.js';
import { serveConsul } from './consul.js';
import { type Listeners, MemberChoice } from './members.js';
import { createRefusal, waitForAbort } from './probes.js';
import { Program, trace } from './program.js';
import type { System } from './system.js';

const INTERVAL_MS = 1_000;
/** The number of picks in each interval. */
const SDK_PICKS = 12;
const PROXY_PICKS = 4;
const ATTEMPT_TIMEOUT_MS = 300;
const FIRST_FIXED_PORT = 7_000;
const DNS_BYTES_MAX = 65_535;
const [NOERROR, NXDOMAIN] = [0, 3];

type Sample = Pick<
  Observation,
  'endpoints' | 'isComplete' | 'reachesQuorum' | 'hasConfirmedTarget'
>;
/** Makes the calls of one interval. Resolves with undefined if the caller cannot run. */
type Sampler = () => Promise<Sample | undefined>;

export function startCaller(system: System, caller: CallerSpec): void {
  const { truth, world } = system;
  if (caller.from && (truth.peers.length === 0 || !truth.canLookUp(caller.service, caller.from)))
    return;
  const host = truth.hosts.get(caller.host)!;
  const createSampler = {
    sdk: createSdkSampler,
    proxy: createProxySampler,
    dns: createPoller,
    consul: createPoller,
  };
  const sample = createSampler[caller.via](system, caller, host);
  const createdAtMs = world.nowMs();
  let lastTraced = '';
  const run = async (): Promise<void> => {
    for (;;) {
      await system.sleep(INTERVAL_MS);
      const result = await sample();
      if (result === undefined) continue;
      const startedAtMs = Math.max(createdAtMs, caller.via === 'proxy' ? host.changedAtMs : 0);
      const observation = { ...result, caller, startedAtMs, atMs: world.nowMs() };
      const text = result.endpoints.toSorted().join(' ');
      if (text !== lastTraced)
        trace(world, `${system.prefix}${describeCaller(caller)} calls [${text}]`);
      lastTraced = text;
      system.observations.set(caller, observation);
      world.count('observations');
      if (!caller.from && result.endpoints.some((it) => truth.locate(it) !== truth))
        world.count('observations of a failover');
      for (const violation of checkCall(truth, observation)) system.report(violation);
    }
  };
  system.run.spawn(run());
}

export const toEndpoint = ({ address, port }: Instance): string => `${address}:${port}`;

export function ignoreNoInstance(error: unknown): void {
  if (!isRollcallError(error, 'NO_INSTANCE') && !isRollcallError(error, 'OVERLOADED')) throw error;
}

/** Makes one call with retries, whose results the SDK reports, and samples further picks. */
function createSdkSampler(system: System, caller: CallerSpec, host: Host): Sampler {
  const { truth } = system;
  const { service, version, role, from } = caller;
  const client = new Program(system.cluster, host, describeCaller(caller)).connect(() => undefined);
  const filter = version === undefined ? undefined : { tags: { version: String(version) } };
  const discovery = client.discover(service, {
    filter: from ? { ...filter, region: from } : filter,
  });
  const send = async (instance: Instance, { signal }: { readonly signal: AbortSignal }) => {
    const response = truth.serve(toEndpoint(instance), truth.getService(service));
    if (response === 'slow') await system.sleep(SLOW_LATENCY_MS);
    if (response === 'timeout') return waitForAbort(signal);
    if (response === 'refused') throw createRefusal();
    return { status: response === 'error' ? 500 : 200 };
  };
  return async () => {
    discovery
      .run(send, { role, attemptTimeoutMs: ATTEMPT_TIMEOUT_MS, idempotent: true })
      .catch(() => {});
    const picks = new Set<Instance>();
    try {
      for (let i = 0; i < SDK_PICKS; i++) picks.add(discovery.pick({ role }));
    } catch (error) {
      ignoreNoInstance(error);
    }
    return {
      endpoints: [...new Set([...picks].map(toEndpoint))],
      hasConfirmedTarget: [...picks].some(({ suspect }) => !suspect),
      isComplete: false,
      reachesQuorum: truth.reachesQuorum(host),
    };
  };
}

export function addFixedPort(system: System, host: Host, fields: object): number {
  const listen = FIRST_FIXED_PORT + system.getDisk(host).serviceFiles.size;
  system.setServiceFile(host, `port ${listen}`, { ...fields, listen });
  return listen;
}

/** Opens TCP connections through a fixed port of the host's agent. */
function createProxySampler(system: System, { service, role }: CallerSpec, host: Host): Sampler {
  const { truth } = system;
  const listen = addFixedPort(system, host, { service, select: role });
  return async () => {
    const endpoints = new Set<string>();
    let isWaiting = false;
    for (let i = 0; i < PROXY_PICKS; i++) {
      let hasEnded = false;
      const end = (): void => {
        hasEnded = true;
        call!.end();
      };
      const onPick = (instance: Instance): void => {
        const endpoint = toEndpoint(instance);
        endpoints.add(endpoint);
        const isConnected = truth.locate(endpoint).findListener(endpoint) !== undefined;
        if (!isConnected) return call!.retry(new ProxyError('connect_failed', 'refused'), 'unsent');
        call!.report('ok');
        end();
      };
      const call: Call | undefined = system.agents
        .get(host)
        ?.call(listen, 'tcp', { onPick, fail: end });
      call?.start();
      await Promise.resolve();
      isWaiting ||= !hasEnded;
    }
    if (isWaiting) return undefined;
    return {
      endpoints: [...endpoints],
      isComplete: false,
      reachesQuorum: truth.reachesQuorum(host),
    };
  };
}

/** Polls one member, and tries the next after an error. */
function createPoller(system: System, caller: CallerSpec, host: Host): Sampler {
  const member = new MemberChoice(system.world.stream(describeCaller(caller)).below(3));
  const query = caller.via === 'dns' ? queryDns : queryConsul;
  const isRemote = caller.from !== undefined && caller.from !== system.truth.region;
  return async () => {
    const { name } = member;
    const response = await system.members.request(host, name, async (listeners) => ({
      endpoints: await query(listeners, caller, host),
    }));
    if (response?.endpoints === undefined) member.next();
    // A member has the copies, so an error in place of them is judged as their loss.
    const endpoints = response && (response.endpoints ?? (isRemote ? [] : undefined));
    return (
      endpoints && {
        endpoints,
        isComplete: true,
        reachesQuorum: system.truth.quorum.includes(name),
      }
    );
  };
}

async function queryDns(
  { dns }: Listeners,
  { service, version, role, from }: CallerSpec,
  host: Host,
) {
  const selector = role ?? (version && `version-${version}`);
  const domain = from ? `${from}.region.rollcall.internal` : 'rollcall.internal';
  const name = `${selector ? `${selector}.` : ''}${service}.${domain}`;
  const message = encode({ type: 'query', id: 1, questions: [{ name, type: 'SRV' }] });
  const client = dns.clientLimiter.admit(host.address, dns.deps.nowMs()) as DnsClient;
  const response = decode((await dns.handleQuery({ message, client, bytesMax: DNS_BYTES_MAX }))!);
  if (![NOERROR, NXDOMAIN].includes(response.flags! & 0xf)) return undefined;
  return (response.answers as SrvAnswer[]).map(({ data: { target, port } }) => {
    return `${Buffer.from(target.split('.')[0]!, 'hex').join('.')}:${port}`;
  });
}

async function queryConsul(
  { consul }: Listeners,
  { service, version, role, from }: CallerSpec,
  host: Host,
) {
  const tag = role ? `role=${role}` : version && `version=${version}`;
  const query = `passing${tag ? `&tag=${tag}` : ''}${from ? `&dc=${from}` : ''}`;
  const { status, body } = await serveConsul(
    consul,
    { route: 'GET /v1/health/service', parameter: service, query },
    host.address,
  );
  if (status !== 200) return undefined;
  const entries: { Node: { Address: string }; Service: { Address: string; Port: number } }[] =
    JSON.parse(String(body));
  return entries.map(({ Node, Service }) => `${Service.Address || Node.Address}:${Service.Port}`);
}
