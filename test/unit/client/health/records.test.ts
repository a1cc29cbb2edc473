/**
 * Tests the per-instance health records, and the list diff that lets an update touch only the
 * changed part of a list.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type InstanceRecord,
  InstanceRecords,
} from '../../../../src/client/health/health-tracker.js';
import { diffInstanceLists } from '../../../../src/client/health/instance-diff.js';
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
  test('applying the diff of two instance lists to the first yields the second', () => {
    fc.assert(
      fc.property(listArbitrary, listArbitrary, (before, after) => {
        const diff = diffInstanceLists(before, after);
        const unchanged = before.filter((entry) => !diff.before.includes(entry));
        expect(after.filter((entry) => !diff.after.includes(entry))).toEqual(unchanged);
        const patched = before.toSpliced(diff.start, diff.before.length, ...diff.after);
        expect(patched).toEqual(after);
        const unchangedCount = before.length - diff.before.length;
        expect(after.length - diff.after.length).toBe(unchangedCount);
      }),
    );
  });

  test('the diff of two large lists that differ in one instance contains only that instance', () => {
    const largeList = makeInstances(20_000);
    const withOneRemoved = [...largeList.slice(0, 7_000), ...largeList.slice(7_001)];
    expect(diffInstanceLists(largeList, withOneRemoved)).toMatchObject({
      before: [largeList[7_000]],
      after: [],
    });
    expect(diffInstanceLists(withOneRemoved, largeList)).toMatchObject({
      before: [],
      after: [largeList[7_000]],
    });
    expect(diffInstanceLists(largeList, largeList)).toMatchObject({ before: [], after: [] });
    const last = instance({ id: 'last' });
    expect(diffInstanceLists(largeList, [...largeList, last])).toMatchObject({
      before: [],
      after: [last],
    });
    expect(diffInstanceLists([], largeList).after.length).toBe(20_000);
  });

  test('removing one of two duplicate entries yields a diff of one entry', () => {
    const [a, b] = makeInstances(2) as [Instance, Instance];
    expect(diffInstanceLists([a, a, b], [a, b])).toMatchObject({ before: [a], after: [] });
  });
});

test('health records are kept only for instances that are listed or have calls in flight', () => {
  const actionArbitrary = fc.oneof(
    { weight: 3, arbitrary: fc.record({ call: fc.nat(20), staysInFlight: fc.boolean() }) },
    fc.record({ list: listArbitrary }),
  );
  fc.assert(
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
        records.setInstances(entry.list, diffInstanceLists(list, entry.list));
        list = entry.list;
        const listedIds = new Set(list.map(({ id }) => id));
        const maxRecords = listedIds.size + inFlightRecords.length;
        expect([...records.values()].length).toBeLessThanOrEqual(maxRecords);
        for (const record of inFlightRecords) expect(records.get(record.id)).toBe(record);
      }
      for (const record of inFlightRecords) records.release(record);
      records.setInstances(list, diffInstanceLists(list, list));
      expect([...records.values()].length).toBeLessThanOrEqual(list.length);
    }),
  );
});
