/**
 * Runs the HTTP and TCP checks of Consul registrations. One reachable member checks each instance,
 * and another takes over when it fails.
 *
 * Invariant: a result is reported as the registration's holder, and only for checks that the holder
 * has registered itself. No identity or permission is taken from the tag, which can be forged.
 */
import { createHash } from 'node:crypto';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { request as requestPlain } from 'node:http';
import { request as requestSecure } from 'node:https';
import { connect, isIP } from 'node:net';
import type { RollWhole } from '../../catalog/catalog-reader.js';
import { MEMBER_ITSELF } from '../../model/access.js';
import type { Instance } from '../../model/instance.js';
import {
  CONSUL_CHECK_EVERY_MS_MAX,
  CONSUL_CHECK_EVERY_MS_MIN,
  CONSUL_CHECK_WITHIN_MS_MAX,
  CONSUL_CHECKS_AT_ONCE_MAX,
} from '../../model/limits.js';
import type { Backing } from '../http-common/compat-api.js';
import { hostIn, type Reach, urlOf } from './check-allowlist.js';
import { delegatedChecks, type Own, ownOf, type Probe } from './metadata.js';

const LOOK_MS = 500;

/**
 * The result of a probe. `timedOut` means no response at all, not even "connection refused", so the
 * network may be at fault.
 */
export type ProbeResult = 'failed' | 'timedOut' | 'passed';
const WORST_FIRST: readonly ProbeResult[] = ['failed', 'timedOut', 'passed'];
/** Error codes of a probe, or of its name lookup, that got no response. */
const NO_RESPONSE = /^(ABORT_ERR|ETIMEDOUT|ETIMEOUT|EHOSTUNREACH|EHOSTDOWN|ENETUNREACH)$/;

interface Patient {
  instance: Instance;
  own: Own;
  probes: readonly Probe[];
  dueMs: number;
  isExamined: boolean;
  illSinceMs: number | undefined;
}

const UNSEEN = { dueMs: 0, isExamined: false, illSinceMs: undefined };

export class Examiner {
  readonly #backing: Backing;
  readonly #reach: Reach;
  #services: RollWhole['services'] | undefined;
  #members = '';
  /** The instances that this member checks, keyed by service, ID and create revision. */
  #patients = new Map<string, Patient>();
  #atOnce = 0;
  #isLooking = false;

  constructor(backing: Backing, reach: Reach) {
    this.#backing = backing;
    this.#reach = reach;
  }

  /** Starts the periodic checks and returns a function that stops them. */
  start(): () => void {
    return this.#backing.time.every(LOOK_MS, () => void this.#look());
  }

