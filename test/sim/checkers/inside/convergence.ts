/**
 * Checks convergence after healing (I21): every member that should be running is up, none is stuck,
 * and all have the same state. During the run, any member that stops, fences itself or detects
 * divergence is a violation, because only tests that damage disks give it a reason to.
 */
import type { ReportViolation, SimCluster } from '../../interfaces.js';
import type { SimMember } from '../../sim-member.js';

type MemberFailureState = Pick<SimMember, 'name' | 'failure' | 'fencings' | 'member'>;

export class ConvergenceChecker {
  readonly #reportViolation: ReportViolation;

  constructor(reportViolation: ReportViolation) {
    this.#reportViolation = reportViolation;
  }

  checkMember(sim: MemberFailureState): void {
    const { name, failure } = sim;
    if (failure !== undefined) {
      this.#reportViolation(`I21: ${name} stopped: ${failure.stack}`);
      sim.failure = undefined;
    }
    if (sim.fencings > 0)
      this.#reportViolation(`I8: ${name} was fenced although its state was never wrong`);
    sim.fencings = 0;
    if (sim.member?.core.parts.integrity.divergence !== undefined)
      this.#reportViolation(`I8: ${name} sees a split although no member's state is wrong`);
  }

  checkFinalState({ activeMembers }: Pick<SimCluster, 'activeMembers'>, committed: number): void {
    for (const { name, member, isServing, lastJoinResponse } of activeMembers) {
      if (isServing === false)
        this.#reportViolation(`I21: ${name} is not serving clients: ${lastJoinResponse?.text}`);
      if (member === undefined) this.#reportViolation(`I21: ${name} is down`);
      else if (member.core.parts.quarantine.isOn)
        this.#reportViolation(`I21: ${name} is in quarantine`);
      else this.#checkCaughtUp(name, member.core.tree.revision, committed);
    }
    const leaders = activeMembers.filter(({ member }) => member?.core.raft.isReady);
    if (leaders.length === 1) return;
    const states = activeMembers.map(
      ({ name, member }) => `${name} ${member?.core.raft.describe()}`,
    );
    this.#reportViolation(`I21: ${leaders.length} members lead: ${states.join('; ')}`);
  }

  #checkCaughtUp(name: string, revision: number, committed: number): void {
    if (revision < committed)
      this.#reportViolation(
        `I21: ${name} is at revision ${revision}, but the commit index is ${committed}`,
      );
  }
}
