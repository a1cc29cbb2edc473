/** The operations on members, routes and backups. */
import { isRollcallError } from '../../../../src/common/model/errors.js';
import type { Settings } from '../scenario.js';
import { restore, takeBackup } from '../system/backups.js';
import type { System } from '../system/system.js';
import { updateWanRoutes } from '../system/wan.js';
import type { Service } from '../truth/servers.js';
import type { Truth } from '../truth/truth.js';
import { type Definitions, formatSeconds } from './definition.js';

const RESTORE_DOWNTIME_MS = 3_000;
const POLL_MS = 100;

export const CLUSTER_OPERATIONS: Definitions<
  'cut' | 'cut-wan' | 'isolate' | 'stop-member' | 'backup' | 'restore'
> = {
  cut: {
    describe: ({ hosts, members, forMs }) =>
      `the routes between ${hosts.join(', ')} and ${members.join(', ')} fail for ${formatSeconds(forMs)}`,
    run: (system, { hosts, members, forMs }) =>
      injectFault(system, system.truth.cuts, { hosts, members }, forMs),
  },
  'cut-wan': {
    describe: ({ from, members, forMs }) =>
      `the routes to ${members.join(', ')} of ${from} fail for ${formatSeconds(forMs)}`,
    async run(system, { from, members, forMs }) {
      const [link, cut] = [system.truth.links.get(from), { members }];
      if (link === undefined) return;
      link.beginChange();
      link.cuts.add(cut);
      updateWanRoutes(system, from);
      await system.sleep(forMs);
      link.beginChange();
      link.cuts.delete(cut);
      updateWanRoutes(system, from);
    },
  },
  isolate: {
    describe: ({ member, forMs }) =>
      `${member} is cut off from the other members for ${formatSeconds(forMs)}`,
    run: (system, { member, forMs }) =>
      injectFault(system, system.truth.isolatedMembers, member, forMs),
  },
  'stop-member': {
    describe: ({ member, cause, forMs }) =>
      `${member} ${cause === 'kill' ? 'is killed' : 'loses power'}, and starts after ${formatSeconds(forMs)}`,
    run(system, { member, cause, forMs }) {
      system.members.get(member).stop(cause);
      return injectFault(system, system.truth.stoppedMembers, member, forMs);
    },
  },
  backup: {
    describe: () => 'rollcall backup save',
    run(system) {
      // A member that stops during the backup never ends it.
      system.run.spawn(
        backUp(system).catch((error) => isRollcallError(error) || Promise.reject(error)),
      );
    },
  },
  restore: {
    describe: () =>
      'all members are lost; rollcall backup restore, and Consul clients register again',
    async run(system) {
      const { restoreBackup, truth } = system;
      if (restoreBackup === undefined || truth.clusterChanges > 0) return;
      truth.clusterChanges++;
      await restoreBackup();
      truth.clusterChanges--;
    },
  },
};

async function injectFault<T>(
  system: System,
  faults: Set<T>,
  fault: T,
  forMs: number,
): Promise<void> {
  if (faults.has(fault)) return;
  faults.add(fault);
  changeCluster(system);
  await system.sleep(forMs);
  faults.delete(fault);
  changeCluster(system);
}

function changeCluster({ truth, members }: System): void {
  truth.changeCluster();
  members.update();
}

/** Keeps a backup only if no command or rollout step overlaps it, so that its content is known. */
async function backUp(system: System): Promise<void> {
  const { truth, operator, tokens, world } = system;
  const member = truth.quorum.flatMap((name) => system.members.get(name).member ?? []).at(0);
  if (member === undefined || operator.runningCount > 0 || !truth.isClusterSettled) return;
  const versions = [...truth.services.values()].map((service) => truth.getVersions(service));
  if (!versions.every(({ isSettled }) => isSettled)) return;
  const restoreVersions = versions.map((it) => it.backUp());
  const { startedCount } = operator;
  const savedTokens = [...tokens];
  const restoreDrains = truth.drains.backUp();
  const savedSettings = new Map(
    [...truth.services.values()].map((service) => [service, service.settings]),
  );
  const blocks = await takeBackup(member);
  if (operator.startedCount !== startedCount || !versions.every(({ isSettled }) => isSettled))
    return;
  system.restoreBackup = async () => {
    const restored = await system.run.outsideTime(() => restore(blocks, world));
    while (operator.runningCount > 0) await system.sleep(POLL_MS);
    world.count('restores');
    system.cluster.replace('power', restored);
    truth.isAwaitingRestore = true;
    restoreDrains();
    for (const run of restoreVersions) run();
    for (const server of truth.servers) server.hasLeft = false;
    for (const [name, token] of savedTokens) tokens.set(name, token);
    changeCluster(system);
    await system.sleep(RESTORE_DOWNTIME_MS);
    truth.isAwaitingRestore = false;
    changeCluster(system);
    for (const service of truth.services.values())
      restoreService(truth, service, savedSettings.get(service));
    for (const registrant of system.registrants.values()) registrant.repeat?.();
  };
}

function restoreService(truth: Truth, service: Service, settings: Settings | undefined): void {
  const { suspectTimeoutMs } = service.settings;
  service.settings = { minimumHealthy: 0, failOpen: false, ...settings, suspectTimeoutMs };
  for (const server of service.servers) {
    server.reuse &&= 'unnoticed';
    server.isRestored =
      server.acknowledged === 'deregistration' && server.kind === 'consul-long-ttl';
    // Nothing tells a restored instance without a check from a live one.
    if (server.kind === 'consul') server.acknowledged = undefined;
  }
  truth.changeService(service);
  const primary = truth.getPrimary(service);
  primary.beginChange();
  if (primary.record === 'present') primary.record = 'possible';
}
