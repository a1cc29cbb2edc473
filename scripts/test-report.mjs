/**
 * The output of a test run, as a vitest reporter. It prints one line for each suite that passes,
 * full details for each failure, one line for each reason to skip, and the totals. What tests and
 * their child processes print is shown only with a failure.
 */
import { normalize } from 'node:path';
import { Writable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import { FOLDERS, TIMED_OUT } from '../test/tiers.mjs';

const MESSAGE_CHARS_MAX = 500;
const OUTPUT_CHARS_MAX = 200_000;
const TIMINGS_SHOWN = 30;

export class TestReport {
  #print;
  #paths;
  #showsTimings;
  /** The ids of the files whose results have been counted. */
  #finishedFileIds = new Set();
  #vitest;
  #startedMs = performance.now();
  /** By suite name: `{ pending, passed, failed }`. `pending` counts files, the others tests. */
  #suites = new Map();
  /** By task id: console output, kept until the file has ended. */
  #logs = new Map();
  /** By reason: the number of skipped tests. */
  #skips = new Map();
  #timings = [];
  #failures = [];
  #flaky = [];
  #passed = 0;
  #bufferedOutput = '';

  /**
   * Receives the output of vitest and its workers. The most recent output is buffered and printed
   * only when a test fails.
   */
  output = new Writable({
    write: (chunk, _encoding, done) => {
      this.#bufferedOutput = `${this.#bufferedOutput}${chunk}`.slice(-OUTPUT_CHARS_MAX);
      done();
    },
  });

  /**
   * `print` writes one line. Each of `paths` must match a test file. With `timings`, the slowest
   * files are listed at the end.
   */
  constructor(print, { paths, timings = false }) {
    // Make `end` a no-op. Every worker is piped into `output`, so a worker that crashes would
    // otherwise close the stream for all other workers.
    this.output.end = () => this.output;
    this.#paths = paths;
    this.#print = print;
    this.#showsTimings = timings;
  }

  /** Records a static check such as the linter. `failure` is its output if it failed. */
  addCheck(name, failure, ms) {
    if (failure === undefined) this.#passed++;
    else {
      this.#print(failure);
      this.addFailure(name, 'see the output above');
    }
    this.#printResult(name, failure === undefined, `${Math.round(ms / 1000)} s`);
  }

  addFailure(where, message) {
    this.#failures.push(`${where}: ${toSingleLine(message)}`);
  }

  onInit(vitest) {
    this.#vitest = vitest;
  }

  onTestRunStart(specifications) {
    for (const path of this.#paths)
      if (!specifications.some(({ moduleId }) => moduleId.includes(normalize(path))))
        this.addFailure(path, 'matches no test file of this tier; check the path');
    for (const { project, moduleId } of specifications) {
      const name = getSuiteName(project.name, moduleId);
      if (!this.#suites.has(name)) this.#suites.set(name, { pending: 0, passed: 0, failed: 0 });
      this.#suites.get(name).pending++;
    }
  }

  onUserConsoleLog({ taskId, content }) {
    this.#logs.set(taskId, (this.#logs.get(taskId) ?? '') + content);
  }

  onTestModuleEnd(module) {
    this.#finishedFileIds.add(module.id);
    const name = getSuiteName(module.project.name, module.moduleId);
    const suite = this.#suites.get(name);
    const [passedBefore, failedBefore] = [this.#passed, this.#failures.length];
    // A file that does not load, or whose hooks fail, has no failed test.
    for (const scope of [module, ...module.children.allSuites()])
      if (scope.errors().length > 0) this.#fail(module, scope, scope.errors());
    for (const test of module.children.allTests()) {
      this.#count(module, test);
      this.#logs.delete(test.id);
    }
    this.#timings.push([module.diagnostic().duration, module.relativeModuleId]);
    suite.passed += this.#passed - passedBefore;
    suite.failed += this.#failures.length - failedBefore;
    if (--suite.pending === 0) this.#printSuite(name, suite);
  }

  onTestRunEnd(modules, unhandledErrors, reason) {
    for (const { id, relativeModuleId } of modules)
      if (!this.#finishedFileIds.has(id))
        this.addFailure(relativeModuleId, 'did not finish: its worker exited');
    for (const error of unhandledErrors) {
      this.#vitest.logger.printError(error);
      this.addFailure('outside of any test', error.message);
    }
    if (reason !== 'passed' && this.#failures.length === 0)
      this.addFailure('test run', `vitest ended as "${reason}"`);
  }

  /** Prints the summary. Returns whether the run passed. */
  finish() {
    const skipped = [...this.#skips.values()].reduce((sum, count) => sum + count, 0);
    if (this.#passed + skipped + this.#failures.length === 0)
      this.addFailure('test run', 'no test has run; check the name pattern');
    if (this.#failures.length > 0) this.#flushBufferedOutput();
    const slowest = this.#showsTimings ? this.#timings.sort(([a], [b]) => b - a) : [];
    for (const [ms, file] of slowest.slice(0, TIMINGS_SHOWN))
      this.#print(`${(ms / 1000).toFixed(1).padStart(7)} s  ${file}`);
    for (const [reason, count] of this.#skips)
      this.#print(`SKIPPED ${formatTestCount(count)}: ${reason}`);
    for (const flaky of this.#flaky) this.#print(`FLAKY ${flaky}`);
    for (const failure of this.#failures) this.#print(`FAILED ${failure}`);
    this.#print(`Finished in ${this.#elapsed()}`);
    this.#print(`${this.#passed} passed, ${this.#failures.length} failed, ${skipped} skipped`);
    return this.#failures.length === 0;
  }

  #count(module, test) {
    const { state, note, errors = [] } = test.result();
    if (state === 'failed') this.#fail(module, test, errors);
    else if (state === 'passed') this.#countPassed(module, test, errors);
    // Without a note, the test was deselected by name or by a failed hook.
    else if (note !== undefined) this.#countSkipped(module, test, note);
  }

  /**
   * Counts a test that passed, possibly after a retry. `errors` holds the errors of its earlier
   * attempts.
   */
  #countPassed(module, test, errors) {
    // vitest decides on a retry from the last error only, so it also retries an assertion failure
    // that is followed by a cleanup timeout. Such a test must still fail the run.
    const mayRetry = usesRealTime(module);
    if (errors.some(({ message }) => !mayRetry || !TIMED_OUT.test(message))) {
      this.#fail(module, test, errors);
      return;
    }
    if (errors.length > 0)
      this.#flaky.push(`${formatTitle(module, test)}: ${toSingleLine(errors[0].message)}`);
    this.#passed++;
  }

  #countSkipped(module, test, reason) {
    if (usesRealTime(module)) this.#skips.set(reason, (this.#skips.get(reason) ?? 0) + 1);
    else this.addFailure(formatTitle(module, test), `npm test may not skip a test (${reason})`);
  }

  #fail(module, task, errors) {
    const title = formatTitle(module, task);
    this.#print(`\nFAIL ${title}`);
    if (this.#logs.has(task.id)) this.#print(this.#logs.get(task.id));
    for (const error of errors) this.#vitest.logger.printError(error, { project: module.project });
    this.#flushBufferedOutput();
    this.addFailure(title, errors[0]?.message ?? 'failed without an error');
  }

  #flushBufferedOutput() {
    const text = this.#bufferedOutput.trimEnd();
    this.#bufferedOutput = '';
    if (text !== '') this.#print(process.stdout.isTTY ? text : stripVTControlCharacters(text));
  }

  #printSuite(name, { passed, failed }) {
    this.#printResult(
      name,
      failed === 0,
      `${formatTestCount(passed + failed)}, at ${this.#elapsed()}`,
    );
  }

  #printResult(name, isOk, details) {
    this.#print(`${isOk ? 'ok    ' : 'not ok'}  ${name.padEnd(32)} ${details}`);
  }

  #elapsed() {
    return `${Math.round((performance.now() - this.#startedMs) / 1000)} s`;
  }
}

/**
 * Returns the suite name of a test file: the tier's directory, or its subdirectory for tiers whose
 * subdirectories run separately in CI.
 */
function getSuiteName(project, file) {
  const [folder, seed] = project.split(':');
  if (seed !== undefined) return `test/${folder} with seed ${seed}`;
  const { processes, realTime } = FOLDERS[project];
  const dir = `test/${project}`;
  if (!processes || !realTime) return dir;
  return `${dir}/${file.slice(file.lastIndexOf(`/${dir}/`) + 1).split('/')[2]}`;
}

const usesRealTime = ({ project }) => FOLDERS[project.name.split(':')[0]].realTime;

function formatTitle(module, task) {
  const [, seed] = module.project.name.split(':');
  const title = `${module.relativeModuleId}${task === module ? '' : ` > ${task.fullName}`}`;
  return seed === undefined ? title : `${title} (seed ${seed})`;
}

const formatTestCount = (count) => `${count} ${count === 1 ? 'test' : 'tests'}`;

/**
 * Collapses an error message to a single line. All lines are kept because the first often names
 * only a command, and the cause follows.
 */
function toSingleLine(message) {
  const lines = stripVTControlCharacters(String(message)).split('\n');
  const text = lines.map((line) => line.trim()).filter((line) => line !== '');
  return text.join(' | ').slice(0, MESSAGE_CHARS_MAX);
}
