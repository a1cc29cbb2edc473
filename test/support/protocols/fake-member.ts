/** A fake member with just enough behavior for protocol adapters that only display its status. */

import { systemTime } from '../../../src/lib/time/system-clock.js';
import { ConnectionLimiter } from '../../../src/server/connection-limiter.js';
import type { Service, ServiceStatus } from '../../../src/server/member-api.js';
import { createMetrics } from '../../../src/server/metrics/metrics.js';
import type { ProtocolContext } from '../../../src/server/protocol-adapter.js';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

/** An authorizer stub that allows every request. */
const ALLOW_ALL_AUTHORIZER = {
  checkAccess: () => undefined,
  isVisibleByAcl: () => true,
  allows: () => true,
  isAllowedByAcl: () => true,
  hasAcl: () => false,
  hasNoRole: () => false,
  isOperator: () => false,
  whenRulesCurrent: (authorize: () => void) => authorize(),
  checkNamespaceAccess: () => undefined,
  formatActor: (declaredName: string) => declaredName,
  token: () => undefined,
  expiringTokens: () => [],
  issuers: new Map(),
  rulesVersion: {},
  aclVersion: {},
  dependsOnAddress: false,
};

export function createFakeMemberContext(
  status: Partial<ServiceStatus>,
  listen = '127.0.0.1:0',
): ProtocolContext {
  const metrics = createMetrics();
  const service: Service = {
    connections: new ConnectionLimiter(),
    memberForwarder: {
      setHandler: () => {},
      forward: () =>
        Promise.reject(new Error('the fake member cannot forward requests to other members')),
    },
    isUnrouted: () => true,
    readers: { recordPoll: () => {}, waitMs: () => 250 },
    clusterVersion: 1,
    revision: 0,
    access: ALLOW_ALL_AUTHORIZER,
    status: () => ({ self: { name: 'r1' }, ...status }) as ServiceStatus,
    leaderContact: () => ({
      hasQuorum: status.hasQuorum === true,
      isQuorumHung: false,
      leader: undefined,
      ageMs: 0,
    }),
    members: () => [],
    callers: () => {
      throw new Error('the fake member cannot list subscribers');
    },
    trackCaller: () => () => {},
    calls: () => ({
      services: [],
      instances: [],
      minutes: [],
      split: '',
      reports: [],
      deniedReports: 0,
      trends: [],
      incompleteUntil: 0,
    }),
    serviceHistory: () => ({ since: 0, instances: 0, minutes: [] }),
    timeline: () => ({ since: 0, events: [] }),
    changeMembers: () => {},
    backup: () => {
      throw new Error('the fake member cannot take backups');
    },
    attach: () => {
      throw new Error('the fake member cannot attach clients');
    },
  };
  return { service, metrics, registry: metrics.registry, logger, time: systemTime, listen };
}
