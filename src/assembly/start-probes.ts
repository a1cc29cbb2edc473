/** Connects a probe runner to a member's state, network and API. */

import { CheckAllowlist } from '../common/health/allowlist.js';
import { runCheck } from '../common/health/check-loop.js';
import { createProbe } from '../common/health/probes/probe.js';
import type { ProbePolicy } from '../common/health/probes/probe-policy.js';
import type { Cancel } from '../common/lib/environment.js';
import { LOCAL_MEMBER_IDENTITY } from '../common/model/access.js';
import { RECHECK_VERSION } from '../common/model/cluster-version.js';
import { isRollcallError } from '../common/model/errors.js';
import type { CheckResult, Probe } from '../common/model/health-check.js';
import { extractNamespaceRoot, toNamespaceName } from '../common/model/namespace.js';
import type { TreeNode } from '../common/model/node.js';
import { lastPathSegment, parentPath } from '../common/model/path.js';
import { createFaultHandler } from '../protocols/api/fault-isolation.js';
import { ManagedInstances } from '../protocols/api/managed-instances.js';
import type { MemberTaskContext } from '../protocols/api/protocol-adapter.js';
import type { MemberApi } from '../server/member/member-api.js';
import { createHostLookup } from '../server/member/probes/host-lookup.js';
import {
  createMemberPolicy,
  ForbiddenAddressError,
} from '../server/member/probes/member-policy.js';
import {
  type ProbedInstance,
  ProbeRunner,
  type ProbeRunnerDeps,
} from '../server/member/probes/probe-runner.js';

/** Sends one probe from this member. Rejects if it has no result, or if `signal` aborts. */
export type SendProbe = (
  probe: Probe,
  policy: ProbePolicy,
  signal: AbortSignal,
) => Promise<CheckResult>;

const sendOverNetwork: SendProbe = ({ target, timeoutMs }, policy, signal) =>
  runCheck(createProbe(target, policy), timeoutMs, signal);

/** The member task that runs the probes of managed instances. */
export function startProbes(
  context: Omit<MemberTaskContext, 'whileLeading'>,
  sendProbe = sendOverNetwork,
): Cancel {
  const { time } = context;
  const runner = new ProbeRunner(createRunnerDeps(context, sendProbe));
  const onFault = createFaultHandler(context.logger, 'failed to update the health checks');
  let isStopped = false;
  // The member's API must not be called while it applies an entry.
  const defer = (update: () => void): void =>
    time.defer(() => {
      try {
        if (!isStopped) update();
      } catch (error) {
        onFault(error);
      }
    });
  const stopObserving = context.observeManagedInstances({
    replace: (nodes) =>
      defer(() => runner.replace(nodes.flatMap((node) => toProbedInstance(node) ?? []))),
    update: (path, node) =>
      defer(() => {
        const instance = node && toProbedInstance(node);
        if (instance === undefined) runner.delete(path);
        else runner.set(instance);
      }),
  });
  return () => {
    isStopped = true;
    stopObserving();
    runner.replace([]);
  };
}

function toProbedInstance({ path, stat, extension }: TreeNode): ProbedInstance | undefined {
  if (extension?.owner === undefined) return undefined;
  if (![...extension.definitions.values()].some(({ probe }) => probe)) return undefined;
  return {
    path,
    incarnation: stat.incarnation,
    extension: { ...extension, owner: extension.owner },
  };
}

function createRunnerDeps(
  context: Omit<MemberTaskContext, 'whileLeading'>,
  sendProbe: SendProbe,
): ProbeRunnerDeps {
  const { service, time, logger } = context;
  const allowlist = new CheckAllowlist(context.checkNetworks);
  const lookup = createHostLookup();
  const onFault = createFaultHandler(logger, 'failed to report the result of a health check');
  const managedInstances = new ManagedInstances({ service, onFault, deps: time });
  return {
    time,
    logger,
    selfName: service.status().self.name,
    getMembers: () => listProbingMembers(service),
    canRecheck: () => service.clusterVersion >= RECHECK_VERSION,
    probe: async (probe, { extension }, signal) => {
      const policy = createMemberPolicy(allowlist, lookup, extension.owner.host);
      let isForbidden = false;
      const resolve = (host: string) =>
        policy.resolve(host).catch((error) => {
          isForbidden = error instanceof ForbiddenAddressError;
          throw error;
        });
      const result = await sendProbe(probe, { ...policy, resolve }, signal);
      return isForbidden ? { ...result, connectFailed: true, isForbidden } : result;
    },
    report: async ({ path, incarnation }, { result, ...report }) => {
      const instance = { service: lastPathSegment(parentPath(path)!), id: lastPathSegment(path) };
      const namespace = toNamespaceName(extractNamespaceRoot(path));
      const caller = {
        principal: { identities: [LOCAL_MEMBER_IDENTITY], namespace },
        timeoutMs: 0,
      };
      try {
        await managedInstances.report({ ...instance, ...report, incarnation }, result, caller);
      } catch (error) {
        // There may be no leader, or the instance may have left.
        if (!isRollcallError(error)) onFault(error);
      }
    },
  };
}

function listProbingMembers(service: MemberApi): readonly string[] | undefined {
  if (!service.status().hasQuorum) return undefined;
  return service
    .members()
    .filter(({ reachable, status }) => reachable && status.role !== 'quarantined')
    .map(({ status }) => status.name);
}
