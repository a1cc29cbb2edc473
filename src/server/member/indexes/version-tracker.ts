/** Follows the applied events for the services that have a version policy. Others cost a lookup. */

import { summarizeRollout } from '../../../common/catalog/rollout.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import {
  decodeInstance,
  isInstancePath,
  isServicePath,
  servicePath,
} from '../../../common/codec/instance.js';
import { readServiceNode } from '../../../common/codec/service-node.js';
import type { Clock } from '../../../common/lib/environment.js';
import { asRevision } from '../../../common/model/id-types.js';
import { extractNamespaceRoot, qualifyName } from '../../../common/model/namespace.js';
import { lastPathSegment, parentPath, validateName } from '../../../common/model/path.js';
import type { ServiceRollout } from '../../../common/model/rollout.js';
import type { ServiceSplit, VersionSummary } from '../../../common/model/split.js';
import type { State } from '../../state/state-machine.js';
import type { AppliedEntry, ServiceIndex } from './service-index.js';
import { ServiceLoader } from './service-loader.js';
import { VersionedService } from './versioned-service.js';

export class VersionTracker implements ServiceIndex {
  readonly #state: State;
  readonly #clock: Clock;
  /** By the path of the service's node. */
  readonly services = new Map<string, VersionedService>();

  constructor(state: State, clock: Clock) {
    this.#state = state;
    this.#clock = clock;
    this.reset();
  }

  reset(): void {
    this.services.clear();
    for (const path of this.#state.tree.pathsWithSettings()) this.#readRelease(path);
  }

  onApplied(entry: AppliedEntry): void {
    for (const event of entry.events) {
      const { path } = event;
      if (isServicePath(path)) this.#readRelease(path);
      else if (this.services.size > 0 && isInstancePath(path)) {
        const service = this.services.get(parentPath(path)!);
        if (event.type === 'deleted')
          service?.removeInstance(path, event.cause, this.#clock.nowMs());
        else service?.setInstance(entry.getInstance(event), event, this.#clock.nowMs());
      }
    }
  }

  /** Summarizes the versions of the service with this namespace-qualified name. */
  summarize(service: string): VersionSummary | undefined {
    return this.services.get(servicePath(service))?.summarize();
  }

  /** Lists the rollouts in progress in the namespace with this root. */
  listRollouts(root: string): ServiceRollout[] {
    return [...this.services].flatMap(([path, { rollout }]) => {
      const summary = extractNamespaceRoot(path) === root && summarizeRollout(rollout);
      return summary ? { service: lastPathSegment(path), ...summary } : [];
    });
  }

  /** Lists the splits in the namespace with this root. */
  listSplits(root: string): ServiceSplit[] {
    return [...this.services].flatMap(([path, service]) => {
      const split = extractNamespaceRoot(path) === root && service.summarize()?.split;
      return split ? { service: lastPathSegment(path), ...split } : [];
    });
  }

  #readRelease(path: string): void {
    // A node can have a longer name than a service, and no command could carry it.
    if (validateName(lastPathSegment(path)) !== undefined) return;
    const { tree } = this.#state;
    const { release } = readServiceNode(tree.get(path));
    const needsLeader =
      release.shortage !== undefined || release.rollout?.pendingUndo !== undefined;
    if (getVersionPolicy(release) === undefined && !needsLeader)
      return void this.services.delete(path);
    const known = this.services.get(path);
    const service =
      known ?? new VersionedService(qualifyName(extractNamespaceRoot(path), lastPathSegment(path)));
    service.setRelease(release, asRevision(release.revision));
    if (known === undefined) {
      this.services.set(path, service);
      // These instances joined at an unknown, earlier time.
      for (const child of new ServiceLoader(tree, path).take())
        if (isInstancePath(child.path))
          service.setInstance(decodeInstance(child), child, Number.NEGATIVE_INFINITY);
      service.sample(this.#clock.nowMs());
    }
    service.inheritFailures(this.#clock.nowMs());
  }
}
