/**
 * Setup step that `npm start` and `npm test` run first. It installs, builds and links, and skips
 * whatever is up to date. A fresh clone therefore needs only Node.js and npm, and later runs take
 * milliseconds.
 */
import { setUp } from './setup-steps.mjs';

let hasPrinted = false;

/**
 * Runs one setup step. All steps share one output line, which shows a label while the step runs and
 * its duration afterwards.
 */
async function runStep(progressLabel, doneLabel, work) {
  const indent = hasPrinted ? '   ' : '';
  const progressText = process.stdout.isTTY ? `${indent}setup  ${progressLabel} …` : '';
  process.stdout.write(progressText);
  const start = Date.now();
  await work();
  const seconds = Math.max(1, Math.round((Date.now() - start) / 1000));
  process.stdout.write('\b \b'.repeat(progressText.length));
  process.stdout.write(`${indent}setup  ${doneLabel} (${seconds} s)`);
  hasPrinted = true;
}

try {
  await setUp(runStep);
  if (hasPrinted) process.stdout.write('\n');
} catch (error) {
  process.stderr.write(`\nsetup: ${error.message}\n`);
  process.exit(1);
}
