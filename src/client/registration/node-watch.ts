/** Watches a registration's own node in the catalog, to detect changes made by other clients. */

import { decodeInstance, instancePath } from '../../common/codec/instance.js';
import { DELIBERATE_REMOVAL_MESSAGES } from '../../common/codec/leave-reason.js';
import { RollcallError } from '../../common/model/errors.js';
import type { Instance } from '../../common/model/instance.js';
import type { WatchListener } from '../api/internal.js';
import type { OperationPlan } from '../core/operation.js';
import { TreeWatch, type WatchConnection } from '../core/watch.js';
import type { WatchSet } from '../core/watch-set.js';
import type { RegisterResult } from '../discovery/catalog-operations.js';
import type { TreeChange, WatchEvent } from '../types.js';

export interface InstanceNodeListener {
  onChanged(registerResult: RegisterResult): void;
  /** Called if the node is missing, or may be, although no deliberate removal was observed. */
  onMissing(): void;
  /** Called when another registration has taken over the ID. */
  onReplaced(reason: RollcallError, replacingInstance: Instance | undefined): void;
  /** Called when an operator or another client has deregistered the instance. This is final. */
  onDeregistered(reason: RollcallError): void;
}

/**
 * A register result with the epoch of the cluster that accepted it, which is empty if the cluster
 * did not report one.
 */
type RegisterResultWithEpoch = RegisterResult & { readonly clusterEpoch: string };

type NodeEvent = WatchEvent & { readonly type: 'snapshot' | 'change' };

export interface WatchedRegisterResult extends RegisterResult {
  /** The node's watch, if the member has started it. The receiver must use or close it. */
  readonly watch?: TreeWatch;
}

/** Makes a register request also start the watch of the node, which saves a request. */
export function withNodeWatch(
  plan: OperationPlan<RegisterResult>,
  watches: WatchSet,
): OperationPlan<WatchedRegisterResult> {
  return {
    ...plan,
    message: { ...plan.message, watchInstance: true },
    // The watch is created here, because its events may follow in the same frame.
    parseResponse: (response) => {
      const result = plan.parseResponse(response);
      if (!response.watching) return result;
      const path = instancePath(result.instance.service, result.instance.id);
      const watch = new TreeWatch(watches, path, { scope: 'node', from: result.revision });
      watches.adopt(watch, response.id);
      return { ...result, watch };
    },
  };
}

export class InstanceNodeWatch {
  readonly #watches: WatchConnection;
  readonly #listener: InstanceNodeListener;
  readonly #path: string;
  /** The latest known revision of the node. */
  #revision: number;
  readonly #registered: RegisterResultWithEpoch;
  #watch: TreeWatch | undefined;
  /** True if the node was deleted with its session, or is listed as a suspect. */
  #hasTimedOut = false;

  constructor(
    watches: WatchConnection,
    registerResult: RegisterResultWithEpoch,
    listener: InstanceNodeListener,
    startedWatch?: TreeWatch,
  ) {
    const { service, id } = registerResult.instance;
    this.#watches = watches;
    this.#listener = listener;
    this.#path = instancePath(service, id);
    this.#revision = registerResult.revision;
    this.#registered = registerResult;
    if (startedWatch === undefined) {
      // Start from a snapshot. It is cheaper for a member than replaying the event history, which
      // is long during a registration storm.
      this.#startWatch('snapshot');
    } else {
      const { onEvent, onEnd } = this.#useWatch(startedWatch);
      // Unlike `deliverTo`, this also delivers the events that arrived with the response.
      startedWatch.subscribe(onEvent, onEnd);
    }
  }

  close(): void {
    const watch = this.#watch;
    this.#watch = undefined;
    void watch?.close();
  }

