/**
 * Tests the leader-only work of expiring sessions. Each expiry requires a quorum round that began
 * after the session's deadline (contracts S4 and S5).
 */
import { describe, expect, it } from 'vitest';
import { decodeCommand } from '../../../src/codec/command.js';
import type { CommandBody } from '../../../src/model/command.js';
import { asIndex, asTerm, type MemberId, type SessionId } from '../../../src/model/ids.js';
import type { PeerMessage } from '../../../src/model/peer-messages.js';
import type { EntryBatch } from '../../../src/model/raft-log.js';
import { ReadIndexRounds } from '../../../src/server/clients/reads.js';
import { LeaderDuties } from '../../../src/server/leader/leading.js';
import { create, Driver } from '../../support/state/driver.js';
import { OTHER, SELF } from './support.js';

class Setting {
  nowMs = 0;
  stampMs = 1_000_000;
  hasQuorum = true;
  isTaking = true;
  readonly driver = new Driver();
  readonly sent: (readonly [MemberId, PeerMessage])[] = [];
  readonly proposed: CommandBody[] = [];
  readonly leading: LeaderDuties;
  readonly rounds: ReadIndexRounds;
  #round = 0;

  constructor() {
    this.rounds = new ReadIndexRounds((id) => {
      this.#round = id;
    }, 150);
    const send = (to: MemberId, message: PeerMessage) => void this.sent.push([to, message]);
    const ports = {
      proposer: { self: SELF, boot: 1, name: 'r1' },
      state: this.driver,
      clock: { nowMs: () => this.nowMs, wallMs: () => 0 },
      log: {
        term: asTerm(1),
        stampMs: () => this.stampMs,
        propose: (batch: EntryBatch) => this.isTaking && this.#propose(batch),
      },
      rounds: this.rounds,
      outgoing: { send },
    };
    this.leading = new LeaderDuties(ports, { sessionTickMs: 100, containerIdleMs: 1_000 });
  }

  turn(): void {
    this.rounds.startNext(this.nowMs);
    if (this.hasQuorum) this.rounds.onResponse(this.#round, asIndex(0));
    this.leading.flushProposals();
  }

  pass(ms: number): void {
    for (const end = this.nowMs + ms; this.nowMs < end; ) {
      this.nowMs += 100;
      this.leading.tick();
      this.turn();
    }
  }

  report(number: number, touched: readonly SessionId[], closed: readonly SessionId[] = []): void {
    const all = (sessions: readonly SessionId[]) =>
      sessions.map((session) => ({ session, epoch: 1 }));
    const report = { type: 'sessionReport', number, touched: all(touched), closed: all(closed) };
    this.leading.report(OTHER, report as PeerMessage & { type: 'sessionReport' });
  }

  #propose({ count, offsets, bytes }: EntryBatch): boolean {
    for (let i = 0; i < count; i++)
      this.proposed.push(decodeCommand(bytes.subarray(offsets[i], offsets[i + 1]))!.body);
    return true;
  }
}

const open = (setting: Setting, graceMs = 0) => setting.driver.open({ timeoutMs: 2_000, graceMs });

