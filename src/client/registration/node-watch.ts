/** Watches a registration's own node in the catalog, to detect changes made by other clients. */
import { decodeInstance, instancePath } from '../../codec/instance.js';
import { DECISIONS } from '../../codec/leave-reason.js';
import { RollcallError } from '../../model/errors.js';
import type { Instance } from '../../model/instance.js';
import { TreeWatch, type WatchHost } from '../core/watch.js';
import type { Registered } from '../discovery/catalog.js';
import type { TreeChange, WatchEvent } from '../types.js';

export interface OwnNodeEvents {
  changed(registered: Registered): void;
  /** Called if the node is missing, or may be, although no deliberate removal was observed. */
  missing(): void;
  /** Called when another registration has taken over the ID. */
  replaced(reason: RollcallError, by: Instance | undefined): void;
  /** Called when an operator or another client has deregistered the instance. This is final. */
  deregistered(reason: RollcallError): void;
}

/**
 * A register result with the epoch of the cluster that accepted it, which is empty if the cluster
 * did not report one.
 */
type RegisteredIn = Registered & { readonly history: string };

export class OwnNode {
  readonly #host: WatchHost;
  readonly #events: OwnNodeEvents;
  readonly #path: string;
  /** The latest known revision of the node. */
  #revision: number;
  readonly #registered: RegisteredIn;
  #watch: TreeWatch | undefined;

  constructor(host: WatchHost, registered: RegisteredIn, events: OwnNodeEvents) {
    const { service, id } = registered.instance;
    this.#host = host;
    this.#events = events;
    this.#path = instancePath(service, id);
    this.#revision = registered.revision;
    this.#registered = registered;
    // Start from a snapshot. It is cheaper for a member than replaying the event history, which is
    // long during a registration storm.
    this.#begin('snapshot');
  }

  close(): void {
    const watch = this.#watch;
    this.#watch = undefined;
    void watch?.close();
  }

  #begin(from: 'snapshot' | number): void {
    this.close();
    const watch = new TreeWatch(this.#host, this.#path, { scope: 'node', from });
    this.#watch = watch;
    const event = (event: WatchEvent): void => {
      if (watch === this.#watch) this.#onEvent(event);
    };
    const ended = (error: RollcallError | undefined): void => {
      // An established watch has failed and will deliver no more events. Re-registering reveals
      // whether the node still exists.
      if (watch === this.#watch && error !== undefined && watch.wasTold) this.#events.missing();
    };
    watch.deliverTo({ event, ended });
  }

  #onEvent(event: WatchEvent): void {
    if (event.type === 'change') for (const change of event.changes) this.#onChange(change);
    if (event.type !== 'snapshot') return;
    // Revisions from another cluster epoch are not comparable. Re-register to find out who holds
    // the ID there.
    const { history } = this.#registered;
    if (history !== '' && event.clusterEpoch !== history) return this.#events.missing();
    const [node] = event.nodes;
    // The node is either already deleted or not yet visible on this member. Replay the events since
    // the registration to find out which.
    const isDoubtful = node === undefined || event.revision < this.#revision;
    if (isDoubtful && !event.resync) this.#begin(this.#revision);
    else if (node === undefined) this.#events.missing();
    else this.#onChange({ type: 'changed', path: node.path, node, cause: 'client' });
  }

  #onChange({ type, node, cause }: TreeChange): void {
    if (this.#watch === undefined) return;
    const { instance } = this.#registered;
    if (node.stat.incarnation !== instance.incarnation) {
      const by = decodeInstance(node);
      const reason = new RollcallError('REPLACED', describeTaker(by, instance));
      this.#events.replaced(reason, by);
    } else if (type === 'deleted') this.#onDeleted(cause);
    else this.#onWritten(decodeInstance(node));
  }

  #onWritten(instance: Instance | undefined): void {
    if (instance === undefined || instance.revision < this.#revision) return;
    this.#revision = instance.revision;
    this.#events.changed({ instance, revision: instance.revision });
  }

  /**
   * Handles the deletion of the node. Session loss is reported through the session; other causes
   * are deliberate removals.
   */
  #onDeleted(cause: string): void {
    // The permission may be granted again, so keep retrying the registration.
    if (cause === 'denied') return this.#events.missing();
    const decision = DECISIONS[cause];
    if (decision === undefined) return;
    this.#events.deregistered(new RollcallError('DEREGISTERED', decision));
  }
}

/**
 * Describes the registration that took over the ID. One with the same address and port is treated
 * as a restart of this server, so the message warns about two live servers, which nothing else
 * would detect.
 */
function describeTaker(by: Instance | undefined, { address, port }: Instance): string {
  const text = 'another registration took over the instance ID';
  if (by === undefined) return text;
  if (by.address !== address || by.port !== port) return `${text}: ${by.url}`;
  return `${text}: it has the same address and port (${by.url}), as if this server had restarted; ` + 'if both are running, give each its own advertised address';
}
