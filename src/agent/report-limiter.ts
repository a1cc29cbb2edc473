/** Flap damping for the agent's reports to the cluster, each of which is a log entry. */
import { RateLimiter } from '../common/lib/rate-limiter.js';
import { type AgentReport, EMPTY_REPORT, isSameReport } from '../common/model/agent-problems.js';

const REPORT_INTERVAL_MS = 60_000;
/** The burst lets an operator see the effect of a few repairs without a delay. */
const REPORT_BURST = 5;

export class ReportLimiter {
  readonly #limiter = new RateLimiter(REPORT_INTERVAL_MS, REPORT_BURST);
  #previous = EMPTY_REPORT;
  #reported = EMPTY_REPORT;

  /** Returns the report to send, if any. It has what was in both of the last two samples. */
  observe(sample: AgentReport, nowMs: number): AgentReport | undefined {
    const { problems, refusals } = this.#previous;
    this.#previous = sample;
    const report = {
      problems: sample.problems.filter((reason) => problems.includes(reason)),
      refusals: sample.refusals.filter((a) => refusals.some((b) => a.service === b.service)),
    };
    if (isSameReport(report, this.#reported) || !this.#limiter.tryAcquire(nowMs)) return undefined;
    this.#reported = report;
    return report;
  }
}
