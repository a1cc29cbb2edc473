/** Somebody who has a row, and nothing else. */
import { NO_SLAB, type RowOwner } from '../../../src/state/row-store.js';

export class Holder implements RowOwner {
  slab = NO_SLAB;
  offset = 0;
  large: Uint8Array | undefined = undefined;
  isRemoved = false;

  get bytes(): Uint8Array {
    return this.slab.bytes;
  }
}

/** What stands in front of the data; the store does not look into it. */
export const HEAD = new Uint8Array(40).fill(0xee);