  #startWatch(from: 'snapshot' | number): void {
    this.close();
    const watch = new TreeWatch(this.#watches, this.#path, { scope: 'node', from });
    watch.deliverTo(this.#useWatch(watch));
  }

  /** Makes the watch the current one, and returns the listener for its events. */
  #useWatch(watch: TreeWatch): WatchListener {
    this.#watch = watch;
    const onEvent = (onEvent: WatchEvent): void => {
      if (watch === this.#watch) this.#onEvent(onEvent);
    };
    const onEnd = (error: RollcallError | undefined): void => {
      // An established watch has failed and will deliver no more events. Re-registering reveals
      // whether the node still exists.
      if (watch === this.#watch && error !== undefined && watch.isEstablished)
        this.#listener.onMissing();
    };
    return { onEvent, onEnd };
  }

  #onEvent(event: WatchEvent): void {
    if (event.type === 'change') for (const change of event.changes) this.#onChange(change, event);
    if (event.type !== 'snapshot') return;
    // Revisions from another cluster epoch are not comparable. Re-register to find out who holds
    // the ID there.
    const { clusterEpoch } = this.#registered;
    if (clusterEpoch !== '' && event.clusterEpoch !== clusterEpoch)
      return this.#listener.onMissing();
    const [node] = event.nodes;
    // The node is either already deleted or not yet visible on this member. Replay the events since
    // the registration to find out which.
    const isAmbiguous = node === undefined || event.revision < this.#revision;
    if (isAmbiguous && !event.resync) this.#startWatch(this.#revision);
    else if (node === undefined) this.#listener.onMissing();
    else this.#onChange({ type: 'changed', path: node.path, node, cause: 'client' }, event);
  }

  #onChange({ type, node, cause }: TreeChange, event: NodeEvent): void {
    if (this.#watch === undefined) return;
    const { instance } = this.#registered;
    if (node.stat.incarnation !== instance.incarnation) {
      const replacingInstance = decodeInstance(node);
      // After a timeout, neither the listing of a suspect nor another server's
      // registration is a takeover. Registering again reveals whether the ID is in use now.
      const isSuccessor = this.#hasTimedOut && replacingInstance?.url !== instance.url;
      if (replacingInstance?.suspect || isSuccessor) return this.#listener.onMissing();
      const reason = new RollcallError('REPLACED', describeTakeover(replacingInstance, instance));
      this.#listener.onReplaced(reason, replacingInstance);
    } else if (type === 'deleted') this.#onDeleted(cause);
    else this.#onWritten(decodeInstance(node), event);
  }

  /** The event decides the order, because an instance's revision goes back when its override ends. */
  #onWritten(instance: Instance | undefined, { type, revision }: NodeEvent): void {
    if (instance === undefined || revision < this.#revision) return;
    this.#revision = type === 'change' ? revision : Math.max(this.#revision, instance.revision);
    this.#hasTimedOut = instance.suspect === true;
    this.#listener.onChanged({ instance, revision: this.#revision });
  }

  /**
   * Handles the deletion of the node. Session loss is reported through the session; other causes
   * are deliberate removals.
   */
  #onDeleted(cause: string): void {
    // The permission may be granted again, so keep retrying the registration.
    if (cause === 'denied') return this.#listener.onMissing();
    const removalReason = DELIBERATE_REMOVAL_MESSAGES[cause];
    if (removalReason === undefined) this.#hasTimedOut = true;
    else this.#listener.onDeregistered(new RollcallError('DEREGISTERED', removalReason));
  }
}

/**
 * Returns the error text for a takeover of the instance ID. If the new registration has the same
 * address and port, the cluster treats it as a restart of this server, so the text warns that two
 * running servers may be advertising one address.
 */
function describeTakeover(
  replacingInstance: Instance | undefined,
  { address, port }: Instance,
): string {
  const text = 'another registration took over the instance ID';
  if (replacingInstance === undefined) return text;
  if (replacingInstance.address !== address || replacingInstance.port !== port)
    return `${text}: ${replacingInstance.url}`;
  return (
    `${text}: it has the same address and port (${replacingInstance.url}), as if this server had restarted; ` +
    'if both are running, give each its own advertised address'
  );
}
