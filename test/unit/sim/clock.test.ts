/** Tests that simulated timers behave as those of a real machine. */
import { expect, test } from 'vitest';
import { createProcessTime, SimClock } from '../../sim/clock.js';
import { SimProcess } from '../../sim/process.js';
import { World } from '../../sim/world.js';

test.for(['after', 'every'] as const)(
  'a timer from %s does not count the time for which the machine is suspended',
  async (method) => {
    const world = new World(1);
    const [clock, process] = [new SimClock(world), new SimProcess(world)];
    const firedAtMs: number[] = [];
    createProcessTime(process, clock)[method](100, () => void firedAtMs.push(clock.nowMs()));
    world.schedule(30, () => {
      process.pause();
      clock.suspend();
    });
    world.schedule(500, () => {
      clock.wake();
      process.resume();
    });
    await world.run(600, () => {});
    expect(firedAtMs).toEqual([100]);
  },
);
