/**
 * Runs the HTTP and TCP checks of Consul registrations. One reachable member checks each instance,
 * and another takes over when that member fails.
 *
 * Invariant: a result is reported on behalf of the client that owns the registration, and only for
 * checks that this client registered itself. No identity or permission is taken from the instance's
 * metadata tag, which can be forged.
 */
import { createHash } from 'node:crypto';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { request as requestPlain } from 'node:http';
import { request as requestSecure } from 'node:https';
import { connect, isIP } from 'node:net';
import type { CatalogState } from '../../catalog/catalog-reader.js';
import type { CheckAllowlist } from '../../health/allowlist.js';
import { LOCAL_MEMBER_IDENTITY } from '../../model/access.js';
import type { Instance } from '../../model/instance.js';
import type { CompatDeps } from '../http-common/compat-api.js';
import { getHostname, parseTargetUrl } from './check-allowlist.js';
import {
  CONSUL_CHECK_INTERVAL_MS_MAX,
  CONSUL_CHECK_INTERVAL_MS_MIN,
  CONSUL_CHECK_TIMEOUT_MS_MAX,
  CONSUL_CHECKS_AT_ONCE_MAX,
} from './limits.js';
import { type ConsulMetadata, delegatedChecks, getConsulMetadata, type Probe } from './metadata.js';

const SCAN_INTERVAL_MS = 500;

/**
 * The result of a probe. `timedOut` means no response at all, not even "connection refused", so the
 * network may be at fault.
 */
export type ProbeResult = 'failed' | 'timedOut' | 'passed';
const WORST_FIRST: readonly ProbeResult[] = ['failed', 'timedOut', 'passed'];
/** Error codes of a probe, or of its name lookup, that got no response. */
const NO_RESPONSE = /^(ABORT_ERR|ETIMEDOUT|ETIMEOUT|EHOSTUNREACH|EHOSTDOWN|ENETUNREACH)$/;

interface CheckTarget {
  instance: Instance;
  metadata: ConsulMetadata;
  probes: readonly Probe[];
  dueMs: number;
  isProbing: boolean;
  failingSinceMs: number | undefined;
}

const INITIAL_CHECK_STATE = { dueMs: 0, isProbing: false, failingSinceMs: undefined };

export class ConsulHealthChecker {
  readonly #deps: CompatDeps;
  readonly #allowlist: CheckAllowlist;
  #services: CatalogState['services'] | undefined;
  #memberNames = '';
  /** The instances that this member checks, keyed by service, ID and create revision. */
  #targets = new Map<string, CheckTarget>();
  #checksInFlight = 0;
  #isScanning = false;

  constructor(deps: CompatDeps, allowlist: CheckAllowlist) {
    this.#deps = deps;
    this.#allowlist = allowlist;
  }

  /** Starts the periodic checks and returns a function that stops them. */
  start(): () => void {
    return this.#deps.time.every(SCAN_INTERVAL_MS, () => void this.#runDueChecks());
  }

