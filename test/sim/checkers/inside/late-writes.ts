/**
 * Checks for late effects (C8): no leader appends a write after its deadline. Such a write is
 * linearizable, because its outcome was unknown, so the history checkers accept it.
 */
import { peekEnvelope } from '../../../../src/common/codec/command.js';
import type { Origin } from '../../../../src/common/model/command.js';
import type { LogBatch } from '../../../../src/common/model/raft-log.js';
import type { Member } from '../../../../src/server/member/member.js';
import { RATE_ERROR } from '../../clock.js';
import type { SimCluster, StepCheck } from '../../interfaces.js';
import type { SimMember } from '../../sim-member.js';
import { createTapDecorator } from './tap.js';

interface Deadline {
  readonly sim: SimMember;
  /** The deadline on the clock of the member that received the write. */
  readonly atMs: number;
}

const toKey = ({ member, boot, number }: Origin): string => `${member} ${boot} ${number}`;

export class LateWriteChecker implements StepCheck {
  readonly #cluster: SimCluster;
  readonly #deadlines = new Map<string, Deadline>();

  /** Create the checker before any member starts. */
  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
    for (const sim of cluster.members) this.#observe(sim);
    cluster.onAdded((sim) => this.#observe(sim));
  }

  step(): void {}

  final(): void {}

  #observe(sim: SimMember): void {
    sim.onBoot(({ member }) => this.#recordDeadlines(sim, member));
    sim.decorate(
      createTapDecorator({
        opened: () => {},
        resetting: () => () => {},
        sending: () => {},
        writing: ({ runs }) => {
          for (const batch of runs) this.#checkBatch(sim, batch);
          return () => {};
        },
      }),
    );
  }

  #recordDeadlines(sim: SimMember, { core }: Member): void {
    const { originQueue } = core.parts;
    const add = originQueue.add.bind(originQueue);
    originQueue.add = (sender, body, slot) => {
      add(sender, body, slot);
      if (sender.kind === 'closeSession') return;
      const key = toKey({
        member: originQueue.member,
        boot: originQueue.boot,
        number: originQueue.last,
      });
      this.#deadlines.set(key, { sim, atMs: Math.min(slot.deadlineMs, slot.proposeByMs) });
    };
  }

  #checkBatch(leader: SimMember, { kind, term, count, offsets, bytes }: LogBatch): void {
    const raft = leader.member?.core.raft;
    if (kind !== 'command' || raft?.role !== 'leader' || raft.term !== term) return;
    const { world, problem } = this.#cluster;
    // The guarantee allows for what the leader's clock loses, by drift or in a suspended machine.
    // A pause can also fall between the leader's decision and its log write.
    const lostMs = Math.max(0, world.nowMs() - leader.clock.nowMs());
    const toleranceMs = RATE_ERROR * world.nowMs() + lostMs + leader.lastPauseMs;
    for (let i = 0; i < count; i++) {
      const envelope = peekEnvelope(bytes.subarray(offsets[i], offsets[i + 1]));
      const deadline = envelope && this.#deadlines.get(toKey(envelope.origin));
      if (envelope?.kind === 'cancel') world.count('write cancelled');
      else if (deadline !== undefined) {
        const lateMs = Math.round(deadline.sim.clock.nowMs() - deadline.atMs);
        if (lateMs > toleranceMs)
          problem(
            `C8: ${leader.name} appended a ${envelope!.kind} ${lateMs} ms after its deadline`,
          );
      }
    }
  }
}
