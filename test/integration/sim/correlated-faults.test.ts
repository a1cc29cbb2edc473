/**
 * Triggers each rule by which a member stands down or refuses work on all members at once
 * (docs/internals/build-rules.md). The cluster must serve again when the cause is gone, also the
 * second time.
 */
import { expect, test } from 'vitest';
import { DamagedCluster } from '../../sim/damage.js';
import { DiskDevice, isDiskError } from '../../sim/faults/disk-device.js';
import type { SimMember } from '../../sim/sim-member.js';

/** Starts a fault on one member, and returns a function that ends it. */
type Fault = (sim: SimMember, cluster: DamagedCluster) => () => void;

const FAULT_MS = 8_000;

const FAULTS: Readonly<Record<string, Fault>> = {
  'a hung disk': (sim) => {
    sim.stallDisk(FAULT_MS);
    return () => expect(sim.member!.status().self.disk).toBe('stalled');
  },
  'a full disk': (sim) => {
    const device = new DiskDevice(sim, () => {});
    sim.isExpectedFailure = isDiskError;
    device.fill();
    return () => {
      device.clearFaults();
      sim.start();
    };
  },
  'a pause': (sim) => {
    sim.pause(FAULT_MS);
    return () => sim.resume();
  },
  'a shutdown': (sim) => {
    sim.leave(500);
    return () => {
      sim.stop('kill');
      sim.start();
    };
  },
  'a lost quorum': (sim, { members, network }) => {
    for (const { id } of members) if (id !== sim.id) network.cut(sim.id, id);
    return () => {
      expect(sim.member!.core.hasQuorum).toBe(false);
      for (const { id } of members) if (id !== sim.id) network.heal(sim.id, id);
    };
  },
};

test.for(Object.entries(FAULTS))(
  'every member accepts writes again after %s of all members',
  async ([, startFault]) => {
    const cluster = await DamagedCluster.bootstrap(1);
    for (let round = 0; round < 2; round++) {
      const ends = cluster.members.map((sim) => startFault(sim, cluster));
      await cluster.write(10);
      await cluster.advance(FAULT_MS - 500);
      for (const end of ends) end();
      await cluster.advance(4_000);
      for (const sim of cluster.members)
        expect(await cluster.change(sim)).toMatchObject({ outcome: { type: 'created' } });
    }
    await cluster.untilEqual();
    expect(cluster.problems).toEqual([]);
  },
);
