/**
 * Tests the per-instance health records, and the list diff that lets an update touch only the
 * changed part of a list.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type InstanceRecord, InstanceRecords } from '../../../../src/client/health/health.js';
import { diffInstanceLists } from '../../../../src/client/health/instance-diff.js';
import type { Instance } from '../../../../src/model/instance.js';
import { instance } from '../../../support/instance.js';
import { instances } from './fixtures.js';

const anyList = fc
  .subarray(instances(15), { minLength: 0 })
  .chain((list) => fc.tuple(fc.constant(list), fc.array(fc.nat(14), { maxLength: 3 })))
  .map(([list, changed]) =>
    list.map((each, i) => (changed.includes(i) ? { ...each, weight: i } : each)),
  );

describe('instance list diff', () => {
  test('applying the diff of two instance lists to the first yields the second', () => {
    fc.assert(
      fc.property(anyList, anyList, (before, after) => {
        const found = diffInstanceLists(before, after);
        const same = before.filter((each) => !found.before.includes(each));
        expect(after.filter((each) => !found.after.includes(each))).toEqual(same);
        const made = before.toSpliced(found.start, found.before.length, ...found.after);
        expect(made).toEqual(after);
        const kept = before.length - found.before.length;
        expect(after.length - found.after.length).toBe(kept);
      }),
    );
  });

  test('the diff of two large lists that differ in one instance contains only that instance', () => {
    const many = instances(20_000);
    const without = [...many.slice(0, 7_000), ...many.slice(7_001)];
    expect(diffInstanceLists(many, without)).toMatchObject({ before: [many[7_000]], after: [] });
    expect(diffInstanceLists(without, many)).toMatchObject({ before: [], after: [many[7_000]] });
    expect(diffInstanceLists(many, many)).toMatchObject({ before: [], after: [] });
    const last = instance({ id: 'last' });
    expect(diffInstanceLists(many, [...many, last])).toMatchObject({ before: [], after: [last] });
    expect(diffInstanceLists([], many).after.length).toBe(20_000);
  });

  test('removing one of two duplicate entries yields a diff of one entry', () => {
    const [a, b] = instances(2) as [Instance, Instance];
    expect(diffInstanceLists([a, a, b], [a, b])).toMatchObject({ before: [a], after: [] });
  });
});

test('health records are kept only for instances that are listed or have calls in flight', () => {
  const act = fc.oneof(
    { weight: 3, arbitrary: fc.record({ call: fc.nat(20), lasts: fc.boolean() }) },
    fc.record({ list: anyList }),
  );
  fc.assert(
    fc.property(fc.array(act, { maxLength: 60 }), (acts) => {
      const records = new InstanceRecords();
      let list: readonly Instance[] = [];
      const underWay: InstanceRecord[] = [];
      for (const each of acts) {
        if ('call' in each) {
          const record = records.getOrCreate(`i${each.call}`, 0);
          record.inFlight++;
          if (each.lasts) underWay.push(record);
          else records.release(record);
          continue;
        }
        records.setInstances(each.list, diffInstanceLists(list, each.list));
        list = each.list;
        const listed = new Set(list.map(({ id }) => id));
        const most = listed.size + underWay.length;
        expect([...records.values()].length).toBeLessThanOrEqual(most);
        for (const record of underWay) expect(records.get(record.id)).toBe(record);
      }
      for (const record of underWay) records.release(record);
      records.setInstances(list, diffInstanceLists(list, list));
      expect([...records.values()].length).toBeLessThanOrEqual(list.length);
    }),
  );
});
