/**
 * Records recent frames between members, so that the replay nemesis can deliver them again later.
 */
import type { MemberId } from '../../src/common/model/id-types.js';
import type { World } from './world.js';

export interface Frame {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly bytes: Uint8Array;
}

const FRAMES_RETAINED = 4_000;

export class Traffic {
  readonly #world: World;
  /** Ring buffer of frames. Once it is full, the oldest is at `#next`. */
  readonly #frames: Frame[] = [];
  #next = 0;

  constructor(world: World) {
    this.#world = world;
  }

  arrived(from: MemberId, to: MemberId, bytes: Uint8Array): void {
    this.#world.noteNumber(this.#world.nowMs() * 1_000);
    this.#world.noteNumber(bytes.length);
    this.#frames[this.#next] = { from, to, bytes };
    this.#next = (this.#next + 1) % FRAMES_RETAINED;
  }

  /**
   * Returns up to `count` consecutive frames in arrival order, starting `percent` of the way from
   * the oldest to the newest.
   */
  slice(percent: number, count: number): readonly Frame[] {
    const { length } = this.#frames;
    const oldest = length < FRAMES_RETAINED ? 0 : this.#next;
    const first = Math.floor((percent * length) / 100);
    const offsets = Array.from({ length: Math.min(count, length - first) }, (_, i) => first + i);
    return offsets.map((offset) => this.#frames[(oldest + offset) % length]!);
  }
}
