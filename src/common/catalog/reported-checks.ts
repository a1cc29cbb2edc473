/**
 * The health checks that an instance's owner reports: the latest results, and which of them are
 * written to the catalog. A stream registration keeps one for its instance, so that only changes
 * are written and a re-registration carries all current results.
 */
import { validateExtensionSpec } from '../codec/instance-extension.js';
import { toValidationError } from '../codec/validation-error.js';
import { invalidArgument, RollcallError } from '../model/errors.js';
import { type CheckKind, type CheckReport, isSameResult } from '../model/health-check.js';

/** A check result as a client sends it. An empty or omitted kind selects the default. */
export interface CheckInput {
  readonly id: string;
  readonly kind?: string | undefined;
  readonly status: string;
  readonly output?: string | undefined;
  readonly timedOut?: boolean | undefined;
  readonly connectFailed?: boolean | undefined;
  readonly recheckRevision?: number | undefined;
}

export class ReportedChecks {
  /** The latest results. An entry is replaced only if it has to be written. */
  readonly #desired = new Map<string, CheckReport>();
  readonly #written = new Map<string, CheckReport>();

  constructor(initial: readonly CheckReport[]) {
    for (const check of initial) this.#desired.set(check.id, check);
  }

  get all(): readonly CheckReport[] {
    return [...this.#desired.values()];
  }

  /** The latest results that are not known to be in the catalog. */
  get unwritten(): readonly CheckReport[] {
    return this.all.filter((check) => this.#written.get(check.id) !== check);
  }

  /**
   * Validates and records a result. Returns the result that is now in force for its check. A change
   * of the output alone is ignored.
   */
  record(input: CheckInput): CheckReport | RollcallError {
    const previous = this.#desired.get(input.id);
    const check = parseCheck(input, previous?.kind);
    if (check instanceof RollcallError) return check;
    const error = previous === undefined ? validateChecks([...this.all, check]) : undefined;
    if (error !== undefined) return error;
    if (previous?.kind === check.kind && isSameResult(previous, check)) return previous;
    this.#desired.set(check.id, check);
    return check;
  }

  markWritten(checks: readonly CheckReport[]): void {
    for (const check of checks) this.#written.set(check.id, check);
  }

  /** Reverts a result that the cluster rejected, unless a later result has replaced it. */
  revert(check: CheckReport): void {
    if (this.#desired.get(check.id) !== check) return;
    const written = this.#written.get(check.id);
    if (written === undefined) this.#desired.delete(check.id);
    else this.#desired.set(check.id, written);
  }
}

/** Validates the checks of a registration. */
export function parseChecks(inputs: readonly CheckInput[]): CheckReport[] | RollcallError {
  const checks: CheckReport[] = [];
  for (const input of inputs) {
    const check = parseCheck(input);
    if (check instanceof RollcallError) return check;
    checks.push(check);
  }
  return validateChecks(checks) ?? checks;
}

/** Validates one check result. Output over the limit is refused, not truncated. */
export function parseCheck(
  input: CheckInput,
  defaultKind: CheckKind = 'custom',
): CheckReport | RollcallError {
  const { id, kind, status, output = '', recheckRevision } = input;
  const { timedOut = false, connectFailed = false } = input;
  if (typeof id !== 'string' || typeof output !== 'string')
    return invalidArgument('the id and the output of a check must be strings');
  if (typeof timedOut !== 'boolean' || typeof connectFailed !== 'boolean')
    return invalidArgument('timedOut and connectFailed of a check must be booleans');
  const flags = {
    ...(timedOut && { timedOut }),
    ...(connectFailed && { connectFailed }),
    ...(recheckRevision !== undefined && { recheckRevision }),
  };
  const check = { id, kind: kind || defaultKind, status, output, ...flags } as CheckReport;
  return validateChecks([check]) ?? check;
}

function validateChecks(checks: readonly CheckReport[]): RollcallError | undefined {
  const message = validateExtensionSpec({ checks });
  return message === undefined ? undefined : toValidationError(message);
}
