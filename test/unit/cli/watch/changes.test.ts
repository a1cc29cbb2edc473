/**
 * Checks that watch hooks see every change together with the resulting instance list, and an empty
 * list only when the service really is empty. Uses a fake client with scripted events, and scripted
 * reads that succeed, fail or return newer data.
 */
import { beforeEach, expect, it } from 'vitest';
import {
  type Change,
  type InstanceSource,
  watchInstanceChanges,
} from '../../../../src/cli/watch/hooks.js';
import type { Instance, InstanceEvent, InstanceList } from '../../../../src/client/index.js';
import { RollcallError } from '../../../../src/model/errors.js';
import { asRevision } from '../../../../src/model/id-types.js';
import { errorWith } from '../../../support/errors.js';
import { instance } from '../../../support/instance.js';
import {
  advanceUntilSettled,
  useVirtualTimers,
  virtualTime,
} from '../../../support/virtual-timers.js';

beforeEach(useVirtualTimers);

const EVENT_TIME = 1_700_000_000_000;
const revision = asRevision;

function makeInstance(id: string, created: number): Instance {
  return instance({ id, createRevision: revision(created), revision: revision(created) });
}

function snapshot(
  eventRevision: number,
  instances: readonly Instance[],
  resync = false,
): InstanceEvent {
  return {
    type: 'snapshot',
    time: EVENT_TIME,
    revision: revision(eventRevision),
    instances,
    resync,
  };
}

function join(eventRevision: number, id: string, resync = false): InstanceEvent {
  return {
    type: 'join',
    time: EVENT_TIME,
    revision: revision(eventRevision),
    instance: makeInstance(id, eventRevision),
    resync,
  };
}

function leave(eventRevision: number, instance: Instance, resync = false): InstanceEvent {
  return {
    type: 'leave',
    time: EVENT_TIME,
    revision: revision(eventRevision),
    instance,
    reason: 'closed',
    resync,
  };
}

type ReadResult = InstanceList | RollcallError;

async function collectChanges(
  events: readonly InstanceEvent[],
  reads: ReadResult[] = [],
): Promise<string[]> {
  const client: InstanceSource = {
    async *watchInstances() {
      yield* events;
    },
    async instances() {
      const read = reads.shift();
      if (read === undefined) throw new Error('unexpected read of the instance list');
      if (read instanceof RollcallError) throw read;
      return read;
    },
  };
  const changes: string[] = [];
  const watch = async () => {
    for await (const change of watchInstanceChanges(client, 'web', new AbortController().signal)) {
      changes.push(formatChange(change));
    }
  };
  await advanceUntilSettled(watch());
  return changes;
}

function formatChange({ event, instances }: Change): string {
  const ids = instances.map(({ id }) => id).join(',');
  return `${event.type} ${event.revision} [${ids}]`;
}

it('emits the initial list, then each change with the resulting list in registration order', async () => {
  const a = makeInstance('a', 3);
  const events = [snapshot(5, [makeInstance('b', 1), a]), join(6, 'c'), leave(7, a)];
  expect(await collectChanges(events)).toEqual([
    'snapshot 5 [b,a]',
    'join 6 [b,a,c]',
    'leave 7 [b,c]',
  ]);
});

it('watch hooks are not triggered when the watch merely becomes stale or up to date again', async () => {
  const stale: InstanceEvent = {
    type: 'stale',
    time: EVENT_TIME,
    revision: revision(5),
    ageMs: 2_000,
  };
  const live: InstanceEvent = { type: 'live', time: EVENT_TIME, revision: revision(6) };
  expect(await collectChanges([snapshot(5, [makeInstance('a', 1)]), stale, live])).toEqual([
    'snapshot 5 [a]',
  ]);
});

it('after missed events, watch hooks get only the new instance list and not the individual differences', async () => {
  const a = makeInstance('a', 1);
  const events = [snapshot(5, [a]), leave(9, a, true), join(8, 'b', true), snapshot(9, [], true)];
  const read = { instances: [makeInstance('b', 8)], revision: 9 };
  expect(await collectChanges(events, [read])).toEqual(['snapshot 5 [a]', 'snapshot 9 [b]']);
});

