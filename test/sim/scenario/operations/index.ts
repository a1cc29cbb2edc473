/**
 * All operations. To add one, add its arguments to `scenario.ts`, its definition to a file of this
 * directory, and an episode that uses it to `episodes.ts`.
 */

import {
  HOME_REGION,
  type Operation,
  type OperationName,
  type Scenario,
  type Step,
} from '../scenario.js';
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
export function describeScenario({ isSecured, links = [], steps }: Scenario): string[] {
  const getPrefix = ({ region = HOME_REGION }: Step) => (links.length > 0 ? `${region}: ` : '');
  return [
    ...(isSecured ? ['rollcall access mode enforce'] : []),
    ...links.map(
      ({ region, from, services }) => `${region} imports ${services.join(', ')} from ${from}`,
    ),
    ...steps.map(
      (step) => `t=${formatSeconds(step.atMs)} ${getPrefix(step)}${describeOperation(step)}`,
    ),
  ];
}
