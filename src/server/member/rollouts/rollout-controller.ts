/**
 * Runs rollouts on the leader. About once per second for each service with a version policy, it
 * requests the members' call reports, decides the rollout's next step, expires its split, and records
 * a shortage of active instances. Invariant: each write is derived from the release state that it
 * replaces, so it never undoes an operator's command.
 */

import {
  listRollbackValues,
  promote,
  rollBack,
  withPendingUndo,
  withRollout,
} from '../../../common/catalog/rollout.js';
import { decideStep, type StepObservation } from '../../../common/catalog/rollout-step.js';
import { isSameBytes } from '../../../common/codec/byte-buffer.js';
import { instancePath, servicePath } from '../../../common/codec/instance.js';
import { RELEASE_BYTES_MAX } from '../../../common/codec/limits.js';
import { encodeRelease } from '../../../common/codec/release.js';
import type { Clock } from '../../../common/lib/environment.js';
import type { MemberId, Revision, Term } from '../../../common/model/id-types.js';
import type {
  SplitReportsReply,
  SplitReportsRequest,
} from '../../../common/model/peer-messages.js';
import type { Release } from '../../../common/model/release.js';
import type { FailureCounts, Rollout } from '../../../common/model/rollout.js';
import type { CallStatsStore } from '../call-stats/call-stats.js';
import type { VersionTracker } from '../indexes/version-tracker.js';
import type { VersionedService } from '../indexes/versioned-service.js';
import type { LeaderDuties, LeaderLog } from '../leader/leader-duties.js';
import type { PeerOutbox, Peers } from '../peers.js';
import { RolloutRun } from './rollout-run.js';

const INTERVAL_MS = 1_000;
/** The work of one session tick is limited, so very many services lengthen the interval. */
const SERVICES_PER_TICK_MAX = 200;
const POLLS_MAX = 10;

interface RolloutControllerDeps {
  readonly self: MemberId;
  readonly boot: number;
  readonly clock: Clock;
  readonly versions: Pick<VersionTracker, 'services'>;
  readonly calls: Pick<CallStatsStore, 'getSplitStats'>;
  readonly peers: Pick<Peers, 'others' | 'isReachable'>;
  readonly outgoing: Pick<PeerOutbox, 'send'>;
  readonly leaderDuties: Pick<LeaderDuties, 'isOpen' | 'propose' | 'observeHeartbeats'>;
  readonly log: Pick<LeaderLog, 'term' | 'stampMs'>;
  /** How long the split of a finished rollout outlasts the last instance of either version. */
  readonly splitExpiryMs: number;
}

/** The controller's state for one term as the leader. */
interface LeaderState {
  readonly term: Term;
  readonly runs: WeakMap<VersionedService, RolloutRun>;
  /** The services whose reports were requested, with the time of the request. */
  readonly polls: Map<VersionedService, number>;
  /** The revision of the release state for which a write was last proposed. */
  readonly proposed: WeakMap<VersionedService, Revision>;
  /** The heartbeats since each pending undo was first seen. */
  readonly undos: WeakMap<Rollout, ReturnType<LeaderDuties['observeHeartbeats']>>;
}

