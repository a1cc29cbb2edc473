/** A registration's node on the roll, watched for what others do to it. */
import { decodeInstance, instancePath } from '../../codec/instance.js';
import { DECISIONS } from '../../codec/leave-reason.js';
import { RollcallError } from '../../model/errors.js';
import type { Instance } from '../../model/instance.js';
import { TreeWatch, type WatchHost } from '../core/watch.js';
import type { Registered } from '../discovery/catalog.js';
import type { TreeChange, WatchEvent } from '../types.js';

export interface OwnNodeEvents {
  changed(registered: Registered): void;
  /** Nobody is known to have removed it, and it is not there. */
  missing(): void;
  /** Another registration has the id. */
  replaced(reason: RollcallError, by: Instance | undefined): void;
  /** Somebody's decision: final. */
  deregistered(reason: RollcallError): void;
}

/** `history`: of the cluster that gave the id; empty when it did not say. */
type RegisteredIn = Registered & { readonly history: string };

export class OwnNode {
  readonly #host: WatchHost;
  readonly #events: OwnNodeEvents;
  readonly #path: string;
  /** As last heard of. */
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
    // A look at the node costs a member less than the history since: in a rush that is long.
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
      // Let in once and refused now, it hears no more of its node: asking for it tells whether it is there.
      if (watch === this.#watch && error !== undefined && watch.wasTold) this.#events.missing();
    };
    watch.deliverTo({ event, ended });
  }

  #onEvent(event: WatchEvent): void {
    if (event.type === 'change') for (const change of event.changes) this.#onChange(change);
    if (event.type !== 'snapshot') return;
    // Numbers of another cluster say nothing of ours: who has the id there is found out by asking for it.
    const { history } = this.#registered;
    if (history !== '' && event.clusterEpoch !== history) return this.#events.missing();
    const [node] = event.nodes;
    // Gone already, or not yet there at this member: what has happened since it was registered tells.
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

  /** The end of the session is told by the session; anything else is someone's decision. */
  #onDeleted(cause: string): void {
    // A right may come back: the registration goes on asking.
    if (cause === 'denied') return this.#events.missing();
    const decision = DECISIONS[cause];
    if (decision === undefined) return;
    this.#events.deregistered(new RollcallError('DEREGISTERED', decision));
  }
}

/** At the same place it is taken for this server, started anew; where both run, nobody else would find that out. */
function describeTaker(by: Instance | undefined, { address, port }: Instance): string {
  const text = 'another registration took the id';
  if (by === undefined) return text;
  if (by.address !== address || by.port !== port) return `${text}: ${by.url}`;
  return `${text}: it says the same address and port (${by.url}), as this server would after a restart; if both run, let each say where callers reach it`;
}