it('watch hooks get an empty instance list at once when the last instance deregisters, without an extra read', async () => {
  const a = makeInstance('a', 1);
  expect(await collectChanges([snapshot(5, [a]), leave(6, a)])).toEqual([
    'snapshot 5 [a]',
    'leave 6 []',
  ]);
});

it('watch hooks get an initially empty instance list only after a linearizable read has confirmed it', async () => {
  const noQuorumError = new RollcallError('NO_QUORUM', 'nobody leads');
  const reads = [noQuorumError, { instances: [], revision: 7 }];
  expect(await collectChanges([snapshot(5, [])], reads)).toEqual(['snapshot 7 []']);
});

it('when a lagging member reports no instances, watch hooks get the list from a linearizable read, and no change twice', async () => {
  const a = makeInstance('a', 4);
  const events = [snapshot(3, []), join(4, 'a'), join(6, 'b')];
  const reads = [{ instances: [a], revision: 5 }];
  expect(await collectChanges(events, reads)).toEqual(['snapshot 5 [a]', 'join 6 [a,b]']);
});

it('the read that confirms an empty instance list is repeated if its revision is older than that of the watch', async () => {
  const a = makeInstance('a', 4);
  const reads = [
    { instances: [], revision: 3 },
    { instances: [a], revision: 6 },
  ];
  expect(await collectChanges([snapshot(5, [])], reads)).toEqual(['snapshot 6 [a]']);
});

it('a watch hook fails with DENIED when the client may not make the read that confirms an empty instance list', async () => {
  const denied = new RollcallError('DENIED', 'not for you');
  await expect(collectChanges([snapshot(5, [])], [denied])).rejects.toThrow(errorWith('DENIED'));
});

it('watch hooks get the instance list of a restored or replaced cluster even if its revision is lower', async () => {
  const oldClusterSnapshot = {
    ...snapshot(90, [makeInstance('a', 3)]),
    clusterEpoch: 'c1.1',
  } as InstanceEvent;
  const newClusterSnapshot = {
    ...snapshot(4, [makeInstance('b', 3)], true),
    clusterEpoch: 'c2.1',
  } as InstanceEvent;
  const changes = ['snapshot 90 [a]', 'snapshot 4 [b]', 'join 5 [b,c]'];
  expect(await collectChanges([oldClusterSnapshot, newClusterSnapshot, join(5, 'c')])).toEqual(
    changes,
  );
});

it('after the cluster is restored or replaced, watch hooks wait for servers to register again before trusting an empty list', async () => {
  const oldClusterSnapshot = {
    ...snapshot(90, [makeInstance('a', 3)]),
    clusterEpoch: 'c1.1',
  } as InstanceEvent;
  const newClusterSnapshot = { ...snapshot(1, [], true), clusterEpoch: 'c2.1' } as InstanceEvent;
  const startedAt = virtualTime.nowMs();
  const reads = [{ instances: [makeInstance('a', 3)], revision: 3, clusterEpoch: 'c2.1' }];
  expect(
    await collectChanges([oldClusterSnapshot, newClusterSnapshot, join(3, 'a')], reads),
  ).toEqual(['snapshot 90 [a]', 'snapshot 3 [a]']);
  expect(virtualTime.nowMs() - startedAt).toBeGreaterThan(2_900);
});

it('drops the previous instance list when a brand-new cluster at revision 0 replaces the old one', async () => {
  const oldClusterSnapshot = {
    ...snapshot(90, [makeInstance('a', 3)]),
    clusterEpoch: 'c1.1',
  } as InstanceEvent;
  const emptyClusterSnapshot = { ...snapshot(0, [], true), clusterEpoch: 'c2.1' } as InstanceEvent;
  const reads = [{ instances: [], revision: 0, clusterEpoch: 'c2.1' }];
  const changes = await collectChanges(
    [oldClusterSnapshot, emptyClusterSnapshot, join(4, 'b')],
    reads,
  );
  expect(changes).toEqual(['snapshot 90 [a]', 'snapshot 0 []', 'join 4 [b]']);
});
