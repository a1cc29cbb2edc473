/**
 * Tests that a member logs when a peer becomes unreachable and when it recovers, including a peer
 * that only hung.
 */
import { expect, test } from 'vitest';
import type { MemberId } from '../../../src/model/ids.js';
import { PeerReachabilityLogger } from '../../../src/server/condition-logger.js';

const [R2, R3] = ['2', '3'] as MemberId[] as [MemberId, MemberId];

function watched() {
  const lines: string[] = [];
  const note = ({ event, peer }: { event?: string; peer?: string }) =>
    lines.push(`${event} ${peer}`);
  const logger = { debug: note, info: note, warn: note, error: note };
  let nowMs = 0;
  const notice = new PeerReachabilityLogger(logger as never, () => nowMs);
  const answering = new Set<MemberId>();
  let others = [R2, R3];
  const peers = {
    get others() {
      return others;
    },
    isReachable: (id: MemberId) => answering.has(id),
    nameOf: (id: MemberId) => `r${id}`,
  };
  const after = (ms: number): string[] => {
    nowMs += ms;
    notice.tick({ peers });
    return lines.splice(0);
  };
  after(50);
  return { answering, after, leave: (id: MemberId) => (others = others.filter((o) => o !== id)) };
}

test('logs once when a peer becomes unreachable and once when it is reachable again', () => {
  const { answering, after } = watched();
  answering.add(R2);
  expect(after(50)).toEqual([]);
  answering.delete(R2);
  expect(after(50)).toEqual(['peer.down r2']);
  expect(after(50)).toEqual([]);
  answering.add(R2);
  expect(after(50)).toEqual(['peer.up r2']);
});

test('a member that was itself paused does not log its peers as down', () => {
  const { answering, after } = watched();
  answering.add(R2);
  after(50);
  answering.delete(R2);
  expect(after(5_000)).toEqual([]);
  answering.add(R2);
  expect(after(50)).toEqual([]);
});

test('a peer that was removed from the cluster is not logged as down', () => {
  const { answering, after, leave } = watched();
  answering.add(R3);
  after(50);
  answering.delete(R3);
  leave(R3);
  expect(after(50)).toEqual([]);
});