  async #runDueChecks(): Promise<void> {
    if (this.#isScanning) return;
    this.#isScanning = true;
    try {
      await this.#refreshTargets();
    } catch {
      // The catalog is not available right now. Keep checking the known targets.
    }
    this.#isScanning = false;
    const nowMs = this.#deps.time.nowMs();
    const dueTargets = [...this.#targets.values()].filter(
      (target) => !target.isProbing && target.dueMs <= nowMs,
    );
    // Run the most overdue checks first.
    dueTargets.sort((a, b) => a.dueMs - b.dueMs);
    for (const target of dueTargets.slice(0, CONSUL_CHECKS_AT_ONCE_MAX - this.#checksInFlight)) {
      target.dueMs = nowMs + checkIntervalMs(target.probes);
      void this.#runCheck(target);
    }
  }

  async #refreshTargets(): Promise<void> {
    const { catalogCache, service } = this.#deps;
    const { services } = await catalogCache.readAll({ identities: [LOCAL_MEMBER_IDENTITY] });
    const reachableMembers = service.members().filter((member) => member.reachable);
    const names = reachableMembers.map(({ status }) => status.name).sort();
    const members = names.join();
    if (services === this.#services && members === this.#memberNames) return;
    const selfName = service.status().self.name;
    const targets = new Map<string, CheckTarget>();
    for (const instance of [...services.values()].flat()) {
      const metadata = getConsulMetadata(instance);
      const probes = metadata?.probes ?? [];
      if (probes.length === 0) continue;
      const instanceKey = `${instance.service}/${instance.id}`;
      if (assignMember(instanceKey, names) !== selfName) continue;
      const key = `${instanceKey} ${instance.createRevision}`;
      // Reuse the existing object, so that a check in progress sees the updated instance.
      const target = this.#targets.get(key) ?? {
        ...INITIAL_CHECK_STATE,
        instance,
        metadata: metadata!,
        probes,
      };
      targets.set(key, Object.assign(target, { instance, metadata: metadata!, probes }));
    }
    this.#targets = targets;
    [this.#services, this.#memberNames] = [services, members];
  }

  async #runCheck(target: CheckTarget): Promise<void> {
    target.isProbing = true;
    this.#checksInFlight++;
    try {
      const results = await Promise.all(
        target.probes.map((probe) => runProbe(probe, this.#allowlist)),
      );
      await this.#reportResult(target, WORST_FIRST.find((result) => results.includes(result))!);
    } catch {
      // Ignore a failure to report the check result (the session has expired or belongs to another
      // client, or there is no leader). The next check reports again.
    } finally {
      this.#checksInFlight--;
      target.isProbing = false;
    }
  }

  async #reportResult(target: CheckTarget, result: ProbeResult): Promise<void> {
    const { instance, metadata, probes } = target;
    const isUp = result === 'passed';
    const nowMs = this.#deps.time.nowMs();
    target.failingSinceMs = isUp ? undefined : (target.failingSinceMs ?? nowMs);
    const failingForMs = nowMs - (target.failingSinceMs ?? nowMs);
    // Stop renewing an instance that has been failing for too long, so that its registration
    // expires.
    if (metadata.goneAfterMs !== undefined && failingForMs > metadata.goneAfterMs) return;
    const { ttlRegistrations } = this.#deps;
    const owner = await ttlRegistrations.resolveCheckOwner(instance, delegatedChecks(metadata)!);
    if (result === 'timedOut')
      return ttlRegistrations.reportTimeout(instance, owner, detectionMs(probes));
    await ttlRegistrations.renew(instance, owner, (currentInstance) => {
      const isAvailable = isUp && getConsulMetadata(currentInstance)?.maintenance === undefined;
      return { ...currentInstance, state: isAvailable ? 'UP' : 'DOWN' };
    });
  }
}

function checkIntervalMs(probes: readonly Probe[]): number {
  return Math.max(CONSUL_CHECK_INTERVAL_MS_MIN, Math.min(...probes.map((probe) => probe.everyMs)));
}

/** The longest time from a failure of the instance until a probe has timed out. */
function detectionMs(probes: readonly Probe[]): number {
  const intervalMs = Math.min(checkIntervalMs(probes), CONSUL_CHECK_INTERVAL_MS_MAX);
  return Math.ceil(intervalMs + Math.max(...probes.map(probeTimeoutMs)) + 2 * SCAN_INTERVAL_MS);
}

function probeTimeoutMs({ withinMs }: Probe): number {
  return Math.min(withinMs, CONSUL_CHECK_TIMEOUT_MS_MAX);
}

/**
 * Chooses the member that checks an instance, by rendezvous hashing. All members get the same
 * result, and when a member is lost only its instances are reassigned.
 */
function assignMember(instanceKey: string, names: readonly string[]): string | undefined {
  const rank = (name: string) =>
    createHash('sha256').update(`${name} ${instanceKey}`).digest('hex');
  return names
    .map((name) => [rank(name), name] as const)
    .sort()
    .at(-1)?.[1];
}

/**
 * Queries name servers directly, because the system resolver (getaddrinfo) blocks the thread pool
 * that also writes to disk.
 */
const resolver = new Resolver({ timeout: 1_000, tries: 2 });
/** Consul treats HTTP 429 as "warning", and instances in that state still receive traffic. */
const TOO_MANY_REQUESTS = 429;

/** Runs one HTTP or TCP probe. Never rejects. */
export async function runProbe(probe: Probe, allowlist: CheckAllowlist): Promise<ProbeResult> {
  try {
    const url = parseTargetUrl(probe)!;
    const host = getHostname(url);
    // Connect to the exact address that passed the allowlist. A second lookup could return a
    // different one (DNS rebinding).
    const address = isIP(host) ? host : (await resolver.resolve4(host))[0]!;
    if (!allowlist.has(address)) return 'failed';
    const signal = AbortSignal.timeout(probeTimeoutMs(probe));
    const hasPassed = await (probe.http === undefined
      ? probeTcp(address, Number(url.port), signal)
      : probeHttp(url, { address, signal, skipTlsVerify: probe.isTrusting === true }));
    return hasPassed ? 'passed' : 'failed';
  } catch (error) {
    return NO_RESPONSE.test(String((error as NodeJS.ErrnoException).code)) ? 'timedOut' : 'failed';
  }
}

async function probeTcp(host: string, port: number, signal: AbortSignal): Promise<boolean> {
  const socket = connect({ host, port });
  try {
    await once(socket, 'connect', { signal });
    return true;
  } finally {
    socket.on('error', () => {}).destroy();
  }
}

interface HttpProbeOptions {
  readonly address: string;
  readonly signal: AbortSignal;
  /** Whether to accept any server certificate without verification. */
  readonly skipTlsVerify: boolean;
}

/**
 * Returns whether an HTTP GET of the URL succeeds. A redirect counts as a failure and is not
 * followed, because it could point outside the allowlist.
 */
async function probeHttp(
  url: URL,
  { address, signal, skipTlsVerify }: HttpProbeOptions,
): Promise<boolean> {
  const isSecure = url.protocol === 'https:';
  const host = getHostname(url);
  const request = (isSecure ? requestSecure : requestPlain)({
    host: address,
    port: url.port || (isSecure ? 443 : 80),
    path: url.pathname + url.search,
    headers: { host: url.host, 'user-agent': 'rollcall' },
    agent: false,
    signal,
    ...(isSecure && {
      rejectUnauthorized: !skipTlsVerify,
      ...(!isIP(host) && { servername: host }),
    }),
  });
  request.end();
  try {
    const [{ statusCode = 0 }] = await once(request, 'response');
    return (statusCode >= 200 && statusCode < 300) || statusCode === TOO_MANY_REQUESTS;
  } finally {
    request.on('error', () => {}).destroy();
  }
}
