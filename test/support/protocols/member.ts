/** A fake member with just enough behavior for protocol adapters that only display its status. */

import { systemTime } from '../../../src/lib/time/system-clock.js';
import { Connections } from '../../../src/server/connection-limiter.js';
import { createMetrics } from '../../../src/server/metrics/metrics.js';
import type { DoorContext } from '../../../src/server/protocol.js';
import type { Service, ServiceStatus } from '../../../src/server/service.js';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

/** An authorizer stub that allows every request. */
const OPEN_GATE = {
  problem: () => undefined,
  isShown: () => true,
  allows: () => true,
  isStranger: () => false,
  isOperator: () => false,
  whenCertain: (judge: () => void) => judge(),
  strangerProblem: () => undefined,
  sign: (said: string) => said,
  token: () => undefined,
  expiringTokens: () => [],
  issuers: new Map(),
  era: {},
  heedsAddresses: false,
};

export function memberWith(status: Partial<ServiceStatus>, listen = '127.0.0.1:0'): DoorContext {
  const metrics = createMetrics();
  const service: Service = {
    connections: new Connections(),
    questions: {
      answerWith: () => {},
      ask: () => Promise.reject(new Error('the fake member cannot forward requests to other members')),
    },
    isUnrouted: () => true,
    readers: { heard: () => {}, waitMs: () => 250 },
    clusterVersion: 1,
    access: OPEN_GATE,
    status: () => ({ self: { name: 'r1' }, ...status }) as ServiceStatus,
    members: () => [],
    callers: () => {
      throw new Error('the fake member cannot list subscribers');
    },
    calls: () => ({
      services: [],
      instances: [],
      minutes: [],
      split: '',
      reports: [],
      deniedReports: 0,
    }),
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
