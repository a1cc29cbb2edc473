import { expect, it } from 'vitest';
import { TickScheduler } from '../../../../src/server/member/tick-scheduler.js';
import { TestTime } from '../../../support/client/test-time.js';

const TICK_MS = 15;

class Fixture {
  readonly time = new TestTime();
  readonly runs: { count: number; lateMs: number }[] = [];
  readonly scheduler: TickScheduler;
  ticksUntilDue = 7;

  constructor() {
    this.scheduler = new TickScheduler(
      {
        time: this.time,
        ticksUntilDue: () => this.ticksUntilDue,
        count: (count) => void this.runs.push({ count, lateMs: 0 }),
        tick: (count, lateMs) => void this.runs.push({ count, lateMs }),
      },
      TICK_MS,
    );
    this.scheduler.plan();
  }

  get counts(): number[] {
    return this.runs.map(({ count }) => count);
  }
}

it('the ticks until the next deadline run together in one wake-up', async () => {
  const fixture = new Fixture();
  await fixture.time.advance(14 * TICK_MS);
  expect(fixture.counts).toEqual([7, 7]);
});

it('an input first runs the ticks that have passed, and the timer runs the rest', async () => {
  const fixture = new Fixture();
  await fixture.time.advance(3 * TICK_MS + 10);
  fixture.scheduler.catchUp();
  fixture.scheduler.catchUp();
  await fixture.time.advance(4 * TICK_MS - 10);
  expect(fixture.counts).toEqual([3, 4]);
});

it('an earlier deadline moves the timer without changing the phase of the ticks', async () => {
  const fixture = new Fixture();
  await fixture.time.advance(2 * TICK_MS + 10);
  fixture.scheduler.catchUp();
  fixture.ticksUntilDue = 1;
  fixture.scheduler.plan();
  await fixture.time.advance(TICK_MS - 11);
  expect(fixture.counts).toEqual([2]);
  await fixture.time.advance(1);
  expect(fixture.counts).toEqual([2, 1]);
});

it('a pause counts as no more ticks than were planned, and is reported as lag', async () => {
  const fixture = new Fixture();
  await fixture.time.stall(5_000);
  expect(fixture.runs).toEqual([{ count: 7, lateMs: 5_000 - 7 * TICK_MS }]);
});

it('inputs that precede the timer after a pause count no additional ticks', async () => {
  const fixture = new Fixture();
  fixture.time.after(0, () => {
    for (let input = 0; input < 3; input++) {
      fixture.scheduler.catchUp();
      fixture.scheduler.plan();
    }
  });
  await fixture.time.stall(5_000);
  expect(fixture.counts).toEqual([6, 1]);
});

it('a stopped scheduler runs no ticks', async () => {
  const fixture = new Fixture();
  fixture.scheduler.stop();
  fixture.scheduler.plan();
  await fixture.time.advance(1_000);
  fixture.scheduler.catchUp();
  expect(fixture.runs).toEqual([]);
});
