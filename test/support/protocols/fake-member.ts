/** A fake member with just enough behavior for protocol adapters that only display its status. */

import { onTestFinished } from 'vitest';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { createApiContext } from '../../../src/protocols/api/api-context.js';
import type { ProtocolContext } from '../../../src/protocols/api/protocol-adapter.js';
import { ConnectionLimiter } from '../../../src/server/member/connection-limiter.js';
import type { MemberApi, ServiceStatus } from '../../../src/server/member/member-api.js';
import { createMetrics } from '../../../src/server/member/metrics/metrics.js';
import { TreeState } from '../../../src/server/state/state-tables.js';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

/** An authorizer stub that allows every request. */
const ALLOW_ALL_AUTHORIZER = {
  mode: 'open' as const,
  checkAccess: () => undefined,
  isVisibleByAcl: () => true,
  allows: () => true,
  isAllowedByAcl: () => true,
  getAclId: () => 0,
  isReadableByAclId: () => true,
  hasAnyAcl: false,
  hasNoRole: () => false,
  isOperator: () => false,
  whenRulesCurrent: (authorize: () => void) => authorize(),
  checkNamespaceAccess: () => undefined,
  formatActor: (declaredName: string) => declaredName,
  token: () => undefined,
  hasExpiredToken: () => false,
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
  const service: MemberApi = {
    connections: new ConnectionLimiter(),
    memberForwarder: {
      setHandler: () => {},
      forward: () =>
        Promise.reject(new Error('the fake member cannot forward requests to other members')),
    },
    drainWaits: {
      record: () => {},
      get: () => ({ waitMs: 250, cause: undefined }),
      findCutOffReader: () => undefined,
    },
    regions: new TreeState().regions,
    clusterVersion: 1,
    revision: 0,
    access: ALLOW_ALL_AUTHORIZER,
    status: () => ({ self: { name: 'r1' }, ...status }) as ServiceStatus,
    leaderContact: () => ({
      hasQuorum: status.hasQuorum === true,
      isQuorumHung: false,
      leader: undefined,
      isConfirmed: status.confirmationAgeMs !== Number.POSITIVE_INFINITY,
      ageMs: 0,
    }),
    members: () => [],
    subscribers: () => {
      throw new Error('the fake member cannot list subscribers');
    },
    countSubscribers: () => 0,
    trackSubscriber: () => () => {},
    traffic: () => ({
      services: [],
      instances: [],
      minutes: [],
      split: '',
      reports: [],
      deniedReports: 0,
      trends: [],
      incompleteUntil: 0,
    }),
    omissions: { get: () => undefined, observe: () => () => {} },
    serviceHistory: () => ({ since: 0, instances: 0, up: 0, upCountedSince: 0, minutes: [] }),
    timeline: () => ({ since: 0, events: [] }),
    changeMembers: () => {},
    backup: () => {
      throw new Error('the fake member cannot take backups');
    },
    attach: () => {
      throw new Error('the fake member cannot attach clients');
    },
  };
  return createProtocolContext(service, { listen });
}

/** Creates the context of a listener that a test opens itself. It is closed when the test ends. */
export function createProtocolContext(
  service: MemberApi,
  overrides: Partial<ProtocolContext> = {},
): ProtocolContext {
  const metrics = createMetrics();
  const { registry } = metrics;
  const context = {
    service,
    metrics,
    registry,
    logger,
    time: systemTime,
    listen: '127.0.0.1:0',
    ...overrides,
  };
  const api = createApiContext({ ...context, service });
  onTestFinished(() => api.close());
  return { api, ...context };
}
