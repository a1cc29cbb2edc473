/**
 * The leader's control loop for suspects. It applies `selectSuspects` to each service that has
 * some, and proposes the entries that list, unlist and end them. Its timers are volatile, and count
 * credited time like session timers.
 *
 * Instances that are cut off together time out, and come back, one after another. So that the list
 * does not shrink to one instance in between, a suspect can be *held*: it stays listed for at most
 * one of its own timeouts although the rule would not serve it.
 *
 * An evaluation reads all suspects of a service. To keep the event loop responsive in a mass
 * timeout, a large service is evaluated less often, and many services take turns.
 */

import { getSide, parseSplit } from '../../catalog/split.js';
import { type Suspect, type SuspectPolicy, selectSuspects } from '../../catalog/suspects.js';
import { getSuspectTimeoutMs } from '../../codec/balancing-fields.js';
import { decodeSettings } from '../../codec/settings.js';
import { groupBy } from '../../lib/collections/group-by.js';
import type { UpdateSuspect } from '../../model/command.js';
import type { TreeEvent } from '../../model/event.js';
import { NO_SESSION, type SessionId } from '../../model/ids.js';
import { isHealthy } from '../../model/instance.js';
import { extractNamespaceRoot } from '../../model/namespace.js';
import { parentPath } from '../../model/path.js';
import { NO_SETTINGS } from '../../model/settings.js';
import type { AddressClaim, ServiceMember, SuspectInfo } from '../../state/service-members.js';
import type { State } from '../../state/state-machine.js';
import { addressKey } from '../../state/suspects.js';
import { EXPIRIES_PER_TICK_MAX } from '../limits.js';
import type { SessionExpiryWheel } from './expiry-timers.js';

/**
 * Interval at which a service is evaluated even without a change, because an override of an
 * unlisted suspect produces no event.
 */
const EVALUATE_EVERY_MS = 1_000;
/** Instances and suspects that are read in one tick, after which other services wait. */
const READS_PER_TICK = 4_000;
/** The fixed cost of evaluating a service, counted as this many instance reads. */
const READS_PER_SERVICE = 8;
/** A result that took this many reads is used for `PAUSE_MS`, and a larger one in proportion. */
const READS_PER_PAUSE = 2_000;
const PAUSE_MS = 100;
/** An unchanged service is evaluated after `EVALUATE_EVERY_MS` plus this multiple of its pause. */
const IDLE_PAUSES = 10;
/** An expiry that has made no suspect after this long never will: the session has survived. */
const PROPOSAL_MS_MAX = 30_000;
/**
 * A member renews an instance's session just before it reports that a probe timed out. So a renewal
 * shows that a probe was answered only if no such report follows within this time.
 */
const PROBE_REPORT_MS = 1_000;

export interface SuspectMonitorDeps {
  readonly state: State;
  readonly sessions: Pick<
    SessionExpiryWheel,
    'now' | 'isSilent' | 'isOverdue' | 'getLastTouchTime'
  >;
  /** The leader's clock: milliseconds since 1970. */
  stampMs(): number;
  propose(body: UpdateSuspect): void;
}

interface Hold {
  /**
   * Why the suspect is held. `cut`: other instances were also missing heartbeats when it timed out,
   * or a former leader listed it. `probe`: no other instance has responded to a probe since.
   * `recovery`: another suspect has recovered.
   */
  readonly reason: 'cut' | 'probe' | 'recovery';
  readonly until: number;
  /** For `probe`: since when other instances appear to have answered. */
  servedAt?: number | undefined;
}

interface SuspectTimer {
  /** Revision of the suspect's row. A later timeout of the same instance gets a new timer. */
  readonly revision: number;
  readonly timedOutAt: number;
  hold: Hold | undefined;
  /** True if `selectSuspects` chose the suspect at the last evaluation. */
  wasSelected: boolean;
  /** True while a proposal for this suspect has not been applied. */
  isPending: boolean;
  /** True if another instance has registered at the suspect's address and port. */
  isReplaced: boolean;
}

