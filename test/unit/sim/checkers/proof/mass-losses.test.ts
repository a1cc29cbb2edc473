/**
 * Goal: the check of M1 and M2 tells of what a loss of too many has taken or left behind, and of nothing that members cannot know
 * yet. Method: a few events, and the same ones with a leader's wall clock set ahead between them or judged a moment earlier.
 */
import { expect, it } from 'vitest';
import { statFrom } from '../../../../../src/rpc/convert.js';
import type { KeeperView } from '../../../../../src/tree/view.js';
import type { Cause, EventBatch, EventType } from '../../../../../src/types/event.js';
import { asRevision, asSessionId } from '../../../../../src/types/ids.js';
import type { Truth } from '../../../../sim/checkers/history.js';
import { MassLosses } from '../../../../sim/checkers/inside/mass-losses.js';
import { Setting } from '../../../../sim/checkers/proof/setting.js';
import { instanceNode } from '../../../../support/instance.js';

const HOUR_MS = 3_600_000;
const KEEPER = 9;
const IDS = ['a', 'b', 'c'];

function batch(number: number, type: EventType, id: string, cause: Cause): EventBatch {
  const revision = asRevision(number);
  const node = instanceNode({ id });
  const stat = { ...statFrom(undefined), owner: asSessionId(cause === 'loss' ? KEEPER : 0) };
  const event = { type, cause, revision, ordinal: 0, aclId: 0, ...node, stat };
  return { revision, events: [event] };
}

/** Changes a second apart, by these times of their leaders. */
function found(batches: readonly EventBatch[], times: readonly number[], nowMs: number): string {
  const entries = batches.map(({ revision }, i) => ({
    ...{ revision, appliedMs: 1_000 * i, time: times[i] ?? 0 },
  }));
  const { revision } = batches.at(-1)!;
  const truth = { batches, entries, to: revision } as unknown as Truth;
  const setting = new Setting();
  const judged = { nowMs, ledFromMs: 0, knownFrom: 0, leaderMs: 0 };
  const keeper = { session: KEEPER, paths: [] } as unknown as KeeperView;
  new MassLosses(setting.problem).final(truth, { keepers: () => [keeper], revision }, judged);
  return setting.found;
}

const registered = IDS.map((id, i) => batch(1 + i, 'created', id, 'client'));
const gone = IDS.map((id, i) => batch(4 + i, 'deleted', id, 'expiry'));

it('tells of three that are gone after all fell silent at once (M1)', () => {
  const text = found([...registered, ...gone], [0, 0, 0, 1, 2, 3], 20_000);
  expect(text).toMatch(/M1: 3 of 3 .* not kept: \/services\/web\/a/);
});

it('takes the minute for one of the time that leaders put on changes', () => {
  expect(found([...registered, ...gone], [0, 0, 0, 1, 2, HOUR_MS], 20_000)).not.toMatch(/M1/);
});

it('tells of a keeper without suspects once the leader has had time to see it (M2)', () => {
  const lost = batch(4, 'changed', 'a', 'loss');
  const claimed = batch(5, 'changed', 'a', 'takeover');
  expect(found([...registered, lost, claimed], [], 4_010)).toBe('');
  expect(found([...registered, lost, claimed], [], 7_000)).toMatch(/M2: keeper 9 has nobody/);
});

it('tells of it also while other servers are still being lost (M2)', () => {
  const emptied = [batch(4, 'changed', 'a', 'loss'), batch(5, 'changed', 'a', 'takeover')];
  const later = [batch(6, 'changed', 'b', 'client'), batch(7, 'deleted', 'c', 'expiry')];
  expect(found([...registered, ...emptied, ...later], [], 7_000)).toMatch(/M2: keeper 9/);
});
