/** Records, from the committed log, every state that a service with suspects goes through. */

import { getSide } from '../../../../src/common/catalog/traffic-split.js';
import { getSuspectTimeoutMs } from '../../../../src/common/codec/balancing-fields.js';
import { isInstancePath } from '../../../../src/common/codec/instance.js';
import { decodeServiceNode } from '../../../../src/common/codec/service-node.js';
import type { CommandBody, EntryContext } from '../../../../src/common/model/command.js';
import type { TreeEvent } from '../../../../src/common/model/event.js';
import { type Instance, isHealthy } from '../../../../src/common/model/instance.js';
import { parentPath } from '../../../../src/common/model/path.js';
import type { Tree } from '../../../../src/server/state/state-machine.js';

/** A committed log entry, together with the events that applying it produced. */
export interface Commit extends EntryContext {
  /** The entry's command, or undefined for an entry that has none. */
  readonly body: CommandBody | undefined;
  readonly events: readonly TreeEvent[];
  /** The simulated time at which the leader appended the entry to its log. */
  readonly appendedAtMs: number;
  /** The simulated time at which the entry was committed. */
  readonly atMs: number;
}

interface InstanceRef {
  readonly path: string;
  /**
   * The side of the traffic split that the instance is on, or undefined if the service has no
   * split.
   */
  readonly side: string | undefined;
}

export interface ObservedSuspect extends InstanceRef {
  /** The log entry that recorded the instance's timeout. */
  readonly timeoutCommit: Commit;
  readonly source: 'session' | 'probe';
  readonly timeoutMs: number;
  readonly data: Uint8Array;
  /** Whether the suspect's state is UP, meaning that it is neither drained nor failed. */
  readonly isUp: boolean;
  readonly isListed: boolean;
}

export interface Snapshot {
  /** The entry that led to this state. */
  readonly commit: Commit;
  readonly healthy: readonly InstanceRef[];
  readonly suspects: readonly ObservedSuspect[];
  readonly minimumHealthy: number;
  readonly suspectTimeoutMs: number;
}

export class SuspectHistory {
  /**
   * The recorded states of each service, by service path. Recording starts with the service's first
   * suspect.
   */
  readonly services = new Map<string, Snapshot[]>();
  readonly #tree: Tree;
  readonly #timeoutCommits = new Map<number, Commit>();

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /**
   * Records the effect of an entry that the tree has just applied. Returns the service states that
   * were added.
   */
  record(commit: Commit): readonly Snapshot[] {
    const { members } = this.#tree;
    for (const path of members.servicesWithSuspects())
      if (!this.services.has(path)) this.services.set(path, []);
    const added: Snapshot[] = [];
    for (const [path, snapshots] of this.services) {
      if (snapshots.length > 0 && !this.#mayChange(commit, path, snapshots.at(-1)!)) continue;
      snapshots.push(this.#snapshot(path, commit));
      added.push(snapshots.at(-1)!);
    }
    return added;
  }

  #mayChange({ body, events }: Commit, service: string, last: Snapshot): boolean {
    if (body?.kind === 'setOverride' || body?.kind === 'expireOverride') return true;
    if (this.#tree.members.suspects(service).length !== last.suspects.length) return true;
    return events.some(
      ({ path }) => path === service || (isInstancePath(path) && parentPath(path) === service),
    );
  }

  #snapshot(service: string, commit: Commit): Snapshot {
    const node = this.#tree.get(service);
    const settings = decodeServiceNode(node?.data);
    const { split } = settings.release;
    const toInstanceRef = (
      instance: Pick<Instance, 'tags'> & { readonly path: string },
    ): InstanceRef => ({
      path: instance.path,
      side: split && getSide(instance, split),
    });
    const remembered = this.#tree.members.suspects(service);
    const suspects = remembered.map((suspect) => {
      const { revision, source, timeoutMs, data } = suspect.row;
      if (revision === commit.revision) this.#timeoutCommits.set(revision, commit);
      const timeoutCommit = this.#timeoutCommits.get(revision)!;
      const { isListed, state } = suspect;
      return {
        ...toInstanceRef(suspect),
        timeoutCommit,
        source,
        timeoutMs,
        data,
        isListed,
        isUp: state === 'UP',
      };
    });
    return {
      commit,
      healthy: [...this.#tree.members.instances(service)].filter(isHealthy).map(toInstanceRef),
      suspects,
      minimumHealthy: settings.minimumHealthy,
      suspectTimeoutMs: getSuspectTimeoutMs(settings.fields),
    };
  }
}
