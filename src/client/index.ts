/**
 * Public entry point of the SDK, with explicitly listed exports. Importing it opens no connections.
 *
 * @module rollcall
 */

export type {
  InstanceExplanation,
  RouteReason,
  TrafficExplanation,
  TrafficReason,
} from '../common/catalog/routing.js';
export type { ExpiringToken, SignInProvider, StorageStatus } from '../common/gen/index.js';
export type { CallTimesRow } from '../common/lib/latency-histogram.js';
export type { AgentReport, RefusedRegistration } from '../common/model/agent-problems.js';
export type { InstanceAnnotations } from '../common/model/annotations.js';
export type {
  AuditAction,
  DepartureReason,
  MembershipAuditAction,
  ValueAction,
} from '../common/model/audit-records.js';
export type { CallCounts, CallResults, VersionCallResults } from '../common/model/call-stats.js';
export type { CallResult } from '../common/model/error-classification.js';
export type {
  ErrorCode,
  ErrorOptions,
  ErrorReason,
  FailureOutcome,
  RejectionCode,
} from '../common/model/errors.js';
export { isRollcallError, RollcallError } from '../common/model/errors.js';
export type { Cause, EventType } from '../common/model/event.js';
export type { KeyFailure } from '../common/model/group-nodes.js';
export type {
  CheckKind,
  CheckReport,
  CheckResult,
  CheckStatus,
  HealthCheck,
  Maintenance,
  Prober,
} from '../common/model/health-check.js';
export type {
  DrainImpact,
  DrainPreview,
  Host,
  HostAgent,
  HostDrain,
} from '../common/model/hosts.js';
export { getHostName } from '../common/model/hosts.js';
export type { Revision, SessionId } from '../common/model/id-types.js';
export type {
  Instance,
  InstanceFilter,
  InstanceLeaveReason,
  InstanceSpec,
  LeaveReason,
  RememberedSuspect,
  SuspectSource,
} from '../common/model/instance.js';
export type {
  InstanceState,
  InstanceStatus,
  StatusReason,
} from '../common/model/instance-status.js';
export type { LogLine } from '../common/model/log-buffer.js';
export type { MemberAction } from '../common/model/membership.js';
export type { AclEntry, NodeKind, NodeStat, Override, TreeNode } from '../common/model/node.js';
export type { CheckFunction, PeriodicCheck } from '../common/model/periodic-check.js';
export type { PrimaryStatus } from '../common/model/primary.js';
export type {
  Contender,
  KeyCounts,
  KeyStatus,
  LastRun,
  Queue,
  QueueFilter,
  QueueList,
} from '../common/model/queues.js';
export type { CutOffReader } from '../common/model/reader-lag.js';
export type {
  ImportState,
  ImportStatus,
  RegionLink,
  Regions,
  ServiceImport,
} from '../common/model/regions.js';
export type {
  ReleaseStatus,
  ReleaseView,
  RolloutChange,
  RolloutPlan,
  SplitChange,
} from '../common/model/release.js';
export type {
  RolloutLimits,
  RolloutPhase,
  RolloutState,
  RolloutStatus,
  RolloutSummary,
  RolloutWait,
  Verification,
  WaitCause,
} from '../common/model/rollout.js';
export type { HealthReason, HealthStatus, ServiceHealth } from '../common/model/service-health.js';
export type { PolicyName, WriteStamp } from '../common/model/settings.js';
export type { PenaltyCause } from '../common/model/shared-penalty.js';
export type {
  Split,
  SplitSummary,
  Version,
  VersionPolicy,
  VersionSummary,
} from '../common/model/split.js';
export type { StorageConsumer } from '../common/model/storage-quota.js';
export type { QueueKind } from '../common/model/wait-queue.js';
export type {
  AccessAdmin,
  AccessDecision,
  AccessMode,
  AccessModeOptions,
  AccessRuleView,
  IssuerOptions,
  RuleChange,
  RuleKind,
  RuleOptions,
  ServiceLoss,
  SetRolesOptions,
  SignInInfo,
  TokenOptions,
  Verb,
} from './api/access.js';
export type {
  AddRegionOptions,
  Admin,
  AuditOptions,
  AuditView,
  ChangeMemberOptions,
  DeletedNode,
  DeletedNodesOptions,
  DepartureView,
  DrainOptions,
  HostsOptions,
  NamespaceView,
  OverrideOptions,
  OverrideView,
  PurgeHistoryOptions,
  PurgeHistoryResult,
  QuotaView,
  ReleaseOptions,
  ReleaseResult,
  RestoreValueOptions,
  RestoreValueResult,
  ServiceDetails,
  ServiceSettingsInput,
  ServiceSettingsView,
  SessionDetails,
  SessionSummary,
  StoredSettings,
  UpgradeOptions,
} from './api/admin.js';
export type {
  BalancingOptions,
  BreakerOptions,
  BreakerState,
  EjectionOptions,
  HealthEvent,
  LimitOptions,
  ObservedHealth,
  RetryOptions,
} from './api/balancing.js';
export type {
  AcquireOptions,
  CallEvent,
  CheckUpdate,
  DesiredInstance,
  DiscoverOptions,
  Discovery,
  InstanceEvent,
  InstanceEventBase,
  InstanceFields,
  InstanceList,
  InstancePatch,
  InstanceSet,
  InstancesOptions,
  InstanceTarget,
  OptionalInstanceFields,
  PickHandle,
  PickOptions,
  RegisterOptions,
  Registration,
  RegistrationStatus,
  RegistrationTarget,
  RunContext,
  RunOptions,
  ServerLike,
  ServiceSummary,
  WatchInstancesOptions,
} from './api/catalog.js';
export type {
  BackoffOptions,
  Client,
  ClientLogger,
  ClientOptions,
  MemberStatusView,
  MemberSummary,
  Session,
  SessionOptions,
  TlsOptions,
} from './api/client.js';
export type {
  AttributeName,
  BulkChangeEvent,
  BulkChangeKind,
  ClusterEvent,
  CommonAttribute,
  Diagnosis,
  EventsOptions,
  HealthChangeEvent,
  LargeNode,
  LargestNodes,
  LargestNodesOptions,
  LeaderEvent,
  LogLineEvent,
  MemberDiagnostics,
  MemberEvents,
  MemberSlowRequests,
  MemberSubscribers,
  PeerProbe,
  PrimaryChangeEvent,
  RegionChangeEvent,
  RejectedUpdate,
  SlowRequest,
  SlowRequestsOptions,
  Subscriber,
  SubscriberProtocol,
  SubscriberState,
  SubscribersOptions,
} from './api/diagnosis.js';
export type {
  Group,
  GroupKey,
  JoinOptions,
  KeyOwner,
  OwnedKey,
  Participant,
  Participation,
  ShareOptions,
} from './api/groups.js';
export type {
  Election,
  ElectionRunOptions,
  HeldLock,
  Ids,
  IdsOptions,
  Leader,
  LeaderContext,
  Leadership,
  Lock,
  LockOptions,
  PeriodicRunResult,
  Permit,
  RunOncePerOptions,
  Semaphore,
  SemaphoreOptions,
} from './api/locks.js';
export type {
  ClientDescription,
  ClientState,
  DiscoveryDescription,
  DiscoveryState,
  RegistrationDescription,
  RegistrationState,
  SessionDescription,
  SessionState,
  WatchDescription,
} from './api/state-descriptions.js';
export type {
  CallStats,
  InstanceTraffic,
  MinuteTraffic,
  ServiceTraffic,
  SplitTraffic,
  Traffic,
  TrafficOptions,
} from './api/traffic.js';
export type {
  AclResult,
  AuditInfo,
  Bytes,
  CallOptions,
  ClusterEpoch,
  Consistency,
  CreateOptions,
  CreateResult,
  DeleteOptions,
  DeleteResult,
  GuardConditions,
  Listing,
  ListOptions,
  MemberCallOptions,
  NodeCounters,
  NodeVersion,
  Replacement,
  RevisionNumber,
  SessionTransaction,
  SetResult,
  Transaction,
  TransactionResult,
  TransactionStep,
  TransactOptions,
  Tree,
  TreeChange,
  TreeDeleteResult,
  VersionOptions,
  Watch,
  WatchEvent,
  WatchOptions,
  WatchScopeName,
} from './api/tree.js';
export type { Value, ValueOptions, ValueSnapshot } from './api/value.js';
export { connect } from './connect.js';
export { ids } from './recipes/id-generator.js';
