/**
 * All workloads, in the order they run. Each names the systems that it can measure. Each of its
 * cases reports one metric, its spread, and the resource usage of each process.
 */
import { backup } from './backup.mjs';
import { catalog } from './catalog.mjs';
import { catchUp } from './catch-up.mjs';
import { churn } from './churn.mjs';
import { failover } from './failover.mjs';
import { fanout } from './fanout.mjs';
import { follow } from './follow.mjs';
import { greedy } from './greedy.mjs';
import { memory, restart } from './memory.mjs';
import { pick } from './pick.mjs';
import { replace } from './replace.mjs';
import { sdkClients } from './sdk-clients.mjs';
import { sdkIdle } from './sdk-idle.mjs';
import { sdkSet } from './sdk-set.mjs';
import { unaryFloor, unaryGet, unarySet } from './unary.mjs';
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
  zkSet,
  zkGet,
  zkCreate,
  zkFanout,
  zkElsewhere,
  zkIdle,
  sdkIdle,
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
