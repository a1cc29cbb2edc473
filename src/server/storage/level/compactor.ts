/**
 * Bounds the disk use of a LevelDB by compacting all of it whenever it has grown by half.
 *
 * LevelDB's own compaction is not enough for tables that are queues, such as the value history. It
 * picks the files of a level in key order, so it can follow the newest keys indefinitely, and never
 * compact the tombstones of the oldest keys into the levels that hold their values.
 */

/** The methods that `level` has in Node.js, but omits from its types because browsers lack them. */
export interface Compactable {
  approximateSize(start: Uint8Array, end: Uint8Array): Promise<number>;
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>;
}

/** The range of all keys. Each begins with a table number, which is below 255. */
const ALL_KEYS = [new Uint8Array(0), Uint8Array.of(0xff)] as const;
/** The threshold is proportional to the live size, which bounds write amplification. */
const GROWTH_FACTOR = 1.5;
/** The size at which LevelDB compacts level 0 by itself: four memtables of 4 MiB. */
const LEVEL_0_BYTES = 16 * 1024 * 1024;

export class Compactor {
  /** The size of the rows when they were last loaded or compacted. */
  liveBytes = 0;
  #isRunning = false;

  /**
   * Compacts the database if that is due. Writes may continue meanwhile, and closing it waits.
   * Never rejects: LevelDB reports a failed compaction at the next write.
   */
  async maybeCompact(database: Compactable): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      const bytes = await database.approximateSize(...ALL_KEYS);
      if (bytes <= this.liveBytes * GROWTH_FACTOR + LEVEL_0_BYTES) return;
      await database.compactRange(...ALL_KEYS);
      this.liveBytes = await database.approximateSize(...ALL_KEYS);
    } catch {
      // The database was closed between two of these calls.
    } finally {
      this.#isRunning = false;
    }
  }
}
