/**
 * All workloads, in the order they run. Each names the systems that it can measure. Each of its
 * cases reports one metric, its spread, and the resource usage of each process. `listeners`
 * names the optional listeners that Rollcall's members open for it (default: ZooKeeper's).
 * A workload is skipped if its `describeMissing` returns a reason.
 */
import { backup } from './backup.mjs';
import { catalog } from './catalog.mjs';
import { catchUp } from './catch-up.mjs';
import { churn } from './churn.mjs';
import { deploy } from './deploy.mjs';
import { failover } from './failover.mjs';
import { fanout } from './fanout.mjs';
import { fleet } from './fleet.mjs';
import { follow } from './follow.mjs';
import { greedy } from './greedy.mjs';
import { cliStart, consulList } from './list.mjs';
import { memberCrash } from './member-crash.mjs';
import { memory, restart } from './memory.mjs';
import { million } from './million.mjs';
import { pick } from './pick.mjs';
import { removal } from './removal.mjs';
import { replace } from './replace.mjs';
import { sdkClients } from './sdk-clients.mjs';
import { sdkSet } from './sdk-set.mjs';
import { storm } from './storm.mjs';
import { unaryFloor, unaryGet, unarySet } from './unary.mjs';
import { xdsFanout } from './xds-fanout.mjs';
import { zkElsewhere } from './zk-elsewhere.mjs';
import { zkFanout } from './zk-fanout.mjs';
import { zkIdle } from './zk-idle.mjs';
import { zkCreate, zkGet, zkSet } from './zk-load.mjs';

export const WORKLOADS = [
  unaryFloor,
  unarySet,
  unaryGet,
  sdkSet,
  sdkClients,
  fanout,
  xdsFanout,
  zkSet,
  zkGet,
  zkCreate,
  zkFanout,
  zkElsewhere,
  zkIdle,
  fleet,
  deploy,
  million,
  memberCrash,
  storm,
  removal,
  consulList,
  cliStart,
  churn,
  greedy,
  catalog,
  failover,
  replace,
  catchUp,
  pick,
  follow,
  memory,
  restart,
  backup,
];