interface MonitoredService {
  timers: ReadonlyMap<string, SuspectTimer>;
  dueAt: number;
  /** The service is not evaluated before this time, even if it is due. */
  pausedUntil: number;
  /** Updates that the last evaluation decided on and that have not been proposed yet. */
  planned: { readonly timer: SuspectTimer; readonly body: UpdateSuspect }[];
}

interface ServiceSnapshot extends SuspectPolicy {
  readonly path: string;
  readonly suspectTimeoutMs: number;
  readonly suspects: readonly SuspectInfo[];
}

type SuspectWithPath = Suspect & { readonly path: string };

export class SuspectMonitor {
  readonly #deps: SuspectMonitorDeps;
  /** Services with suspects, by path, least recently evaluated first. */
  readonly #services = new Map<string, MonitoredService>();
  /** Suspects of later revisions began under this leader. */
  readonly #firstRevision: number;
  /** Instances whose expiry was proposed with a hold, and when. */
  readonly #cutOff = new Map<string, number>();
  /** Recent results of `#servedIfSilentExpire`, for large services. */
  readonly #predictions = new Map<string, { served: ReadonlySet<string>; until: number }>();
  /** How many instances and suspects have been read. */
  #reads = 0;

  constructor(deps: SuspectMonitorDeps) {
    this.#deps = deps;
    this.#firstRevision = deps.state.tree.revision;
  }

  /** Returns the subset of the expiring sessions whose instances stay listed as suspects. */
  selectListed(sessions: readonly SessionId[]): ReadonlySet<SessionId> {
    const { members } = this.#deps.state.tree;
    const owned = sessions.flatMap((session) =>
      [...members.pathsOwnedBy(session)].map((path) => ({ session, path })),
    );
    const listed = new Set<SessionId>();
    for (const [path, expiring] of groupBy(owned, (instance) => parentPath(instance.path)!)) {
      const served = this.#servedIfSilentExpire(path);
      for (const instance of expiring) {
        this.#cutOff.delete(instance.path);
        if (!served.has(instance.path)) continue;
        listed.add(instance.session);
        this.#cutOff.set(instance.path, this.#deps.sessions.now);
      }
    }
    return listed;
  }

