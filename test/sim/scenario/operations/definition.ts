/** What the simulator must know about each operation. */
import type { Operation, OperationName } from '../scenario.js';
import type { System } from '../system/system.js';

export type Definitions<Names extends OperationName> = {
  readonly [Name in Names]: {
    /** Returns the operation in an operator's words. */
    describe(operation: Operation<Name>): string;
    /** Changes the ground truth and the system alike. Resolves when the operation is over. */
    run(system: System, operation: Operation<Name>): Promise<void> | void;
  };
};

export function formatSeconds(ms: number): string {
  return `${ms / 1_000}s`;
}
