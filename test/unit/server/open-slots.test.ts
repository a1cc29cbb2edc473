/** Property test that compares the list of open requests with a plain array as the model. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { PendingSlotList } from '../../../src/server/clients/reads.js';
import { loneConnection } from './support.js';

it('the open request list keeps added slots in order, even when slots are deleted during iteration', () => {
  const acts = fc.array(
    fc.record({ act: fc.constantFrom('add', 'add', 'delete', 'sweep'), at: fc.nat() }),
  );
  fc.assert(
    fc.property(acts, (steps) => {
      const { connection } = loneConnection();
      const list = new PendingSlotList();
      const slots = Array.from({ length: steps.length }, (_, i) => connection.open(i, 0));
      let twin: typeof slots = [];
      for (const { act, at } of steps) {
        const one = slots[at % slots.length]!;
        if (act === 'add' && !twin.includes(one)) {
          list.add(one);
          twin.push(one);
        } else if (act === 'delete') {
          list.delete(one);
          twin = twin.filter((other) => other !== one);
        } else if (act === 'sweep') {
          for (const slot of list) if (slot.id % 2 === at % 2) list.delete(slot);
          twin = twin.filter((slot) => slot.id % 2 !== at % 2);
        }
        expect([...list]).toEqual(twin);
        expect(list.size).toBe(twin.length);
      }
    }),
  );
});
