/**
 * Tells the ground truth what `rollcall split` and `rollcall rollout show` would display, when the
 * first member applies it. Commands would learn it late, and not at all without a quorum.
 */

import { servicePath } from '../../../../src/common/codec/instance.js';
import { decodeServiceNode } from '../../../../src/common/codec/service-node.js';
import type { TreeEvent } from '../../../../src/common/model/event.js';
import type { Release, ServiceNode } from '../../../../src/common/model/release.js';
import type { Split } from '../../../../src/common/model/split.js';
import { recordProgress, updateVersions } from '../rollout-history.js';
import type { Service } from '../truth/servers.js';
import type { Progress } from '../truth/versions.js';
import { trace } from './program.js';
import type { System } from './system.js';

const UPDATE_INTERVAL_MS = 500;

export function observeRollouts(system: System): void {
  const { cluster, truth, world } = system;
  const attachAll = (): void => {
    const revisions = new Map<Service, number>();
    const observe = (event: TreeEvent): void => {
      const service = truth.services.get(event.path.split('/').at(-1)!);
      if (!service || event.path !== servicePath(service.name) || event.type === 'deleted') return;
      // The first settings follow the creation of the empty node, at the same revision.
      if (event.type === 'created') return;
      if (event.stat.modifyRevision <= (revisions.get(service) ?? 0)) return;
      revisions.set(service, event.stat.modifyRevision);
      recordSettings(system, service, decodeServiceNode(event.data));
    };
    for (const sim of cluster.members)
      sim.onServing(({ member }) => {
        const { versions } = member.core.parts;
        const onApplied = versions.onApplied.bind(versions);
        versions.onApplied = (entry) => {
          onApplied(entry);
          entry.events.forEach(observe);
        };
      });
  };
  attachAll();
  cluster.onReplaced(attachAll);
  world.every(UPDATE_INTERVAL_MS, () => {
    for (const service of truth.services.values())
      for (const violation of updateVersions(truth, service)) system.report(violation);
  });
}

function recordSettings(system: System, service: Service, settings: ServiceNode): void {
  const { truth, world } = system;
  const versions = truth.getVersions(service);
  const { split, approved, shortage } = settings.release;
  const fields = { ...settings.fields, split, approved, shortage };
  trace(world, `${system.prefix}${service.name} has the settings ${JSON.stringify(fields)}`);
  // Only the version that the operator has named is taken over. The truth derives its successors.
  if (approved !== undefined && versions.approved === undefined)
    Object.assign(versions, { approved: Number(approved.value), changedAtMs: truth.nowMs() });
  const next = toProgress(settings.release);
  if (JSON.stringify(next) === JSON.stringify(versions.progress)) return;
  trace(world, `${system.prefix}${service.name} has the rollout ${JSON.stringify(next.rollout)}`);
  const phase = getPhase(next);
  if (phase && phase !== getPhase(versions.progress)) world.count(`rollouts ${phase}`);
  for (const violation of recordProgress(truth, service, next)) system.report(violation);
  if (phase === 'done' && !versions.history!.isDisturbed) world.count('undisturbed promotions');
}

function getPhase({ rollout }: Progress): string | undefined {
  return rollout?.isHeld ? 'held' : rollout?.state;
}

function toProgress({ split, rollout }: Release): Progress {
  const convert = ({ value, oldValues, weight }: Split) => ({
    version: Number(value),
    oldVersions: oldValues.map(Number),
    weight,
  });
  return {
    split: split && convert(split),
    rollout: rollout && {
      ...convert(rollout.split),
      id: rollout.split.seed,
      state: rollout.state,
      isHeld: rollout.wait?.isHeld === true,
      reason: rollout.wait?.cause ?? rollout.reason,
      requiresVerify: rollout.requiresVerify,
    },
  };
}
