/**
 * All operations. To add one, add its arguments to `scenario.ts`, its definition to a file of this
 * directory, and an episode that uses it to `episodes.ts`.
 */

import type { Operation, OperationName, Scenario } from '../scenario.js';
import type { System } from '../system/system.js';
import { CLUSTER_OPERATIONS } from './cluster.js';
import { COMMAND_OPERATIONS } from './commands.js';
import { type Definitions, formatSeconds } from './definition.js';
import { HOST_OPERATIONS } from './hosts.js';
import { ROLLOUT_OPERATIONS } from './rollouts.js';
import { SERVER_OPERATIONS } from './servers.js';

const OPERATIONS: Definitions<OperationName> = {
  ...SERVER_OPERATIONS,
  ...HOST_OPERATIONS,
  ...CLUSTER_OPERATIONS,
  ...COMMAND_OPERATIONS,
  ...ROLLOUT_OPERATIONS,
};

export async function runOperation<Name extends OperationName>(
  system: System,
  operation: Operation<Name>,
): Promise<void> {
  await OPERATIONS[operation.do].run(system, operation);
}

export function describeOperation<Name extends OperationName>(operation: Operation<Name>): string {
  return OPERATIONS[operation.do].describe(operation);
}

/** Returns one line for each step, such as "t=12s rollcall drain --host h2". */
export function describeScenario({ isSecured, steps }: Scenario): string[] {
  const lines = steps.map((step) => `t=${formatSeconds(step.atMs)} ${describeOperation(step)}`);
  return isSecured ? ['rollcall access mode enforce', ...lines] : lines;
}