export class RolloutController {
  readonly #deps: RolloutControllerDeps;
  #leader: LeaderState | undefined;
  /** The services that the current pass has not visited yet. */
  #unvisited: VersionedService[] = [];
  #passAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: RolloutControllerDeps) {
    this.#deps = deps;
  }

  /** Called on every member once per session tick. */
  tick(): void {
    const nowMs = Math.floor(this.#deps.clock.nowMs());
    const leader = this.#syncLeadership(nowMs);
    if (leader !== undefined) this.#finishPolls(leader, nowMs);
    if (this.#unvisited.length === 0 && nowMs >= this.#passAtMs + INTERVAL_MS) {
      this.#unvisited = [...this.#deps.versions.services.values()];
      this.#passAtMs = nowMs;
    }
    for (let i = 0; i < SERVICES_PER_TICK_MAX && (leader?.polls.size ?? 0) < POLLS_MAX; i++) {
      const service = this.#unvisited.pop();
      if (service === undefined) return;
      service.sample(nowMs);
      if (leader !== undefined && !leader.polls.has(service)) this.#visit(leader, service, nowMs);
    }
  }

  handleRequest(from: MemberId, request: SplitReportsRequest): void {
    const { calls, outgoing, boot } = this.#deps;
    const { split, reports: results } = calls.getSplitStats(request.service);
    const reports = results.map((it) => ({ ...it, old: it.old.times, new: it.new.times }));
    outgoing.send(from, { ...request, type: 'splitReportsReply', boot, split, reports });
  }

  handleReply(from: MemberId, reply: SplitReportsReply): void {
    const { versions, clock } = this.#deps;
    const service = versions.services.get(servicePath(reply.service));
    if (service === undefined || reply.term !== this.#leader?.term) return;
    this.#leader.runs.get(service)?.addReply(from, reply, clock.nowMs());
  }

  #syncLeadership(nowMs: number): LeaderState | undefined {
    const { leaderDuties, log, versions } = this.#deps;
    if (!leaderDuties.isOpen) this.#leader = undefined;
    else if (this.#leader?.term !== log.term) {
      const runs = new WeakMap<VersionedService, RolloutRun>();
      for (const service of versions.services.values()) {
        if (service.rollout === undefined) continue;
        const inheritedMs = Math.max(0, log.stampMs() - service.rollout.since);
        runs.set(service, new RolloutRun(service, nowMs, inheritedMs));
      }
      this.#leader = {
        term: log.term,
        runs,
        polls: new Map(),
        proposed: new WeakMap(),
        undos: new WeakMap(),
      };
    }
    return this.#leader;
  }

  #listReachable(nowMs: number): MemberId[] {
    const { self, peers } = this.#deps;
    return [self, ...peers.others.filter((id) => peers.isReachable(id, nowMs))];
  }

  /** Returns the run of the service's rollout, or undefined if none is in progress. */
  #getRun({ runs }: LeaderState, service: VersionedService, nowMs: number) {
    const { rollout } = service;
    if (rollout === undefined) return void runs.delete(service);
    const known = runs.get(service);
    const run =
      known?.seed === rollout.split.seed ? known : new RolloutRun(service, nowMs, undefined);
    runs.set(service, run);
    run.update(rollout, service.pausedRevision, nowMs);
    return run;
  }

  #visit(leader: LeaderState, service: VersionedService, nowMs: number): void {
    if (this.#getRun(leader, service, nowMs) === undefined)
      return this.#reconcile(leader, service, nowMs);
    leader.polls.set(service, nowMs);
    const request = { service: service.name, term: leader.term, requestedAtMs: nowMs };
    for (const member of this.#listReachable(nowMs))
      this.#deps.outgoing.send(member, { type: 'splitReports', ...request });
  }

  /** A member that does not reply blocks a promotion, but not a rollback. */
  #finishPolls(leader: LeaderState, nowMs: number): void {
    for (const [service, requestedAtMs] of leader.polls) {
      const hasReplies = leader.runs
        .get(service)
        ?.hasReplies(this.#listReachable(nowMs), requestedAtMs);
      if (!hasReplies && nowMs < requestedAtMs + INTERVAL_MS) continue;
      leader.polls.delete(service);
      this.#reconcile(leader, service, nowMs);
    }
  }

  #reconcile(leader: LeaderState, service: VersionedService, nowMs: number): void {
    const { name, revision, release } = service;
    if (leader.proposed.get(service) === revision) return;
    const hasEnded = service.hasSplitEnded(nowMs - this.#deps.splitExpiryMs);
    const split = hasEnded ? undefined : service.getSplit();
    const maintained = { ...release, split, shortage: service.findShortage() };
    const run = this.#getRun(leader, service, nowMs);
    const next =
      this.#settleUndo(leader, service, maintained) ??
      (run === undefined ? maintained : this.#advance(run, service, maintained, nowMs));
    const data = encodeRelease(next);
    if (isSameBytes(data, encodeRelease(release))) return;
    // The API's limits leave space for this write, unless a plain write has filled the node.
    if (data.length > RELEASE_BYTES_MAX) return;
    leader.proposed.set(service, revision);
    this.#deps.leaderDuties.propose({ kind: 'updateRelease', service: name, revision, data });
  }

  /** Returns undefined if no undo is pending. */
  #settleUndo({ undos }: LeaderState, service: VersionedService, release: Release) {
    const { leaderDuties } = this.#deps;
    const rollout = service.undoneRollout;
    if (rollout === undefined) return undefined;
    const targets = service.listRollbackTargets(rollout);
    if (targets.length === 0) return withPendingUndo(release, rollout, undefined);
    const isAlive = undos.getOrInsertComputed(rollout, () => leaderDuties.observeHeartbeats());
    if (!targets.some(({ id, owner }) => isAlive(instancePath(service.name, id), owner)))
      return release;
    return this.#rollBack(service, release, rollout, rollout.pendingUndo!);
  }

  #rollBack(service: VersionedService, release: Release, rollout: Rollout, reason: string) {
    const oldValues = listRollbackValues(rollout.split, service.listRollbackTargets(rollout));
    return rollBack(release, rollout, { reason, oldValues, now: this.#deps.log.stampMs() });
  }

  #advance(run: RolloutRun, service: VersionedService, release: Release, nowMs: number) {
    const [rollout, now] = [service.rollout!, this.#deps.log.stampMs()];
    const observation = run.observe(service, this.#listReachable(nowMs), nowMs);
    const decision = decideStep(rollout, { ...observation, now });
    if (decision.action === 'continue')
      return withRollout(release, { ...decision.rollout, counts: toCounts(observation) });
    if (decision.action === 'promote') return promote(release, rollout, now);
    return this.#rollBack(service, release, rollout, decision.reason);
  }
}

function toCounts({ instances }: Pick<StepObservation, 'instances'>): Rollout['counts'] {
  const pick = ({ total, unhealthy }: FailureCounts) => ({ total, unhealthy });
  return { old: pick(instances.old), new: pick(instances.new) };
}
