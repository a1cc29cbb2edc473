/** The static rules of the test tiers. test/support/runner/tier-setup.ts enforces the others at run time. */
import { FOLDERS } from '../../tiers.mjs';
import { type Ban, findInCode } from './source.js';

const REAL_TIME_PATTERNS: readonly Ban[] = [
  [/(?<![.\w])(sleep|setTimeout|setInterval)\(/, 'wait for an event, or advance a virtual clock'],
  [/\bperformance\.now\b|\bhrtime\b|\bDate\.now\(\) - [a-z]/, 'measure time in a benchmark'],
  [/\bMath\.random\b/, 'use a seeded generator'],
  [/^ *}, [\d_]{4,}\);|[{,] timeout: [\d_]{4,} }/, 'use the default deadline, which is generous'],
];

const UNEXPLAINED_SKIP: Ban = [/\.skip\(\)/, 'name the missing tool as the reason'];

/** Returns the tier rule violations of one file under test/. */
export function checkTierRules(path: string, source: string): string[] {
  return [...checkFolderRules(path, source), ...checkDeadline(path, source)];
}

function checkFolderRules(path: string, source: string): string[] {
  const folder = path.split('/')[1] as keyof typeof FOLDERS;
  if (!Object.hasOwn(FOLDERS, folder)) {
    const tierNames = Object.keys(FOLDERS).join(', ');
    return path.endsWith('.test.ts')
      ? [`${path}: is in no tier; move it to one of ${tierNames}`]
      : [];
  }
  const realTimeBans = FOLDERS[folder].realTime ? [] : REAL_TIME_PATTERNS;
  return findInCode(path, source, [UNEXPLAINED_SKIP, ...realTimeBans]);
}

const SDK_IMPORT =
  /^import {[^}]*\b(connect|connectInternal|startTestCluster)\b[^}]*} from '[./]+\/src\/(client|testing)\//m;
/** Unit tests have no sockets, and the others test or wrap the SDK's own functions. */
const MAY_IMPORT_SDK = /^test\/(unit\/|sim\/|integration\/testing\/|support\/client\/connect\.ts)/;

/** Reports a client with the production deadline, which can expire on a busy machine. */
function checkDeadline(path: string, source: string): string[] {
  if (!SDK_IMPORT.test(source) || MAY_IMPORT_SDK.test(path)) return [];
  return [
    `${path}: use test/support/client/connect.ts or test/support/clusters/in-process.ts, whose deadline is generous`,
  ];
}
