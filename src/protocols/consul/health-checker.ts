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

/** `timedOut`: nothing came back, not even a refusal, so the network may be at fault. */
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
  /** By service, id and incarnation: those that this member looks after. */
  #patients = new Map<string, Patient>();
  #atOnce = 0;
  #isLooking = false;

  constructor(backing: Backing, reach: Reach) {
    this.#backing = backing;
    this.#reach = reach;
  }

  /** Returns what ends it. */
  start(): () => void {
    return this.#backing.time.every(LOOK_MS, () => void this.#look());
  }

  async #look(): Promise<void> {
    if (this.#isLooking) return;
    this.#isLooking = true;
    try {
      await this.#findPatients();
    } catch {
      // It knows no roll yet, or no longer: those that it knows are looked after.
    }
    this.#isLooking = false;
    const nowMs = this.#backing.time.nowMs();
    const due = [...this.#patients.values()].filter(
      (patient) => !patient.isExamined && patient.dueMs <= nowMs,
    );
    // Who has waited for longest comes first.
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
      // One that is being examined hears of it by the same object.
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
      // His session is over, is somebody else's, or nobody leads: the next look tells.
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
    // Who is not renewed leaves.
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

/** The same at each member; when one is gone, only those that it had go elsewhere. */
function memberFor(place: string, names: readonly string[]): string | undefined {
  const rank = (name: string) => createHash('sha256').update(`${name} ${place}`).digest('hex');
  return names
    .map((name) => [rank(name), name] as const)
    .sort()
    .at(-1)?.[1];
}

/** It asks name servers by itself: the system's way waits in the threads that write to disk. */
const resolver = new Resolver({ timeout: 1_000, tries: 2 });
/** Consul's word for it is a warning, and those are called. */
const TOO_MANY_REQUESTS = 429;

/** Never rejects. */
export async function runProbe(probe: Probe, reach: Reach): Promise<ProbeResult> {
  try {
    const url = urlOf(probe)!;
    const host = hostIn(url);
    // The connection goes to the very address that was judged: another answer to the same name would lead elsewhere.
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
  /** Whatever certificate is shown. */
  readonly isTrusting: boolean;
}

/** A redirection is no answer, and is not followed: it could lead anywhere. */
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