  async #look(): Promise<void> {
    if (this.#isLooking) return;
    this.#isLooking = true;
    try {
      await this.#findPatients();
    } catch {
      // The catalog is not available right now. Keep checking the known targets.
    }
    this.#isLooking = false;
    const nowMs = this.#backing.time.nowMs();
    const due = [...this.#patients.values()].filter(
      (patient) => !patient.isExamined && patient.dueMs <= nowMs,
    );
    // Run the most overdue checks first.
    due.sort((one, other) => one.dueMs - other.dueMs);
    for (const patient of due.slice(0, CONSUL_CHECKS_AT_ONCE_MAX - this.#atOnce)) {
      patient.dueMs = nowMs + everyMs(patient.probes);
      void this.#examine(patient);
    }
  }

  async #findPatients(): Promise<void> {
    const { rolls, service } = this.#backing;
    const { services } = await rolls.readAll({ identities: [MEMBER_ITSELF] });
    const reachable = service.members().filter((member) => member.reachable);
    const names = reachable.map(({ status }) => status.name).sort();
    const members = names.join();
    if (services === this.#services && members === this.#members) return;
    const own = service.status().self.name;
    const found = new Map<string, Patient>();
    for (const instance of [...services.values()].flat()) {
      const said = ownOf(instance);
      const probes = said?.probes ?? [];
      if (probes.length === 0) continue;
      const place = `${instance.service}/${instance.id}`;
      if (memberFor(place, names) !== own) continue;
      const key = `${place} ${instance.createRevision}`;
      // Reuse the existing object, so that a check in progress sees the updated instance.
      const patient = this.#patients.get(key) ?? { ...UNSEEN, instance, own: said!, probes };
      found.set(key, Object.assign(patient, { instance, own: said!, probes }));
    }
    this.#patients = found;
    [this.#services, this.#members] = [services, members];
  }

  async #examine(patient: Patient): Promise<void> {
    patient.isExamined = true;
    this.#atOnce++;
    try {
      const found = await Promise.all(patient.probes.map((probe) => runProbe(probe, this.#reach)));
      await this.#tell(patient, WORST_FIRST.find((result) => found.includes(result))!);
    } catch {
      // The session has expired or belongs to another client, or there is no leader. The next check
      // retries.
    } finally {
      this.#atOnce--;
      patient.isExamined = false;
    }
  }

  async #tell(patient: Patient, result: ProbeResult): Promise<void> {
    const { instance, own, probes } = patient;
    const isUp = result === 'passed';
    const nowMs = this.#backing.time.nowMs();
    patient.illSinceMs = isUp ? undefined : (patient.illSinceMs ?? nowMs);
    const illMs = nowMs - (patient.illSinceMs ?? nowMs);
    // Stop renewing an instance that has been failing for too long, so that its registration
    // expires.
    if (own.goneAfterMs !== undefined && illMs > own.goneAfterMs) return;
    const { kept } = this.#backing;
    const holder = await kept.delegatorOf(instance, delegatedChecks(own)!);
    if (result === 'timedOut') return kept.reportTimeout(instance, holder, detectionMs(probes));
    await kept.renew(instance, holder, (held) => {
      const isCalled = isUp && ownOf(held)?.maintenance === undefined;
      return { ...held, state: isCalled ? 'UP' : 'DOWN' };
    });
  }
}

function everyMs(probes: readonly Probe[]): number {
  return Math.max(CONSUL_CHECK_EVERY_MS_MIN, Math.min(...probes.map((probe) => probe.everyMs)));
}

/** The longest time from a failure of the instance until a probe has timed out. */
function detectionMs(probes: readonly Probe[]): number {
  const intervalMs = Math.min(everyMs(probes), CONSUL_CHECK_EVERY_MS_MAX);
  return Math.ceil(intervalMs + Math.max(...probes.map(timeoutOf)) + 2 * LOOK_MS);
}

function timeoutOf({ withinMs }: Probe): number {
  return Math.min(withinMs, CONSUL_CHECK_WITHIN_MS_MAX);
}

/**
 * Chooses the member that checks an instance, by rendezvous hashing. All members get the same
 * result, and when a member is lost only its instances are reassigned.
 */
function memberFor(place: string, names: readonly string[]): string | undefined {
  const rank = (name: string) => createHash('sha256').update(`${name} ${place}`).digest('hex');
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
export async function runProbe(probe: Probe, reach: Reach): Promise<ProbeResult> {
  try {
    const url = urlOf(probe)!;
    const host = hostIn(url);
    // Connect to the exact address that passed the allowlist. A second lookup could return a
    // different one (DNS rebinding).
    const address = isIP(host) ? host : (await resolver.resolve4(host))[0]!;
    if (!reach.has(address)) return 'failed';
    const signal = AbortSignal.timeout(timeoutOf(probe));
    const hasPassed = await (probe.http === undefined
      ? listens(address, Number(url.port), signal)
      : answers(url, { address, signal, isTrusting: probe.isTrusting === true }));
    return hasPassed ? 'passed' : 'failed';
  } catch (error) {
    return NO_RESPONSE.test(String((error as NodeJS.ErrnoException).code)) ? 'timedOut' : 'failed';
  }
}

async function listens(host: string, port: number, signal: AbortSignal): Promise<boolean> {
  const socket = connect({ host, port });
  try {
    await once(socket, 'connect', { signal });
    return true;
  } finally {
    socket.on('error', () => {}).destroy();
  }
}

interface Going {
  readonly address: string;
  readonly signal: AbortSignal;
  /** Whether to accept any server certificate without verification. */
  readonly isTrusting: boolean;
}

/**
 * Returns whether an HTTP GET of the URL succeeds. A redirect counts as a failure and is not
 * followed, because it could point outside the allowlist.
 */
async function answers(url: URL, { address, signal, isTrusting }: Going): Promise<boolean> {
  const isSecure = url.protocol === 'https:';
  const host = hostIn(url);
  const going = (isSecure ? requestSecure : requestPlain)({
    host: address,
    port: url.port || (isSecure ? 443 : 80),
    path: url.pathname + url.search,
    headers: { host: url.host, 'user-agent': 'rollcall' },
    agent: false,
    signal,
    ...(isSecure && { rejectUnauthorized: !isTrusting, ...(!isIP(host) && { servername: host }) }),
  });
  going.end();
  try {
    const [{ statusCode = 0 }] = await once(going, 'response');
    return (statusCode >= 200 && statusCode < 300) || statusCode === TOO_MANY_REQUESTS;
  } finally {
    going.on('error', () => {}).destroy();
  }
}
