/**
 * Tests the per-instance health records, and the list diff that lets an update touch only the
 * changed part of a list.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type InstanceRecord,
  InstanceRecords,
} from '../../../../src/client/health/instance-records.js';
import { diffLists } from '../../../../src/common/catalog/list-diff.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { instance } from '../../../support/builders/instance.js';
import { makeInstances } from './fixtures.js';

const listArbitrary = fc
  .subarray(makeInstances(15), { minLength: 0 })
  .chain((list) => fc.tuple(fc.constant(list), fc.array(fc.nat(14), { maxLength: 3 })))
  .map(([list, changedIndexes]) =>
    list.map((entry, i) => (changedIndexes.includes(i) ? { ...entry, weight: i } : entry)),
  );

describe('instance list diff', () => {
  test('applying the diff of two instance lists to the first yields the second', async () => {
    await fc.assert(
      fc.property(listArbitrary, listArbitrary, (before, after) => {
        const diff = diffLists(before, after);
        const unchanged = before.filter((entry) => !diff.removed.includes(entry));
        expect(after.filter((entry) => !diff.added.includes(entry))).toEqual(unchanged);
        const unchangedCount = before.length - diff.removed.length;
        expect(after.length - diff.added.length).toBe(unchangedCount);
      }),
    );
  });

  test('the diff of two large lists that differ in one instance contains only that instance', () => {
    const largeList = makeInstances(20_000).map((entry, ordinal) => ({ ...entry, ordinal }));
    const withOneRemoved = [...largeList.slice(0, 7_000), ...largeList.slice(7_001)];
    expect(diffLists(largeList, withOneRemoved)).toMatchObject({
      removed: [largeList[7_000]],
      added: [],
    });
    expect(diffLists(withOneRemoved, largeList)).toMatchObject({
      removed: [],
      added: [largeList[7_000]],
    });
    expect(diffLists(largeList, largeList)).toMatchObject({ removed: [], added: [] });
    const last = instance({ id: 'last' });
    expect(diffLists(largeList, [...largeList, last])).toMatchObject({
      removed: [],
      added: [last],
    });
    expect(diffLists([], largeList).added.length).toBe(20_000);
  });

  test('removing one of two duplicate entries yields a diff of one entry', () => {
    const [a, b] = makeInstances(2) as [Instance, Instance];
    expect(diffLists([a, a, b], [a, b])).toMatchObject({ removed: [a], added: [] });
  });
});

test('health records are kept only for instances that are listed or have calls in flight', async () => {
  const actionArbitrary = fc.oneof(
    { weight: 3, arbitrary: fc.record({ call: fc.nat(20), staysInFlight: fc.boolean() }) },
    fc.record({ list: listArbitrary }),
  );
  await fc.assert(
    fc.property(fc.array(actionArbitrary, { maxLength: 60 }), (actions) => {
      const records = new InstanceRecords();
      let list: readonly Instance[] = [];
      const inFlightRecords: InstanceRecord[] = [];
      for (const entry of actions) {
        if ('call' in entry) {
          const record = records.getOrCreate(`i${entry.call}`, 0);
          record.inFlight++;
          if (entry.staysInFlight) inFlightRecords.push(record);
          else records.release(record);
          continue;
        }
        records.setInstances(entry.list, diffLists(list, entry.list));
        list = entry.list;
        const listedIds = new Set(list.map(({ id }) => id));
        const maxRecords = listedIds.size + inFlightRecords.length;
        expect([...records.values()].length).toBeLessThanOrEqual(maxRecords);
        for (const record of inFlightRecords) expect(records.get(record.id)).toBe(record);
      }
      for (const record of inFlightRecords) records.release(record);
      records.setInstances(list, diffLists(list, list));
      expect([...records.values()].length).toBeLessThanOrEqual(list.length);
    }),
  );
});
