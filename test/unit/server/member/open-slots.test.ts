/** Property test that compares the list of open requests with a plain array as the model. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { PendingSlotList } from '../../../../src/server/member/clients/read-scheduler.js';
import { createStandaloneConnection } from './support.js';

it('the list of pending requests keeps insertion order, even when requests are deleted during iteration', async () => {
  const stepsArbitrary = fc.array(
    fc.record({ act: fc.constantFrom('add', 'add', 'delete', 'sweep'), at: fc.nat() }),
  );
  await fc.assert(
    fc.property(stepsArbitrary, (steps) => {
      const { connection } = createStandaloneConnection();
      const list = new PendingSlotList();
      const slots = Array.from({ length: steps.length }, (_, i) => connection.open(i, 0));
      let model: typeof slots = [];
      for (const { act, at } of steps) {
        const chosenSlot = slots[at % slots.length]!;
        if (act === 'add' && !model.includes(chosenSlot)) {
          list.add(chosenSlot);
          model.push(chosenSlot);
        } else if (act === 'delete') {
          list.delete(chosenSlot);
          model = model.filter((other) => other !== chosenSlot);
        } else if (act === 'sweep') {
          for (const slot of list) if (slot.id % 2 === at % 2) list.delete(slot);
          model = model.filter((slot) => slot.id % 2 !== at % 2);
        }
        expect([...list]).toEqual(model);
        expect(list.size).toBe(model.length);
      }
    }),
  );
});
