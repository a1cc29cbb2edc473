/**
 * Public entry point of the SDK, with explicitly listed exports. Importing it opens no connections.
 */

export type { InstanceTraffic, TrafficExplanation, TrafficReason } from '../catalog/routing.js';
export type { AgentReport, RefusedRegistration } from '../model/agent-problems.js';
export type { InstanceAnnotations } from '../model/annotations.js';
export type { AuditAction, DepartureReason, ValueAction } from '../model/audit-records.js';
export type { ErrorCode, ErrorOptions, ErrorReason, FailureOutcome } from '../model/errors.js';
export { isRollcallError, RollcallError } from '../model/errors.js';
export type { Cause, EventType } from '../model/event.js';
export type {
  CheckKind,
  CheckStatus,
  HealthCheck,
  InstanceHealth,
  Maintenance,
  Prober,
} from '../model/health-check.js';
export type { DrainImpact, DrainPreview, Host, HostAgent, HostDrain } from '../model/hosts.js';
export { getHostName } from '../model/hosts.js';
export type {
  Instance,
  InstanceSpec,
  LeaveReason,
  RememberedSuspect,
  SuspectSource,
} from '../model/instance.js';
export type { InstanceState, InstanceStatus, StatusReason } from '../model/instance-status.js';
export type { AclEntry, NodeKind, NodeStat, Override, TreeNode } from '../model/node.js';
export type { PrimaryStatus } from '../model/primary.js';
export type { ImportState, RegionLink, Regions, ServiceImport } from '../model/regions.js';
export { connect } from './connect.js';
export { ids } from './recipes/id-generator.js';
export type * from './types.js';
