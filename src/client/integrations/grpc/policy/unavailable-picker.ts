/**
 * The grpc-js picker of a channel that has no connected instance. It fails each call and reports it,
 * unless the view's list is overdue and a current one may arrive in a moment.
 */
import type { experimental } from '@grpc/grpc-js';
import { systemTime } from '../../../../common/lib/time/system-clock.js';
import type { Discovery } from '../../../index.js';
import type { GrpcJs } from '../shared-discovery.js';

export interface UnavailablePickerDeps {
  readonly grpc: GrpcJs;
  /** Undefined if the view could not be opened. */
  readonly view: Discovery | undefined;
  /** Makes the channel pick again for its queued calls. */
  onWaitEnded(): void;
}

export class UnavailablePicker implements experimental.Picker {
  readonly #deps: UnavailablePickerDeps;
  readonly #failingPicker: experimental.Picker;
  /** The calls that were reported, by the object that grpc-js passes to each of their attempts. */
  readonly #reportedCalls = new WeakSet<object>();
  #wait: Promise<void> | undefined;

  constructor(deps: UnavailablePickerDeps, details: string) {
    this.#deps = deps;
    this.#failingPicker = new deps.grpc.experimental.UnavailablePicker({ details });
  }

  pick(args: experimental.PickArgs): experimental.PickResult {
    const { grpc, view, onWaitEnded } = this.#deps;
    const result = this.#failingPicker.pick(args);
    if (view === undefined || args.metadata.getOptions().waitForReady) return result;
    const wait = view.waitForList();
    if (wait !== undefined) {
      // The resolver must pass on the new list first.
      if (wait !== this.#wait) void wait.then(() => systemTime.defer(onWaitEnded));
      this.#wait = wait;
      return { ...result, pickResultType: grpc.experimental.PickResultType.QUEUE, status: null };
    }
    if (!this.#reportedCalls.has(args.extraPickInfo)) view.reportNoInstance();
    this.#reportedCalls.add(args.extraPickInfo);
    return result;
  }
}
