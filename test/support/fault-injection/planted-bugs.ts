/** The mutations in test/sim/planted, which the checkers must detect. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

interface PlantedBug {
  readonly name: string;
  readonly rule: string;
  readonly bug: string;
  /**
   * Maximum number of simulator seeds that may be needed to detect this mutation. Unset if the
   * model checker detects it instead.
   */
  readonly seedsMax?: number;
  /**
   * Name of the Raft model-checker scenario that detects this mutation, if the simulator does not.
   */
  readonly world?: string;
  readonly edits: readonly {
    readonly file: string;
    readonly find: string;
    readonly replace: string;
  }[];
}

const TABLES_DIR = join(import.meta.dirname, '../../sim/planted');
const tables = readdirSync(TABLES_DIR).filter((name) => name.endsWith('.json'));
export const plantedBugs = tables.flatMap(
  (name) => JSON.parse(readFileSync(join(TABLES_DIR, name), 'utf8')) as PlantedBug[],
);
