/** `npm run lint`: installs and builds when needed, and runs the static checks of `npm test`. */
import './setup.mjs';
import { runChecks } from './checks.mjs';
import { TestReport } from './test-report.mjs';

const report = new TestReport((line) => process.stdout.write(`${line}\n`), { paths: [] });
await runChecks(report);
process.exitCode = report.finish() ? 0 : 1;
