/** The instances that the next attempt of a call avoids. */
import { TOTAL_ATTEMPTS_MAX } from '../../common/model/error-classification.js';
import type { Instance } from '../../common/model/instance.js';

/** An instance that refuses every stream leaves half of a call's attempts to the others. */
const REFUSED_STREAMS_MAX = TOTAL_ATTEMPTS_MAX / 2;

export class TriedInstances {
  readonly excluded: Instance[] = [];
  readonly #refusingIds: string[] = [];

  /**
   * Records a failed attempt. An instance that has refused an HTTP/2 stream may be picked again,
   * because it is usually healthy, and may be the only one, the primary or the owner of a key.
   */
  add(instance: Instance, isStreamRefused = false): void {
    if (isStreamRefused) {
      this.#refusingIds.push(instance.id);
      if (this.#refusingIds.filter((id) => id === instance.id).length < REFUSED_STREAMS_MAX) return;
    }
    this.excluded.push(instance);
  }
}