describe('session expiry', () => {
  it('the leader proposes a session expiry once, with the epoch and revision that the session had at the decision', () => {
    const setting = new Setting();
    const session = open(setting);
    setting.leading.open();
    setting.pass(1_900);
    expect(setting.proposed).toEqual([]);
    setting.pass(5_000);
    const decided = { epoch: 1, lastRevision: 1, term: 1, cause: 'expiry', suspects: 'unlisted' };
    expect(setting.proposed).toEqual([{ kind: 'expireSession', session, ...decided }]);
  });

  it('the leader never proposes a session expiry without a quorum', () => {
    const setting = new Setting();
    open(setting);
    setting.leading.open();
    setting.hasQuorum = false;
    setting.pass(60_000);
    expect(setting.proposed).toEqual([]);
  });

  it('the leader retries a session expiry that the log did not accept', () => {
    const setting = new Setting();
    open(setting);
    setting.leading.open();
    setting.isTaking = false;
    setting.pass(4_000);
    expect(setting.proposed).toEqual([]);
    setting.isTaking = true;
    setting.turn();
    setting.turn();
    expect(setting.proposed).toHaveLength(1);
  });

  it('a pending session expiry is dropped when the leadership ends', () => {
    const setting = new Setting();
    open(setting);
    setting.leading.open();
    setting.isTaking = false;
    setting.pass(4_000);
    setting.leading.close();
    setting.leading.open();
    setting.isTaking = true;
    setting.pass(1_900);
    expect(setting.proposed).toEqual([]);
  });

  it('a session whose expiry had no effect gets a full timeout again', () => {
    const setting = new Setting();
    const session = open(setting);
    setting.leading.open();
    setting.pass(2_000);
    setting.leading.sessionStarted(session);
    setting.pass(1_900);
    expect(setting.proposed).toHaveLength(1);
    setting.pass(200);
    expect(setting.proposed).toHaveLength(2);
  });
});

describe('reaping a TTL node', () => {
  it('only the leader proposes reaping a TTL node, and its timer restarts with each leadership', () => {
    const setting = new Setting();
    setting.driver.apply(create('/t', { nodeKind: 'ttl', ttlMs: 3_000 }));
    setting.pass(10_000);
    expect(setting.proposed).toEqual([]);
    setting.leading.open();
    setting.pass(2_900);
    setting.leading.close();
    setting.pass(10_000);
    setting.leading.open();
    setting.pass(2_900);
    expect(setting.proposed).toEqual([]);
    setting.pass(2_000);
    expect(setting.proposed).toMatchObject([{ kind: 'reap', path: '/t', createRevision: 1 }]);
  });
});

describe('session reports', () => {
  it('the leader answers a session report after a quorum round, and lists the touches that came too late', () => {
    const setting = new Setting();
    const [late, alive] = [open(setting), open(setting)];
    setting.leading.open();
    setting.pass(1_900);
    setting.report(1, [alive]);
    expect(setting.sent).toEqual([]);
    setting.pass(100);
    const said = { number: 1, term: 1, committed: expect.any(Number), refused: [] };
    const reply = { type: 'sessionReportReply', ...said };
    expect(setting.sent).toEqual([[OTHER, reply]]);
    setting.pass(100);
    expect(setting.proposed).toHaveLength(1);
    setting.report(2, [late, alive]);
    setting.pass(100);
    expect(setting.sent.at(-1)).toEqual([OTHER, { ...reply, number: 2, refused: [late] }]);
  });

  it('a session report is not answered if the leadership ends during the quorum round', () => {
    const setting = new Setting();
    open(setting);
    setting.leading.open();
    setting.report(1, []);
    setting.leading.tick();
    setting.leading.close();
    setting.leading.open();
    setting.turn();
    setting.pass(100);
    expect(setting.sent).toEqual([]);
  });

  it('all session reports of one tick share one quorum round', () => {
    const setting = new Setting();
    setting.leading.open();
    const before = setting.rounds.startedCount;
    for (const number of [1, 2, 3]) {
      setting.report(number, []);
      setting.turn();
    }
    setting.pass(100);
    expect(setting.sent).toHaveLength(3);
    expect(setting.rounds.startedCount).toBe(before + 1);
  });

  it('a closed connection that is reported repeatedly causes only one detach proposal', () => {
    const setting = new Setting();
    const session = open(setting, 500);
    setting.leading.open();
    for (let number = 1; number <= 5; number++) setting.report(number, [], [session]);
    setting.turn();
    expect(setting.proposed).toEqual([{ kind: 'detachSession', session, epoch: 1, term: 1 }]);
  });

  it('a member that is not the leader ignores session reports', () => {
    const setting = new Setting();
    setting.report(1, []);
    setting.turn();
    expect(setting.sent).toEqual([]);
  });
});
