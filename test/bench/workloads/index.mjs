/**
 * All workloads, in the order they run. Each names the systems that it can measure. Each of its
 * cases reports one metric, its spread, and the resource usage of each process. `listeners`
 * names the optional listeners that Rollcall's members open for it (default: ZooKeeper's).
 * A workload is skipped if its `describeMissing` returns a reason. `roundsMax` limits its rounds;
 * for `memberCount`, `memoryBytes` and `preload`, see `startRollcall`.
 */
import { caller } from './caller.mjs';
import { churn } from './churn.mjs';
import { deploy } from './deploy.mjs';
import { estate } from './estate.mjs';
import { failover } from './failover.mjs';
import { fanout } from './fanout.mjs';
import { far } from './far.mjs';
import { features } from './features.mjs';
import { fleet } from './fleet.mjs';
import { follow } from './follow.mjs';
import { group } from './group.mjs';
import { growth } from './growth.mjs';
import { incident } from './incident.mjs';
import { consulList } from './list.mjs';
import { lock } from './lock.mjs';
import { memberCrash } from './member-crash.mjs';
import { memory, restart } from './memory.mjs';
import { million } from './million.mjs';
import { notify } from './notify.mjs';
import { removal } from './removal.mjs';
import { sdkClients } from './sdk-clients.mjs';
import { sdkSet } from './sdk-set.mjs';
import { storm } from './storm.mjs';
import { uiLocks } from './ui-locks.mjs';
import { uiPages } from './ui-pages.mjs';
import { unarySet } from './unary.mjs';
import { zkIdle } from './zk-idle.mjs';
import { zkSet } from './zk-load.mjs';

export const WORKLOADS = [
  unarySet,
  sdkSet,
  sdkClients,
  notify,
  caller,
  features,
  far,
  lock,
  group,
  fanout,
  zkSet,
  zkIdle,
  fleet,
  deploy,
  estate,
  growth,
  uiPages,
  uiLocks,
  churn,
  million,
  memberCrash,
  storm,
  removal,
  incident,
  consulList,
  failover,
  follow,
  memory,
  restart,
];