  /** Schedules the services that an applied entry has changed for the next tick. */
  applied(events: readonly TreeEvent[]): void {
    if (this.#services.size === 0) return;
    for (const { path } of events) {
      const monitored = this.#services.get(parentPath(path) ?? '') ?? this.#services.get(path);
      if (monitored !== undefined) monitored.dueAt = 0;
    }
  }

  updateApplied({ path }: UpdateSuspect): void {
    const timer = this.#services.get(parentPath(path)!)?.timers.get(path);
    if (timer !== undefined) timer.isPending = false;
  }

  /** Called once per session tick. */
  tick(): void {
    const { state, sessions } = this.#deps;
    const { members } = state.tree;
    for (const [path, proposedAt] of this.#cutOff)
      if (proposedAt < sessions.now - PROPOSAL_MS_MAX) this.#cutOff.delete(path);
    for (const [path, { until }] of this.#predictions)
      if (until <= sessions.now) this.#predictions.delete(path);
    if (!members.hasSuspects && this.#services.size === 0) return;
    const paths = new Set(members.servicesWithSuspects());
    for (const path of this.#services.keys()) if (!paths.has(path)) this.#services.delete(path);
    for (const path of paths)
      if (!this.#services.has(path))
        this.#services.set(path, { timers: new Map(), dueAt: 0, pausedUntil: 0, planned: [] });
    for (const [root, suspects] of groupBy(this.#evaluateDue(), ({ path }) =>
      extractNamespaceRoot(path),
    ))
      this.#listUnlessReplaced(root, suspects);
    this.#proposePlanned();
  }

  /**
   * Predicts which instances will be served as suspects once those that are missing heartbeats have
   * timed out.
   */
  #servedIfSilentExpire(path: string): ReadonlySet<string> {
    const { now } = this.#deps.sessions;
    const recent = this.#predictions.get(path);
    if (recent !== undefined && recent.until > now) return recent.served;
    const readsBefore = this.#reads;
    const service = this.#readService(path);
    if (service.suspectTimeoutMs === 0) return new Set();
    const served = this.#predictServed(service, this.#isSilent).servedForAnySide;
    const pauseMs = this.#pauseSince(readsBefore);
    if (pauseMs > 0) this.#predictions.set(path, { served, until: now + pauseMs });
    return served;
  }

  #pauseSince(readsBefore: number): number {
    return Math.floor((this.#reads - readsBefore) / READS_PER_PAUSE) * PAUSE_MS;
  }

  /**
   * Evaluates the services that are due, within this tick's read budget. Returns the suspects that
   * should now be served.
   */
  #evaluateDue(): SuspectInfo[] {
    const { now } = this.#deps.sessions;
    const readsMax = this.#reads + READS_PER_TICK;
    const toList: SuspectInfo[][] = [];
    for (const [path, monitored] of [...this.#services]) {
      if (this.#reads >= readsMax) break;
      if (monitored.dueAt > now || monitored.pausedUntil > now) continue;
      this.#services.delete(path);
      this.#services.set(path, monitored);
      toList.push(this.#evaluate(path, monitored));
    }
    return toList.flat();
  }

  /** Plans to unlist and to end suspects. Returns those that begin to be served. */
  #evaluate(path: string, monitored: MonitoredService): SuspectInfo[] {
    const { now } = this.#deps.sessions;
    const readsBefore = this.#reads;
    const service = this.#readService(path);
    const previousTimers = monitored.timers;
    monitored.timers = this.#updateTimers(service, previousTimers);
    const selected = toPathSet(selectSuspects(this.#instances(path), service.suspects, service));
    this.#releaseHolds(service, monitored.timers, selected);
    const pauseMs = this.#pauseSince(readsBefore);
    monitored.pausedUntil = now + pauseMs;
    monitored.dueAt = now + EVALUATE_EVERY_MS + IDLE_PAUSES * pauseMs;
    monitored.planned = [];
    return service.suspects.filter((suspect) => {
      const timer = monitored.timers.get(suspect.path)!;
      const isNew = previousTimers.get(suspect.path) !== timer;
      const expiresAt = timer.timedOutAt + service.suspectTimeoutMs;
      timer.wasSelected = selected.has(suspect.path);
      const isServed = timer.wasSelected || timer.hold !== undefined;
      monitored.dueAt = Math.min(
        monitored.dueAt,
        expiresAt,
        getNextHoldCheckTime(timer.hold, service),
      );
      if (expiresAt <= now || timer.isReplaced) this.#plan(suspect, 'end');
      else if (isServed) return (!suspect.isListed || isNew) && !timer.isPending;
      else if (suspect.isListed) this.#plan(suspect, 'unlist');
      return false;
    });
  }

  #updateTimers(
    service: ServiceSnapshot,
    previousTimers: MonitoredService['timers'],
  ): MonitoredService['timers'] {
    const { suspects, suspectTimeoutMs } = service;
    const { now } = this.#deps.sessions;
    const timers = new Map<string, SuspectTimer>();
    for (const suspect of suspects) {
      const timer = previousTimers.get(suspect.path);
      const isSame = timer?.revision === suspect.row.revision;
      timers.set(suspect.path, isSame ? timer : this.#startTimer(suspect));
    }
    const hasRecovered = [...previousTimers].some(
      ([path, { timedOutAt }]) => !timers.has(path) && timedOutAt + suspectTimeoutMs > now,
    );
    if (!hasRecovered) return timers;
    for (const { path, row, isListed } of suspects) {
      const timer = timers.get(path)!;
      if (isListed && timer.wasSelected)
        timer.hold = { reason: 'recovery', until: now + row.timeoutMs };
    }
    return timers;
  }

  #startTimer({ path, row, isListed }: SuspectInfo): SuspectTimer {
    const { now } = this.#deps.sessions;
    const { revision, source, timeoutMs } = row;
    const isInherited = revision <= this.#firstRevision;
    const wasCutOff = this.#cutOff.delete(path);
    const timedOutAt = isInherited ? now - Math.max(0, this.#deps.stampMs() - row.time) : now;
    const reason = source === 'probe' && !isInherited ? 'probe' : 'cut';
    const isHeld = isListed && (isInherited || wasCutOff || source === 'probe');
    const hold = isHeld ? ({ reason, until: now + timeoutMs } as const) : undefined;
    return { revision, timedOutAt, hold, wasSelected: false, isPending: false, isReplaced: false };
  }

  /** Releases holds that have expired, or whose bridged series of staggered timeouts has ended. */
  #releaseHolds(
    service: ServiceSnapshot,
    timers: MonitoredService['timers'],
    selected: ReadonlySet<string>,
  ): void {
    const { sessions } = this.#deps;
    const holding: [string, SuspectTimer][] = [];
    let servedOnceExpired: ReadonlySet<string> | undefined;
    for (const [path, timer] of timers) {
      if (timer.hold === undefined) continue;
      const { reason, until } = timer.hold;
      let shouldRelease = reason !== 'recovery' && selected.has(path);
      if (!shouldRelease && until <= sessions.now) {
        // The other sessions may have timed out too, with only their expiry still to be committed.
        if (reason === 'cut')
          servedOnceExpired ??= this.#predictServed(service, this.#isOverdue).servedForAnySide;
        shouldRelease = reason !== 'cut' || !servedOnceExpired!.has(path);
      }
      if (shouldRelease) timer.hold = undefined;
      else holding.push([path, timer]);
    }
    const held = groupBy(holding, ([, { hold }]) => hold!.reason);
    const cut = held.get('cut') ?? [];
    if (cut.length > 0 && service.split !== undefined) {
      const { servedForService } = this.#predictServed(service, this.#isSilent);
      const servedForEmptySide = this.#predictServed(
        { ...service, minimumHealthy: 0 },
        () => false,
      ).servedForAnySide;
      for (const [path, timer] of cut)
        if (servedForEmptySide.has(path) && !servedForService.has(path)) timer.hold = undefined;
    }
    const probed = held.get('probe') ?? [];
    if (probed.length > 0) {
      const since = probed.reduce((last, [, timer]) => Math.max(last, timer.timedOutAt), 0);
      const isSilent = ({ owner }: ServiceMember) =>
        (sessions.getLastTouchTime(owner) ?? since) < since;
      const { servedForAnySide } = this.#predictServed(service, isSilent);
      for (const [path, timer] of probed) {
        const servedAt = servedForAnySide.has(path)
          ? undefined
          : (timer.hold!.servedAt ?? sessions.now);
        timer.hold!.servedAt = servedAt;
        if (servedAt !== undefined && servedAt + PROBE_REPORT_MS <= sessions.now)
          timer.hold = undefined;
      }
    }
  }

  readonly #isSilent = ({ owner }: ServiceMember): boolean => this.#deps.sessions.isSilent(owner);

  readonly #isOverdue = ({ owner }: ServiceMember): boolean => this.#deps.sessions.isOverdue(owner);

  /**
   * Runs `selectSuspects` as if the instances that are missing heartbeats had already timed out.
   * `servedForService` is the result for the whole service. `servedForAnySide` adds the result for
   * each side of a traffic split, because a side must not shrink to one instance either.
   */
  #predictServed(service: ServiceSnapshot, isSilent: (instance: ServiceMember) => boolean) {
    const { split } = service;
    const timedOutAt = this.#deps.stampMs();
    const responsive: ServiceMember[] = [];
    const suspects: SuspectWithPath[] = [...service.suspects];
    for (const instance of this.#instances(service.path)) {
      if (instance.suspect === true) continue;
      const { path, state, tags } = instance;
      if (isSilent(instance)) suspects.push({ path, state, tags, timedOutAt });
      else responsive.push(instance);
      // The common case, decided without reading the whole service.
      const isDecided = split === undefined && service.minimumHealthy === 0;
      if (isDecided && responsive.at(-1) === instance && isHealthy(instance)) break;
    }
    const servedForService = toPathSet(selectSuspects(responsive, suspects, service));
    if (split === undefined) return { servedForService, servedForAnySide: servedForService };
    const bySide = (['old', 'new'] as const).flatMap((side) => {
      const isOnSide = (candidate: Pick<Suspect, 'tags'>) => getSide(candidate, split) === side;
      const policy = { ...service, split: undefined };
      return selectSuspects(responsive.filter(isOnSide), suspects.filter(isOnSide), policy);
    });
    return {
      servedForService,
      servedForAnySide: new Set([...servedForService, ...toPathSet(bySide)]),
    };
  }

  /**
   * The state machine ends a suspect when another instance registers at its address and port. One
   * that did so between the suspect's last heartbeat and its timeout is found here instead, because
   * the search covers the whole namespace.
   */
  #listUnlessReplaced(root: string, suspects: readonly SuspectInfo[]): void {
    const { state, sessions } = this.#deps;
    // Two timeouts, because a new leader restarts the session timers.
    const since = suspects.reduce(
      (first, { row }) => Math.min(first, row.time - 2 * row.timeoutMs),
      Number.POSITIVE_INFINITY,
    );
    const claims = state.tree.members.claimsSince(root, since);
    for (const suspect of suspects) {
      const { row } = suspect;
      const timer = this.#getTimer(suspect);
      const silentFrom = timer.timedOutAt - row.timeoutMs / 2;
      // A second service of the same server went silent together with the suspect.
      const isSuccessor = ({ owner, claimRevision }: AddressClaim): boolean =>
        claimRevision > row.claimRevision &&
        (owner === NO_SESSION || (sessions.getLastTouchTime(owner) ?? 0) > silentFrom);
      const others = row.source === 'session' && claims.size > 0 ? claims.get(addressKey(row)) : [];
      timer.isReplaced = others?.some(isSuccessor) ?? false;
      if (timer.isReplaced) this.#plan(suspect, 'end');
      else if (!suspect.isListed) this.#plan(suspect, 'list');
    }
  }

  #plan(suspect: SuspectInfo, action: UpdateSuspect['action']): void {
    const { path, row } = suspect;
    const monitored = this.#services.get(parentPath(path)!)!;
    const timer = monitored.timers.get(path)!;
    monitored.dueAt = 0;
    if (timer.isPending) return;
    const body = { kind: 'updateSuspect', path, revision: row.revision, action } as const;
    monitored.planned.push({ timer, body });
  }

  #proposePlanned(): void {
    let budget = EXPIRIES_PER_TICK_MAX;
    for (const { planned } of this.#services.values()) {
      if (planned.length === 0) continue;
      for (const { timer, body } of planned.splice(0, budget)) {
        timer.isPending = true;
        this.#deps.propose(body);
        if (--budget === 0) return;
      }
    }
  }

  #getTimer({ path }: SuspectInfo): SuspectTimer {
    return this.#services.get(parentPath(path)!)!.timers.get(path)!;
  }

  *#instances(service: string): Iterable<ServiceMember> {
    for (const instance of this.#deps.state.tree.members.instances(service)) {
      this.#reads++;
      yield instance;
    }
  }

  #readService(path: string): ServiceSnapshot {
    const node = this.#deps.state.tree.get(path);
    const settings = (node && decodeSettings(node.data)) ?? NO_SETTINGS;
    const suspects = this.#deps.state.tree.members.suspects(path);
    this.#reads += READS_PER_SERVICE + suspects.length;
    return {
      path,
      split: parseSplit(settings),
      minimumHealthy: settings.minimumHealthy,
      suspectTimeoutMs: getSuspectTimeoutMs(settings.fields),
      suspects,
    };
  }
}

/**
 * Returns when a hold must be checked again. Holds that depend on heartbeats are checked on every
 * tick, because heartbeats produce no events.
 */
function getNextHoldCheckTime(hold: Hold | undefined, { split }: ServiceSnapshot): number {
  if (hold === undefined) return Number.POSITIVE_INFINITY;
  const followsHeartbeats =
    hold.reason === 'probe' || (hold.reason === 'cut' && split !== undefined);
  return followsHeartbeats ? 0 : hold.until;
}

function toPathSet(suspects: readonly SuspectWithPath[]): ReadonlySet<string> {
  return new Set(suspects.map(({ path }) => path));
}
